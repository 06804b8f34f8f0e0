import { etagOf, timestampOfEtag } from "../etag.ts";
import { remembersSince } from "../recent-writes.ts";
import type { RecentWrites } from "../recent-writes.ts";
import type { Version } from "../version.ts";

/** What must hold of a key for a write to take place, in one step with the write (RFC 9110, section 13.1). */
export interface Condition {
  /** The key's present version must have one of these ETags; `*`: any will do. An empty list is never met. */
  readonly ifMatch?: readonly string[] | undefined;
  /** The key's present version must have none of these ETags; `*`: there must be no present version. */
  readonly ifNoneMatch?: readonly string[] | undefined;
}

/**
 * Clients ask for a repair by a write on this condition, `If-Match: "none"`. No version has the ETag, so nodes that take
 * it for a condition write nothing either.
 */
export const REPAIR: Condition = { ifMatch: ['"none"'] };

/**
 * So do they by any other ETags that no version can have, weak ones among them: such a write cannot take place, so it
 * needs no disk space to be refused.
 */
export function isRepair({ ifMatch = [] }: Condition = {}): boolean {
  const isImpossible = (etag: string): boolean =>
    etag !== "*" && timestampOfEtag(etag) === undefined;
  return ifMatch.length > 0 && ifMatch.every(isImpossible);
}

/** @param present undefined: never written, deleted or expired */
export function isMet(condition: Condition | undefined, present: Version | undefined): boolean {
  if (condition === undefined) return true;
  const etag = present && etagOf(present);
  const isAmong = (etags: readonly string[]): boolean =>
    etag !== undefined && etags.some((candidate) => candidate === "*" || candidate === etag);
  const { ifMatch, ifNoneMatch } = condition;
  return (
    (ifMatch === undefined || isAmong(ifMatch)) &&
    (ifNoneMatch === undefined || !isAmong(ifNoneMatch))
  );
}

/**
 * Whether it is certain that a write whose condition does not hold, and which is not among these recent writes,
 * never took place and never will. Such a write can only follow a version that its condition names. A version
 * never returns, and all writes since the named ones are known.
 */
export function isRuledOut(condition: Condition | undefined, recent: RecentWrites): boolean {
  return (
    condition?.ifMatch?.every((etag) => {
      const stamp = timestampOfEtag(etag);
      return stamp !== undefined && remembersSince(recent, stamp);
    }) === true
  );
}
