import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isFinal } from "../../core/layout/finalisation.ts";
import { FEATURES } from "../../core/releases/features.ts";
import type { WindowLimits } from "../../core/version/strong/increment-window.ts";

/**
 * The GC watermark on which a sequencer may rely. Registers are garbage-collected only once the upgrade is finalised.
 * Until then the watermark must not apply to them, because a proposer of release 0.5.0 may write below it.
 */
export function sequencerWatermark(
  config: Pick<ClusterConfig, "finalisation">,
  gc: { readonly highestWatermark: HlcTimestamp },
): HlcTimestamp {
  return isFinal(config, FEATURES["register-gc"].since) ? gc.highestWatermark : NO_TIMESTAMP;
}

/**
 * A counter may rely on the replicas' write histories only once the upgrade is finalised. An older release does not
 * keep the entries that the window evicts, so a retry of such an increment would count twice.
 */
export function windowLimitsOf(
  config: Pick<ClusterConfig, "finalisation">,
  { agedUpTo }: Pick<WindowLimits, "agedUpTo">,
  entriesMax: number,
): WindowLimits {
  return { entriesMax, agedUpTo, hasHistory: isFinal(config, FEATURES.attempts.since) };
}
