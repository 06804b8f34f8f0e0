import type { Operation } from "../history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import type { VersionHistory } from "../indexed/version-history.ts";

/** How many of the newest writes that it merged a record remembers. */
export const RECENT_MAX = 16;
/** Of these it remembers only those within 10 minutes of its newest stamp, at 2,048 stamps a millisecond. */
export const RECENT_TIMESTAMPS = 10 * 60_000 * 2_048;

/**
 * Attempts of unknown outcome that may have taken effect and were no longer remembered when a retry came, so that
 * the retry took effect again under a stamp of its own. Only attempts that leave a key without a value are given.
 * Of any other either somebody was told the stamp, which tells the two versions apart (`incarnations.ts`), or it
 * mattered to nobody. A write that followed upon a version is left out as well, because it cannot do so twice.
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
    if (other.ackedAt < attempt.call) before = Math.max(before, other.stamp ?? -Infinity);
    else if (other.call < until) between += 1;
  }
  return between >= RECENT_MAX || (retry.stamp ?? -Infinity) - before > RECENT_TIMESTAMPS;
}
