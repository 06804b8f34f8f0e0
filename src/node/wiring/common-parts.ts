import { ReusedNames } from "../../coordinator/admission/reused-names.ts";
import { RunningOperations } from "../../coordinator/admission/running-operations.ts";
import type { Engine } from "../../coordinator/engine/engine.ts";
import type { CoordinatorModules } from "../../coordinator/coordinator.ts";
import { ClusterSecret } from "../../core/access/cluster-secret.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Voter } from "../../core/layout/voters.ts";
import type { BacklogModules, BaseModules, ClusterModules } from "../../ports/base-modules.ts";
import { NEVER, type Buggify } from "../../ports/buggify.ts";
import type { Rng } from "../../ports/rng.ts";
import type { Transport } from "../../ports/transport.ts";
import { Coordination, type CoordinationOptions } from "./coordination.ts";
import { ConfigClient } from "../cluster/config/config-client.ts";
import { ConfigManager } from "../cluster/config/config-manager.ts";
import type { TombstoneGc } from "../maintenance/tombstone-gc/tombstone-gc.ts";
import type { Coordinators } from "../cluster/membership/coordinators.ts";
import { Membership, type MembershipOptions } from "../cluster/membership/membership.ts";
import { SourceCheck } from "../maintenance/mirror/source-check.ts";
import { Reports } from "../cluster/peers/reports.ts";
import { CurrentConfig } from "../replica/store/current-config.ts";
import type { Store } from "../replica/store/store.ts";
import { measureBucket, type MeasureModules } from "../maintenance/usage/measure-bucket.ts";
import type { MirrorLink } from "../../ports/mirrors.ts";

// The wiring that members (node.ts) and coordinator-only nodes (coordinator-node.ts) have in common.

/** What the process gives to either kind of node. */
export interface CommonModules extends BaseModules, BacklogModules {
  /** See `Environment.isRepairPaused`. */
  readonly isRepairPaused?: (() => boolean) | undefined;
  /** Triggers rare code paths in simulations. Defaults to {@link NEVER}. */
  readonly buggify?: Buggify;
  /** Without it, every request to another cluster, for a mirrored bucket, fails. */
  readonly mirrorLink?: MirrorLink;
  readonly rng: Rng;
  /** Signs causal contexts and other tokens. Defaults to no secret. */
  readonly secret?: ClusterSecret;
  /** The cluster configuration for the first start. A data directory may hold a newer one. */
  readonly clusterConfig: ClusterConfig;
  /** Not open yet. The node opens and closes it. */
  readonly transport: Transport;
}

/** What exists before any part of the node does. */
export interface Environment extends BacklogModules, ClusterModules {
  readonly self: NodeId;
  readonly buggify: Buggify;
  /** While true, hints and anti-entropy begin no round, except one that an operator requests. Only `kv dev` sets it. */
  readonly isRepairPaused?: (() => boolean) | undefined;
  readonly mirrorLink: MirrorLink | undefined;
  readonly rng: Rng;
  readonly secret: ClusterSecret;
  readonly current: CurrentConfig;
  /** Only for opening, closing and serving. Requests to peers go through `membership.transport`. */
  readonly transport: Transport;
}

export function createEnvironment(self: NodeId, modules: CommonModules): Environment {
  const { buggify = NEVER, clock, mirrorLink, rng, telemetry, transport } = modules;
  const secret = modules.secret ?? new ClusterSecret(undefined);
  const current = new CurrentConfig(modules.clusterConfig);
  return {
    self,
    backlog: modules.backlog,
    buggify,
    clock,
    isRepairPaused: modules.isRepairPaused,
    mirrorLink,
    rng,
    secret,
    telemetry,
    current,
    clusterConfig: current.get,
    transport,
  };
}

export interface ClusterParts {
  readonly membership: Membership;
  readonly client: ConfigClient;
  readonly configManager: ConfigManager;
  /** Collects the status reports of all nodes. */
  readonly reports: Reports;
  /** Counts the operations in flight, so that a rebalance or the reuse of a bucket's name can wait for older ones. */
  readonly running: RunningOperations;
  /** Holds back requests to a mirrored bucket until this node has checked that the other site was not promoted. */
  readonly sourceCheck: SourceCheck;
  /**
   * The checks that a request must pass before this node coordinates it: the node has the newest configuration, its
   * clock agrees with its peers', it holds the configuration lease (its proof that the configuration is still current),
   * `sourceCheck` has passed, and the request was not meant for a removed bucket of the same name.
   */
  readonly guards: Pick<
    CoordinatorModules,
    "caughtUp" | "checkClock" | "awaitLease" | "resumedAtVersion" | "reusedNames"
  >;
}

/** How the two kinds of node differ in their relation to the cluster. */
interface ClusterRole {
  /** The coordinator-only nodes that are connected to this node; undefined if it is one itself. */
  readonly coordinators: Coordinators | undefined;
  readonly includesSelf: (clusterConfig: ClusterConfig) => boolean;
  /** Where the configuration is persisted. `hadConfig` says whether one was found there at startup. */
  readonly store: Pick<Store, "hadConfig" | "putClusterConfig">;
  /** The identity with which this node votes on cluster configurations: that of its data directory. */
  readonly voter: () => Voter;
}

export function createClusterParts(
  options: MembershipOptions,
  { self, backlog, clock, current, clusterConfig, telemetry, transport }: Environment,
  { coordinators, includesSelf, store, voter }: ClusterRole,
): ClusterParts {
  const membership = new Membership(options, {
    backlog,
    clock,
    coordinators,
    clusterConfig,
    telemetry,
    transport,
    voter,
  });
  const client = new ConfigClient({ clock, clusterConfig, transport: membership.transport });
  const configManager = new ConfigManager({
    self,
    client,
    clock,
    current,
    includesSelf,
    membership,
    store,
    telemetry,
  });
  const reports = new Reports({ self, clock, coordinators, clusterConfig, membership });
  // Recognises a delayed request that may have been meant for a removed bucket of the same name.
  const reusedNames = new ReusedNames(clusterConfig(), clock);
  configManager.watch(() => reusedNames.onConfig(clusterConfig()));
  const { configLease } = membership;
  const sourceCheck = new SourceCheck({ clock, clusterConfig, configLease, configManager });
  configManager.watch(() => sourceCheck.wake());
  const guards: ClusterParts["guards"] = {
    reusedNames,
    // Waits for the newest configuration and then, if the request (`wanted`) is given, for its bucket's source check.
    // Each returns undefined if it need not wait, so the usual request creates no promise. If the wait outlasts
    // `until`, the error reports `outcome`: whether the request may have been applied.
    caughtUp: (outcome, until, wanted) => {
      const configWait = configManager.caughtUp(outcome, until);
      if (wanted === undefined) return configWait;
      if (configWait === undefined) return sourceCheck.whenPassed(wanted, outcome, until);
      return configWait.then(() => sourceCheck.whenPassed(wanted, outcome, until));
    },
    checkClock: (): void => membership.clockGuard.check(),
    awaitLease: membership.configLease.whenValid.bind(membership.configLease),
    resumedAtVersion: () => configLease.resumedAtVersion,
  };
  const running = new RunningOperations(options, clusterConfig);
  return { membership, client, configManager, reports, running, sourceCheck, guards };
}

/** How the two kinds of node differ in coordinating requests. A member is among its own replicas and sequencers. */
interface CoordinationRole extends Pick<
  CoordinatorModules,
  "sequencers" | "replicas" | "timestamps"
> {
  /** A member's own tombstone GC, or on a coordinator-only node the members' heartbeats. */
  readonly tombstoneGc: Pick<
    TombstoneGc,
    "highestFence" | "highestWatermark" | "clusterWatermark" | "siblingsLimit"
  >;
  readonly engine: Engine;
  readonly quotaCounter: MeasureModules["quotaCounter"];
}

export function createCoordination(
  options: CoordinationOptions,
  { self, buggify, clock, clusterConfig, rng, secret, telemetry }: Environment,
  { guards, membership, running }: ClusterParts,
  { tombstoneGc, sequencers, replicas, engine, timestamps, quotaCounter }: CoordinationRole,
): Coordination {
  return new Coordination(options, {
    ...guards,
    buggify,
    clock,
    clusterConfig,
    measureBucket: (bucket, part) =>
      measureBucket(bucket, part, { self, clock, clusterConfig, membership, quotaCounter }),
    tombstoneGc,
    sequencers,
    replicas,
    rng,
    running,
    secret,
    engine,
    timestamps,
    telemetry,
  });
}
