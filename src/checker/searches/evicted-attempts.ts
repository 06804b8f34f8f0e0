import type { Operation } from "../history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import type { VersionHistory } from "../indexed/version-history.ts";

/** How many of its most recent write ids a record retains. */
export const RECENT_MAX = 16;
/** It retains only those within 10 minutes of its newest timestamp, at 2,048 timestamps a millisecond. */
export const RECENT_TIMESTAMPS = 10 * 60_000 * 2_048;

/**
 * Attempts of unknown outcome that may have taken effect, and whose write id was evicted before a retry arrived, so
 * that the retry took effect again with a new timestamp. Only attempts that leave the key without a value are returned.
 * Any other attempt either has a known timestamp, which separates the two versions (`incarnations.ts`), or had no
 * observable effect. A write that is conditional on a version is also left out, because it cannot succeed twice.
 */
export function evictedAttempts(version: VersionHistory, key: KeyHistory): readonly Operation[] {
  if (version.effective < 2) return [];
  return version.attempts.filter(
    (attempt) =>
      attempt.outcome === "unknown" &&
      (attempt.kind === "delete" || attempt.expires === true) &&
      attempt.condition?.version === undefined &&
      version.attempts.some(
        (retry) => retry.call > attempt.call && isCollected(key, { version, attempt, retry }),
      ),
  );
}

function isCollected(
  { versions }: KeyHistory,
  { version, attempt, retry }: { version: VersionHistory; attempt: Operation; retry: Operation },
): boolean {
  const until = retry.end ?? Infinity;
  let between = 0;
  let before = -Infinity;
  for (const other of versions.values()) {
    if (other === version || other.effective === 0) continue;
    if (other.ackedAt < attempt.call) before = Math.max(before, other.timestamp ?? -Infinity);
    else if (other.call < until) between += 1;
  }
  return between >= RECENT_MAX || (retry.timestamp ?? -Infinity) - before > RECENT_TIMESTAMPS;
}
