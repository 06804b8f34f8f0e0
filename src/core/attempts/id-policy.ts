import type { BucketName } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import { isFinal } from "../layout/finalisation.ts";
import { hasEarlierRelease, type MemberReleaseInfo } from "../layout/member-releases.ts";
import { hasUnfinalisedPeer } from "../mirror/mirror.ts";
import { FEATURES } from "../releases/features.ts";
import { RECENT_MS } from "../version/recent-writes.ts";

// Which of its two ids (`derived-id.ts`) a write with an `Idempotency-Key` takes.
//
// Invariant: an attempt takes an id unchecked only if every attempt of the write that can overlap with it prefers the
// same one. So a switch has three stages. For `SETTLE_MS`, attempts check, but prefer the old id, while the unchecked
// ones end. Then they check, and prefer the new id. They stop checking when no write with the old id can be repeated.
// Without the first stage, an attempt could take the old id unchecked and stall, while its repeat finds no trace of it,
// and takes the new one.

/** Exceeds the highest possible request timeout, 5 minutes, by a configuration lease and the offsets of the clocks. */
const SETTLE_MS = 6 * 60_000;
/** An attempt that has waited longer may be from before any switch. */
const DELAY_MS_MAX = 2 * 60_000;
/** How long after a switch attempts check. The second allowance is for the offsets of the clocks. */
export const ID_CHECK_MS = SETTLE_MS + RECENT_MS + 2 * DELAY_MS_MAX;

export interface IdPolicy {
  /** The id of a write that no earlier attempt has given one. */
  readonly preferred: "canonicalId" | "verbatimId";
  /** Another attempt may have the other id, so the key's replicas must be asked (`coordinator/retries/write-id-lookup.ts`). */
  readonly mustCheck: boolean;
}

/** What decides the policy for an attempt, besides the cluster configuration and the time. */
export interface IdCircumstances {
  /** Of all keys that are written under the id. */
  readonly buckets: readonly BucketName[];
  readonly releases: readonly MemberReleaseInfo[];
  /** How long the attempt may have waited before this node read it. */
  readonly delayMs: number;
}

export function idPolicyOf(
  config: Pick<ClusterConfig, "finalisation" | "mirrors">,
  { buckets, delayMs, releases }: IdCircumstances,
  wallMs: number,
): IdPolicy {
  const { finalisation } = config;
  const { since } = FEATURES["canonical-ids"];
  if (finalisation === undefined && !hasEarlierRelease(since, releases))
    return { preferred: "canonicalId", mustCheck: true };
  // A cluster that was never finalised may have used canonical ids before it met a member of the earlier release.
  if (!isFinal(config, since))
    return { preferred: "verbatimId", mustCheck: finalisation === undefined };
  const isWithin = (ms: number, atMs: number | undefined): boolean =>
    atMs !== undefined && wallMs < atMs + ms;
  const mirrors = buckets.flatMap((bucket) => config.mirrors?.get(bucket) ?? []);
  // After a failover, such a peer would look for verbatim ids only.
  const behind = mirrors.filter(hasUnfinalisedPeer);
  const prefersVerbatim =
    isWithin(SETTLE_MS, finalisation?.upgradedAtMs) ||
    behind.some(({ idsSwitchedAtMs }) => !isWithin(SETTLE_MS, idsSwitchedAtMs));
  if (prefersVerbatim) return { preferred: "verbatimId", mustCheck: true };
  // Before a promotion, the other site chose the ids.
  const switches = mirrors.flatMap((mirror) => [mirror.idsSwitchedAtMs, mirror.promotedAtMs]);
  const mustCheck =
    delayMs > DELAY_MS_MAX ||
    [finalisation?.upgradedAtMs, ...switches].some((atMs) => isWithin(ID_CHECK_MS, atMs));
  return { preferred: "canonicalId", mustCheck };
}
