import { TTL_FORM, ttlSecondsOf } from "../../core/version/ttl-text.ts";
import { CliError, EXIT } from "../exit-code.ts";

/** A value with neither field gets its bucket's default TTL. */
export interface Expiry {
  /** ISO 8601. */
  readonly expiresAt?: string | undefined;
  /** Counted from the time of the import; null: the value never expires. */
  readonly ttlSeconds?: number | null | undefined;
}

/** How dumps of Redis and of SQL tables say that a value does not expire. */
const NEVER = /^(?:|-1|null|\\N)$/i;
/** ISO 8601, or SQL's form of it. `Date.parse` alone takes "60" for a year, and a time without a zone for local time. */
const INSTANT = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d[\d:.]*) ?(?:Z|UTC|([+-]\d\d):?(\d\d)?)$/;
/** Seconds or milliseconds: from 2001 to 2286, their number of digits tells them apart. */
const UNIX_TIME = /^[1-9]\d{9}(\d{3})?$/;

/** Parses the fields `expiresAt` and `ttl` of a row. @throws CliError */
export function expiryOf(expiresAt: unknown, ttl: unknown): Expiry {
  const [time, seconds] = [textOf(expiresAt), textOf(ttl)];
  if (seconds === undefined) {
    if (time !== undefined) return { expiresAt: instantOf(time) };
    return expiresAt === undefined && ttl === undefined ? {} : { ttlSeconds: null };
  }
  if (time !== undefined)
    throw new CliError(EXIT.usage, "'expiresAt' and 'ttl' are both given; use only one of them");
  const ttlSeconds = ttlSecondsOf(seconds);
  if (ttlSeconds !== undefined) return { ttlSeconds };
  const advice = UNIX_TIME.test(seconds)
    ? "If it is a Unix time, name its column with --expires-column."
    : "For a key that never expires, write -1.";
  throw new CliError(EXIT.usage, `'ttl' is not ${TTL_FORM}`, advice);
}

function textOf(field: unknown): string | undefined {
  if (field === undefined) return undefined;
  const text = typeof field === "string" ? field : JSON.stringify(field);
  return NEVER.test(text) ? undefined : text;
}

function instantOf(text: string): string {
  const unix = UNIX_TIME.exec(text);
  if (unix !== null) return new Date(Number(unix[1] ? text : `${text}000`)).toISOString();
  const [, date = "", time = "", hours, minutes = "00"] = INSTANT.exec(text) ?? [];
  const instant = `${date}T${time}${hours === undefined ? "Z" : `${hours}:${minutes}`}`;
  // `Date` moves February 30 into March.
  const isDay = new Date(date).getUTCDate() === Number(date.slice(-2));
  if (isDay && !Number.isNaN(Date.parse(instant))) return instant;
  throw new CliError(
    EXIT.usage,
    "'expiresAt' is not a time with its zone, such as 2026-01-31T12:00:00Z, nor a Unix time",
  );
}
