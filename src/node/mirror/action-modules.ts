import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Operations } from "../../ports/operations.ts";
import type { Rng } from "../../ports/rng.ts";
import type { LocalSite } from "./local-site.ts";
import type { PeerSite } from "./peer-site.ts";

/** What the actions of an operator need. */
export interface ActionModules {
  readonly checkClock: () => void;
  readonly clock: Clock;
  readonly clockOffsetMaxMs: number;
  readonly clusterConfig: () => ClusterConfig;
  readonly local: LocalSite;
  readonly operations: Pick<Operations, "list">;
  readonly peer: PeerSite;
  readonly rng: Rng;
}
