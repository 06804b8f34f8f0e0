import type { BucketName, WriteId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import { isFinal } from "../layout/finalisation.ts";
import { hasEarlierRelease, type MemberReleaseInfo } from "../layout/member-releases.ts";
import { FEATURES } from "../releases/features.ts";
import { RECENT_MS } from "../version/recent-writes.ts";

// A node derives a write id from an `Idempotency-Key` and its request (docs/design/017-write-ids.md). A canonical id
// hashes what the request means. A verbatim id, which release 0.9.0 derives, hashes its bytes.

/** Begins each derived id. */
export const DERIVED_ID_PREFIX = "idem.";
export const CANONICAL_ID_PREFIX = `${DERIVED_ID_PREFIX}c.`;

/** How long a write with a verbatim id may still be repeated. The extra half is for clock offset. */
const VERBATIM_LOOKUP_MS = 1.5 * RECENT_MS;

interface Identified {
  readonly writeId: WriteId;
}

/**
 * Whether an attempt with this id may be a retry although it is not marked as one. It then takes a retry's precautions.
 * But it needs only a first attempt's write history, because a new write must not fail after a resync.
 */
export function mayBeUnmarkedRetry({ writeId }: Identified): boolean {
  return writeId.startsWith(DERIVED_ID_PREFIX);
}

/** Release 0.9.0 never sees such an id, so what is stored under it need not be readable for that release. */
export function isCanonicalId({ writeId }: Identified): boolean {
  return writeId.startsWith(CANONICAL_ID_PREFIX);
}

/** Whether new writes get canonical ids. A new cluster uses them even before its first finalisation. */
export function derivesCanonicalIds(
  config: Pick<ClusterConfig, "finalisation">,
  releases: readonly MemberReleaseInfo[],
): boolean {
  const { since } = FEATURES["canonical-ids"];
  if (config.finalisation === undefined) return !hasEarlierRelease(since, releases);
  return isFinal(config, since);
}

/**
 * Whether some attempt of a write that arrives now may have a verbatim id: one from before the finalisation, or from
 * the site that this one has replaced, which may run any release.
 */
export function mayHaveVerbatimId(
  config: Pick<ClusterConfig, "finalisation" | "mirrors">,
  bucket: BucketName,
  wallMs: number,
): boolean {
  if (!isFinal(config, FEATURES["canonical-ids"].since)) return true;
  const switches = [config.finalisation?.upgradedAtMs, config.mirrors?.get(bucket)?.promotedAtMs];
  return switches.some((atMs) => atMs !== undefined && wallMs < atMs + VERBATIM_LOOKUP_MS);
}
