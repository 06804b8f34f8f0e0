import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { partitionHealth } from "../../core/layout/partition-health.ts";
import { partitionsOf } from "../../core/resync/sources.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Maintenance } from "./maintenance.ts";
import type { Ownership } from "./ownership.ts";
import type { Membership } from "../cluster/membership/membership.ts";
import type { Replica } from "../replica/replica.ts";
import type { Store } from "../replica/store/store.ts";

interface StateGaugesModules {
  readonly clusterConfig: () => ClusterConfig;
  readonly maintenance: Pick<Maintenance, "outpacingDeathsPerSecond">;
  readonly ownership: Ownership;
  readonly membership: Membership;
  readonly replica: Replica;
  readonly store: Store;
  readonly telemetry: Telemetry;
}

/** Sets the gauges that are computed at scrape time instead of being updated on every change. */
export class StateGauges {
  readonly #id: NodeId;
  readonly #modules: StateGaugesModules;

  constructor({ id }: { readonly id: NodeId }, modules: StateGaugesModules) {
    this.#id = id;
    this.#modules = modules;
  }

  show(): void {
    const { maintenance, replica, store, telemetry } = this.#modules;
    const { metrics } = telemetry;
    const clusterConfig = this.#modules.clusterConfig();
    metrics.layoutEpoch.with().set(clusterConfig.layout.epoch.number);
    metrics.configVersion.with().set(clusterConfig.version);
    metrics.partitionsOwned.with().set(partitionsOf(clusterConfig, this.#id).length);
    const health = partitionHealth(clusterConfig, (node, partition) => this.#isUp(node, partition));
    for (const [state, count] of health) metrics.partitions.with(state).set(count);
    metrics.commitQueue.with().set(store.commits.length);
    metrics.readQueue.with().set(replica.readsWaiting);
    metrics.cacheBytes.with().set(store.cache.bytes);
    metrics.gcBehind.with().set(Number(maintenance.outpacingDeathsPerSecond !== undefined));
  }

  /** A peer does not report which partitions it is missing, so while it is missing any, it counts for none. */
  #isUp(node: NodeId, partition: number): boolean {
    const { ownership, membership } = this.#modules;
    return node === this.#id ? ownership.resync.isInSync(partition) : membership.isInSync(node);
  }
}
