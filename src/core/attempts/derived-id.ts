import type { WriteId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import { isFinal } from "../layout/finalisation.ts";
import { FEATURES } from "../releases/features.ts";
import { RECENT_MS } from "../version/recent-writes.ts";

// A node derives a write id from an `Idempotency-Key` and its request (docs/design/017-write-ids.md). A canonical id
// hashes what the request means. A verbatim id, which release 0.9.0 derives, hashes its bytes.

/** Begins each derived id. */
export const DERIVED_ID_PREFIX = "idem.";
export const CANONICAL_ID_PREFIX = `${DERIVED_ID_PREFIX}c.`;

/** How long a write with a verbatim id may still be repeated after finalisation. The extra half is for clock offset. */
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

/** Whether new writes get canonical ids. A cluster that was never finalised is new, and has no earlier release. */
export function derivesCanonicalIds(config: Pick<ClusterConfig, "finalisation">): boolean {
  return config.finalisation === undefined || isFinal(config, FEATURES["canonical-ids"].since);
}

/** Whether some attempt of a write that arrives now may have a verbatim id. */
export function mayHaveVerbatimId(
  config: Pick<ClusterConfig, "finalisation">,
  wallMs: number,
): boolean {
  const upgradedAtMs = config.finalisation?.upgradedAtMs ?? -Infinity;
  return !derivesCanonicalIds(config) || wallMs < upgradedAtMs + VERBATIM_LOOKUP_MS;
}
