import { RecordWriter } from "../../coordinator/mirror/record-writer.ts";
import type { BucketName } from "../../core/ids.ts";
import { isAtBaseline } from "../../core/layout/finalisation.ts";
import type { Mirror } from "../../core/mirror/mirror.ts";
import { highest } from "../../core/mirror/transitions.ts";
import type { BaseNodeParts } from "./base-node.ts";
import type { Maintenance, MaintenanceOptions } from "./maintenance.ts";
import { LocalSite } from "../maintenance/mirror/local-site.ts";
import { MirrorMember } from "../maintenance/mirror/mirror-member.ts";
import { MirrorService } from "../maintenance/mirror/mirror-service.ts";
import { MirrorWorker } from "../maintenance/mirror/mirror-worker.ts";
import { PeerSite } from "../maintenance/mirror/peer-site.ts";
import type { Ownership } from "./ownership.ts";
import type { Store } from "../replica/store/store.ts";
import type { TimestampCeiling } from "../replica/store/timestamp-ceiling.ts";
import type { Engine } from "../../coordinator/engine/engine.ts";
import type { LocalSequencer } from "../../coordinator/sequencer/local-sequencer.ts";
import type { Replicas } from "../../ports/replicas.ts";
import { requestPeer } from "../cluster/request-peer.ts";
import type { MirrorModules, MirrorWorkerModules } from "../maintenance/mirror/modules.ts";
import { checkMirroredReplicas } from "../maintenance/mirror/replica-limit.ts";
import type { ConfigChanges } from "../cluster/config/config-changes.ts";

type CommonParts = Omit<BaseNodeParts, "mirrors">;

interface MemberParts extends CommonParts {
  readonly changes: ConfigChanges;
  readonly maintenance: Maintenance;
  readonly ownership: Ownership;
  readonly store: Store;
  readonly timestamps: TimestampCeiling;
  readonly engine: Engine;
  readonly replicas: Replicas;
  readonly sequencer: LocalSequencer;
}

/**
 * Builds what `MirrorService` needs to serve operators and other sites, on a member or on a coordinator-only node. Only
 * a member passes `member` and `resync`, with which it answers its own share of a request locally.
 */
export function mirrorModulesOf(
  { clockOffsetMaxMs }: Pick<MaintenanceOptions, "clockOffsetMaxMs">,
  { environment, cluster, coordination: { coordinator }, changes }: CommonParts,
  member?: MirrorMember,
  resync?: Ownership["resync"],
): MirrorModules {
  const { transport } = cluster.membership;
  // The feed reads this site's records, to send them to the other site or to compare the two (`PeerSite`). It scans the
  // members with the request that a resync uses, so `peer` here is a member of this cluster.
  const feed = coordinator.recordFeed(async (peer, scan, deadline) => {
    const request = { kind: "scan", scan } as const;
    const response = await (peer === environment.self && resync !== undefined
      ? resync.scan(scan, deadline)
      : requestPeer({ peer, request, deadline }, { ...environment, transport }));
    if (response.kind !== "ok") return response;
    const { page } = response.value;
    // `same` means "equal to the page whose digest you sent". The feed sends no digest, so that response is invalid.
    return page === "same"
      ? { kind: "unknown", reason: "damaged-answer" }
      : { kind: "ok", value: page };
  });
  const localSite = new LocalSite({ ...environment, transport, changes, member });
  const peerSite = new PeerSite({ ...environment, feed });
  return {
    ...environment,
    ...cluster.guards,
    clockOffsetMaxMs,
    configLease: cluster.membership.configLease,
    configManager: cluster.configManager,
    feed,
    localSite,
    peerSite,
    operations: coordinator,
  };
}

/**
 * Wires a member's part in the mirrors. It keeps one `MirrorWorker` for each mirror in the cluster configuration, and
 * starts and stops them as that changes. `member` serves the other members' requests about mirrors, and `service` those
 * of operators and the other site.
 */
export class Mirroring {
  readonly member: MirrorMember;
  readonly service: MirrorService;
  readonly #options: MaintenanceOptions;
  readonly #parts: MemberParts;
  readonly #modules: MirrorWorkerModules;
  readonly #workers = new Map<
    BucketName,
    { readonly worker: MirrorWorker; readonly mirror: Mirror }
  >();
  #isClosed = false;

  constructor(options: MaintenanceOptions, parts: MemberParts) {
    const { environment, maintenance, ownership, store, timestamps } = parts;
    const { self, clusterConfig } = environment;
    const { guards, membership, running } = parts.cluster;
    this.#options = options;
    this.#parts = parts;
    this.member = new MirrorMember({
      ...environment,
      fence: () => ownership.tombstoneGc.highestFence,
      // An upper bound on the timestamps that this member has assigned. A clock known to be wrong is left out.
      timestamp: () =>
        highest(
          timestamps.lastAssigned,
          membership.clockGuard.problem === undefined ? timestamps.reading() : undefined,
        ),
      // No resync or rebalance can copy records to this member, so its report that a bucket is empty is reliable.
      isQuiescent: () => {
        const { layout } = clusterConfig();
        const arePrompt = layout.others(self).every((peer) => membership.isAtLeast(peer, "prompt"));
        return arePrompt && layout.transfer === undefined && ownership.resync.isFullyInSync;
      },
      // Before a source hands over, coordinator-only nodes must know of it, and its transactions must have ended.
      areCoordinatorsLagging: () => membership.propagation.areCoordinatorsLagging,
      drainIntents: (bucket) => maintenance.intents.drain(bucket),
      retainedBytes: (bucket) => maintenance.retainedBytes(bucket),
      store,
    });
    const serviceModules = mirrorModulesOf(options, parts, this.member, ownership.resync);
    this.service = new MirrorService(serviceModules);
    parts.changes.check = (change) => checkMirroredReplicas(change, serviceModules);
    this.#modules = {
      ...serviceModules,
      self,
      clusterWatermark: () => ownership.tombstoneGc.clusterWatermark,
      isDiskLow: () => store.space.readOnly,
      isUp: (node) => node === self || membership.isAtLeast(node, "late"),
      member: this.member,
      writer: new RecordWriter(options, {
        ...parts,
        ...environment,
        ...guards,
        running,
        pruningWatermark: () => ownership.tombstoneGc.pruningWatermark,
      }),
    };
  }

  start(): void {
    // After an outage, this check polls the other site before this node accepts writes to a mirrored bucket, because
    // that site may have taken over meanwhile.
    this.#parts.cluster.sourceCheck.open(this.#modules);
    this.#parts.cluster.configManager.watch(() => this.#onConfig());
    this.#onConfig();
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#parts.cluster.sourceCheck.stop();
    for (const { worker } of this.#workers.values()) worker.stop();
    return this.member.close();
  }

  #onConfig(): void {
    const { clusterConfig, telemetry } = this.#modules;
    // No worker runs below the baseline. It would store records and restore marks that the directory's old release,
    // which the configuration still admits, cannot read or would lower.
    if (this.#isClosed || !isAtBaseline(clusterConfig())) return;
    const { buckets, mirrors } = clusterConfig();
    // Stop the workers of mirrors that are gone. A mirror that was removed and added again has a new `id`.
    for (const [bucket, { worker, mirror }] of this.#workers) {
      if (mirrors?.get(bucket)?.id === mirror.id) continue;
      worker.stop();
      this.#workers.delete(bucket);
      this.service.phaseBegunAt.delete(bucket);
      // This deletes the stored checkpoint, the mirror's progress. A failure is harmless: a checkpoint has the id of
      // its mirror, so a later mirror ignores it.
      this.member.drop(bucket).catch(() => {});
    }
    for (const [bucket, mirror] of mirrors ?? []) {
      const known = this.#workers.get(bucket);
      // The `revision` rises when a mirror changes its phase. A running worker is kept across that.
      if (known?.mirror.revision === mirror.revision) continue;
      const worker = known?.worker ?? new MirrorWorker(bucket, this.#options, this.#modules);
      this.#workers.set(bucket, { worker, mirror });
      this.service.phaseBegunAt.set(bucket, this.#modules.clock.now());
      if (known === undefined) worker.start();
      // A `strong` write needs no grace period, because the new source recognises its retry.
      else if (buckets.get(bucket)?.mode !== "strong")
        this.#parts.store.commits.mirrorGate.onPhaseChange(bucket, known.mirror, mirror);
      // A read-only site cannot revoke a client's lease, and just drops its timer. The new phase may be writable, so
      // have `LeaseRevoker` restore the timers from the stored leases.
      this.#parts.store.leases.needsRestore = true;
      const { role, phase, epoch, isDetached } = mirror;
      telemetry.log.info(
        { bucket, role, phase, epoch, isDetached },
        "a mirror has entered a phase",
      );
    }
  }
}
