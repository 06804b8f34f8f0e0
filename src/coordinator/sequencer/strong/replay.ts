import { isCanonicalId, mayBeUnmarkedRetry } from "../../../core/attempts/derived-id.ts";
import { msOfTimestamp, type HlcTimestamp } from "../../../core/hlc.ts";
import type { ClientWrite } from "../../../core/version/client-write.ts";
import { ttlMsOf, type Version } from "../../../core/version/version.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";

// Rebuilds the first response to a `strong` write for its repeat. A register keeps no responses: only each write's
// timestamp and content hash.

/**
 * The content hash under which a delete is listed if it has removed a value.
 *
 * @returns undefined for other writes, and for a client's own write id
 */
export function removalHashOf({ content, identity, update }: ClientWrite): number | undefined {
  const isDelete = content === undefined && update === undefined;
  return isDelete && isCanonicalId(identity) ? (identity.contentHash + 1) >>> 0 : undefined;
}

/**
 * The expiry that an earlier attempt left when it wrote the version at `timestamp`.
 *
 * @param live the key's value now
 * @returns undefined if it left none, or that is no longer known
 */
export function expiryLeftBy(
  plan: SequencerPlan,
  timestamp: HlcTimestamp,
  live: Version | undefined,
): number | undefined {
  if (live?.timestamp === timestamp) return live.expiresAt;
  // For a client's own write id, a missing expiry says that the key has been written again.
  if (!mayBeUnmarkedRetry(plan.write.identity)) return undefined;
  const { content, keepTtl, ttlSeconds, update } = plan.write;
  const writtenAtMs = msOfTimestamp(timestamp);
  if (update?.kind === "increment" || keepTtl === true) {
    // The write may have inherited its expiry. The key still has that one, unless its TTL began later.
    if (live?.expiresAt === undefined || live.lease === undefined) return undefined;
    return live.expiresAt - live.lease.ms <= writtenAtMs ? live.expiresAt : undefined;
  }
  // Only a put takes the bucket's TTL.
  const seconds = ttlSeconds ?? (content === undefined ? undefined : plan.bucketTtlSeconds);
  return seconds === undefined ? undefined : writtenAtMs + ttlMsOf(seconds);
}
