import { durationMsOf } from "../config/duration.ts";
import { timestampOfMs, type HlcTimestamp } from "../hlc.ts";
import { timestampOfEtag } from "../version/etag.ts";

/** A point in a bucket's history, as a user names it. */
export type Moment =
  | { readonly kind: "time"; readonly ms: number }
  /** A node resolves it, because the user's clock may be wrong. */
  | { readonly kind: "ago"; readonly ms: number }
  /** When a version was written. Unlike a time, it tells apart the versions of one millisecond. */
  | { readonly kind: "version"; readonly timestamp: HlcTimestamp };

export const MOMENT_FORM =
  "a time with its zone, such as 2027-01-10T14:30:00Z or 2027-01-10T15:30+01:00, an age such as '10m ago', or the ETag of a version";

/** A query turns an unescaped `+` into a space. */
const TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?)(Z|[-+ ]\d\d:\d\d)$/i;
/** A timestamp since 1972 has at least ten digits, so no mistyped date looks like this. */
const ETAG = /^("?)([0-9a-z]{10,11}-[0-9a-z]{1,7})\1$/;

/** A time without a zone is refused: guessing the wrong one would roll back by hours too much. */
export function momentOf(text: string): Moment | undefined {
  if (text.endsWith(" ago")) {
    const ms = durationMsOf(text.slice(0, -" ago".length));
    return ms === undefined ? undefined : { kind: "ago", ms };
  }
  const timestamp = timestampOfEtag(`"${ETAG.exec(text)?.[2]}"`);
  if (timestamp !== undefined) return { kind: "version", timestamp };
  const [, day, time, zone = ""] = TIME.exec(text) ?? [];
  // oxlint-disable-next-line no-restricted-globals -- parses a time, and reads no clock
  const ms = Date.parse(`${day}T${time}${zone.replace(" ", "+").toUpperCase()}`);
  if (day === undefined || Number.isNaN(ms)) return undefined;
  // `Date.parse` turns 30 February into a day in March.
  // oxlint-disable-next-line no-restricted-globals -- as above
  return new Date(day).toISOString().startsWith(day) ? { kind: "time", ms } : undefined;
}

/** The highest timestamp that the moment includes. */
export function timestampOfMoment(moment: Moment, nowMs: number): HlcTimestamp {
  if (moment.kind === "version") return moment.timestamp;
  const ms = moment.kind === "time" ? moment.ms : nowMs - moment.ms;
  return (timestampOfMs(Math.max(0, ms) + 1) - 1) as HlcTimestamp;
}
