import { majority } from "../../../core/buckets/bucket.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { isVoter, shouldVote } from "../../../core/layout/voters.ts";
import type { Heartbeat, RememberedDirectory } from "../../../core/messages/heartbeat.ts";
import {
  contradicts,
  directoryIdsOf,
  isUnused,
  withId,
  type DirectoryProgress,
} from "../../../core/resync/directory-history.ts";
import { coversCopy } from "../../../core/resync/sources.ts";
import type { Storage, StorageWrite } from "../../../ports/storage.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import type { Directory } from "../../replica/store/directory.ts";
import {
  NOTHING_MISSING,
  parseResyncEntry,
  RESYNC_KEY,
  ResyncEntryWriter,
  resyncWrite,
  type AcceptedLoss,
  type ResyncCause,
  type ResyncEntry,
} from "./resync-entry.ts";
import {
  awaitsConfirmation,
  initialState,
  nextState,
  type ResyncEvent,
  type MachineState,
} from "./state-machine.ts";

export interface ResyncStateOptions {
  readonly id: NodeId;
  /** Lets a resync end with the data that survives, and this data directory vote in place of the lost one. */
  readonly acceptDataLoss: boolean;
}

export interface ResyncStateModules {
  readonly directory: Directory;
  readonly clusterConfig: () => ClusterConfig;
  /** Whether a peer has a newer cluster configuration than this node. */
  readonly isBehind: () => boolean;
  /** Called when a new directory turns out to replace an earlier one, before that is stored. */
  readonly onReplacement?: () => void;
  /** Writes metadata atomically, with fsync. */
  readonly put: (...writes: readonly StorageWrite[]) => Promise<void>;
  readonly storage: Storage;
  readonly telemetry: Telemetry;
}

/**
 * Tracks which partitions of this node's data directory may lack writes that the node once acknowledged. Such a
 * partition serves no reads or timestamp queries until it has been copied from enough other replicas. This class turns
 * the peers' heartbeats into events for the state machine in `state-machine.ts`, and stores the result. There are three
 * cases:
 *
 * - A peer contradicts the directory: it remembers another directory id, or a later commit position. All partitions are
 *   missing, and the directory gets a new id.
 * - The directory is new. All partitions are missing until every peer confirms that it knows no earlier directory of
 *   this node. A majority is not enough: the one peer that is down may be the only one that remembers, and may have the
 *   only other copy of a write. The exception is a node that is still joining (`#isConfirmedAsJoining`).
 * - Otherwise the directory is in sync at once, because a restarted node must serve while another one is down.
 *
 * The "entry" is the part of the state that is stored: the missing partitions, their cause, and the `predecessors`, the
 * ids of the directories that this one replaces. `#writer` stores the steps away from `in-sync` in the background.
 * The steps towards it await `modules.put` instead.
 *
 * What must hold: once a loss is known, a partition is not served until it has been copied, even across a restart. So a
 * step away from `in-sync` takes effect at once: the peer sends reads as soon as it has the response to the heartbeat
 * that proved the loss. A step towards `in-sync` takes effect only after it is on disk. The missing partitions are
 * stored, because the evidence does not last: peers no longer contradict a directory that lists the lost one as its
 * predecessor. Without the stored list, a node that restarted after copying 100 of 256 partitions would serve the other
 * 156 with their writes missing.
 *
 * See docs/design/001-resynchronising.md.
 */
export class ResyncState {
  /** For the interface `MissingPartitions`: these partitions were lost, not moved here by a rebalance. */
  readonly areInbound = false;
  readonly #options: ResyncStateOptions;
  readonly #modules: ResyncStateModules;
  readonly #writer: ResyncEntryWriter;
  #state: MachineState;
  /** `#state.entry.missing` as a set, because every read looks up its partition. */
  #missing: ReadonlySet<number>;
  /** The cluster configuration under which the partitions copied so far are complete. */
  #configuration: ClusterConfig;
  readonly #reportingPeers = new Set<NodeId>();
  /** Peers that know this data directory, and no other one of this node. */
  readonly #confirmingPeers = new Set<NodeId>();
  #onChange: () => void = () => {};

  private constructor(
    options: ResyncStateOptions,
    modules: ResyncStateModules,
    entry: ResyncEntry,
  ) {
    const { directory, put } = modules;
    this.#options = options;
    this.#modules = modules;
    // A member's vote on the cluster configuration is bound to its directory id. A new id claims that vote only if an
    // operator has accepted the loss.
    const vote = (): { readonly claims?: true } =>
      this.acceptedLoss === undefined ? {} : CLAIMS_VOTE;
    this.#writer = new ResyncEntryWriter({
      directory: { replaceId: (entries, store) => directory.replaceId(entries, store, vote()) },
      entry: () => this.#state.entry,
      onFailure: (error) => this.#logWriteFailure(error),
      put,
    });
    // `fresh`: the directory id was generated in this run. `inherited`: it comes from an earlier one.
    const identity = directory.isNew ? "fresh" : "inherited";
    this.#state = initialState(entry, identity);
    this.#missing = new Set(entry.missing);
    this.#configuration = modules.clusterConfig();
    this.#updateGauge();
  }

  /**
   * Loads the stored state. `--accept-data-loss` has two further effects:
   *
   * - A resync in progress may end without the peers that stay down.
   * - The directory gets a new id, which claims the node's vote on the cluster configuration. The old id becomes a
   *   predecessor, and peers that remember a predecessor normally prove no loss. So `renamed` keeps the progress under
   *   that id: if it was position 500 and a peer remembers 900, the node still resyncs, with the loss accepted.
   *
   * @throws KvError `directory-damaged`
   */
  static async open(
    options: ResyncStateOptions,
    modules: ResyncStateModules,
  ): Promise<ResyncState> {
    const [bytes] = await modules.storage.getMany([RESYNC_KEY]);
    const entry = bytes === undefined ? NOTHING_MISSING : parseResyncEntry(bytes);
    if (!options.acceptDataLoss) return new ResyncState(options, modules, entry);
    const { clusterConfig, directory, telemetry } = modules;
    // `runs` has the commit position at which each earlier run of the process ended.
    const progress = { ...directory.state, runs: directory.runs };
    const predecessors = withId(entry.predecessors, progress.directoryId);
    // `withId` keeps only the newest ids, and `renamed` follows it.
    const renamed = [...(entry.renamed ?? []), progress].filter(({ directoryId }) =>
      predecessors.includes(directoryId),
    );
    const hasSources = clusterConfig().layout.others(options.id).length > 0;
    // A resync in progress continues if there are peers to copy from. `new` becomes `lost`, or the directory would wait
    // for a confirmation from peers that never return. Peers are added to `survivors` as they report.
    const remaining: ResyncEntry =
      entry.cause !== undefined && hasSources
        ? { cause: "lost", missing: entry.missing, predecessors, acceptedLoss: { survivors: [] } }
        : { ...NOTHING_MISSING, predecessors };
    const accepted = { ...remaining, renamed };
    await directory.replaceId([resyncWrite(accepted)], undefined, CLAIMS_VOTE);
    telemetry.log.warn({ partitions: entry.missing.length }, LOSS_ACCEPTED);
    return new ResyncState(options, modules, accepted);
  }

  /** Like `acceptDataLoss` in `open`, for a new directory whose `Consent` had to wait for the peers. */
  acceptLoss(): void {
    if (this.isFullyInSync) return this.store();
    const { directory, telemetry } = this.#modules;
    const acceptedLoss = { survivors: [...this.#reportingPeers] };
    this.#apply({ kind: "loss-accepted", ownId: directory.state.directoryId, acceptedLoss });
    this.#writer.write("new-identity");
    telemetry.log.warn({ partitions: this.#missing.size }, LOSS_ACCEPTED);
  }

  /** Writes the entry in the background, and retries if that fails. */
  store(): void {
    this.#writer.write("entry");
  }

  /** Whether the partition is not known to be missing. `Resync.isInSync` also waits for the peers' reports. */
  isInSync(partition: number): boolean {
    return !this.#missing.has(partition);
  }

  get isFullyInSync(): boolean {
    return this.#missing.size === 0;
  }

  /** The partitions to copy now. Empty while unconfirmed, or while a newer configuration may list more buckets. */
  checkToCopy(): readonly number[] {
    return awaitsConfirmation(this.#state) || this.#modules.isBehind() ? [] : [...this.#missing];
  }

  get missing(): ReadonlySet<number> {
    return this.#missing;
  }

  get cause(): ResyncCause | undefined {
    return this.#state.entry.cause;
  }

  /** This directory has replaced another, and the voters have not admitted it yet. */
  get awaitsVote(): boolean {
    const { id } = this.#options;
    const config = this.#modules.clusterConfig();
    if (config.voters === undefined || this.#state.entry.predecessors.length === 0) return false;
    return shouldVote(config.layout, id) && !isVoter(config, id, this.#modules.directory.voter);
  }

  get acceptedLoss(): AcceptedLoss | undefined {
    return this.#state.entry.acceptedLoss;
  }

  /** Increases whenever the partitions copied so far must be copied again. */
  get generation(): number {
    return this.#state.generation;
  }

  /** Peers that have yet to report whether they know an earlier data directory of this node. */
  get yetToConfirm(): readonly NodeId[] {
    if (!awaitsConfirmation(this.#state)) return [];
    const pending = this.#peers().filter((peer) => !this.#confirmingPeers.has(peer));
    return pending.length > 0 && this.#isConfirmedAsJoining ? [] : pending;
  }

  /**
   * A majority confirms that this node is still joining and had no earlier data directory. No quorum has ever included
   * it, so it cannot have lost a write, and it need not wait for members that are down. The majority is that of
   * `voters`, the members that decide configuration changes. Clusters that predate majority voting have none.
   */
  get #isConfirmedAsJoining(): boolean {
    const { layout, voters } = this.#modules.clusterConfig();
    if (voters === undefined || layout.isFullMember(this.#options.id)) return false;
    const confirmed = [...voters.keys()].filter((voter) => this.#confirmingPeers.has(voter));
    return confirmed.length >= majority(voters.size);
  }

  get hasAllPeerReports(): boolean {
    return this.#peers().every((peer) => this.#reportingPeers.has(peer));
  }

  /** This node and the peers that have reported form a majority. `Resync` lists which caller needs which evidence. */
  get hasMajorityOfReports(): boolean {
    const peers = this.#peers();
    const reported = peers.filter((peer) => this.#reportingPeers.has(peer));
    return reported.length + 1 >= majority(peers.length + 1);
  }

  /** Every peer has reported, and it is known whether there is anything to copy. */
  get isDirectoryChecked(): boolean {
    return !awaitsConfirmation(this.#state) && this.hasAllPeerReports;
  }

  /** Calls `onChange` whenever the missing partitions or the peers' reports may have changed. */
  watch(onChange: () => void): void {
    this.#onChange = onChange;
  }

  /** Called when the cluster configuration has changed. New buckets or replicas can make finished copies incomplete. */
  onConfig(): void {
    const before = this.#configuration;
    this.#configuration = this.#modules.clusterConfig();
    const partitions = this.#state.phase === "in-sync" ? [] : this.#outdatedSince(before);
    if (partitions.length > 0) {
      this.#apply({ kind: "copies-outdated", partitions });
      this.#publishMissing();
      this.#writer.write("entry");
    }
    this.#confirmIfReady();
    this.#onChange();
  }

  /**
   * The partitions whose copy under the configuration `before` may have omitted a bucket or a source. If `before` lists
   * this directory as a voter, later buckets are younger than it, so the lost one acknowledged none of their writes.
   * Otherwise `before` may be stale, and a bucket that seems new may be old.
   */
  #outdatedSince(before: ClusterConfig): readonly number[] {
    const node = this.#options.id;
    const { directory } = this.#modules.directory.voter;
    const isEnrolled = directory !== undefined && before.voters?.get(node) === directory;
    const all = this.#configuration.buckets;
    const buckets = new Map([...all].filter(([name]) => before.buckets.has(name)));
    const after = { ...this.#configuration, buckets };
    const partitions = allPartitions(after);
    if (buckets.size < all.size && !isEnrolled) return partitions;
    return partitions.filter((partition) => !coversCopy({ partition, node }, before, after));
  }

  /** Compares the data directory with what a peer remembers of it. Call this before responding to the heartbeat. */
  onHeartbeatRequest({ from, remembered }: Heartbeat): void {
    this.#reportingPeers.add(from);
    // This peer is up after all, so a resync that may skip lost peers must not skip this one.
    if (this.acceptedLoss?.survivors.includes(from) === false) {
      this.#apply({ kind: "survivor-found", peer: from });
      this.#writer.write("entry");
    }
    // A peer that remembers nothing confirms only later, once it has recorded this directory.
    if (remembered !== undefined) this.#checkAgainst(from, remembered);
    this.#confirmIfReady();
    this.#writer.retryFailed();
    this.#onChange();
  }

  /** Called when a copy that started in `generation` has fetched the partition from enough other replicas. */
  async copied(partition: number, generation: number): Promise<void> {
    if (generation !== this.#state.generation) return;
    const event = { kind: "partition-copied", partition } as const;
    const before = this.#state;
    try {
      await this.#modules.put(resyncWrite(nextState(before, event).entry));
    } catch (error) {
      this.#logWriteFailure(error);
      return;
    }
    // The copy may have become invalid during the write.
    if (generation === this.#state.generation) this.#applyWritten(event, before);
  }

  /** What a peer remembers contradicts this data directory, confirms it, or does neither. */
  #checkAgainst(peer: NodeId, remembered: RememberedDirectory): void {
    const { directory, clusterConfig } = this.#modules;
    const { directoryId } = remembered;
    // The node was decommissioned with that directory and has joined again since, so nothing depends on its data.
    const isRetired = clusterConfig().removedDirectories?.has(directoryId) === true;
    // A peer that remembers a predecessor does not confirm. It contradicts only if it is ahead of `renamed`.
    if (!isRetired && this.#isContradictedBy(remembered)) this.#onContradiction(peer, remembered);
    else if (isRetired || directoryId === directory.state.directoryId)
      this.#confirmingPeers.add(peer);
  }

  #isContradictedBy(remembered: RememberedDirectory): boolean {
    const { state, runs } = this.#modules.directory;
    const local = this.#progressUnderOldId(remembered) ?? { ...state, runs };
    // A peer that started without its disk may know only the directory on which this node did the same.
    const isInterim = remembered.directoryId !== local.directoryId && isUnused(remembered);
    if (isInterim && !awaitsConfirmation(this.#state)) return false;
    return contradicts(remembered, local, this.#state.entry.predecessors);
  }

  /** If the peer remembers an id that `--accept-data-loss` replaced: how far this directory had got under that id. */
  #progressUnderOldId({ directoryId }: RememberedDirectory): DirectoryProgress | undefined {
    return this.#state.entry.renamed?.find((found) => found.directoryId === directoryId);
  }

  /**
   * If the directory id is `inherited`, the directory was rolled back or copied: all partitions become missing, and it
   * gets a new id, which is `fresh`. A `fresh` id stays, and so do the missing partitions, because this run has already
   * marked them all. The ids that the peer remembers only become predecessors.
   */
  #onContradiction(peer: NodeId, remembered: RememberedDirectory): void {
    const { directory, clusterConfig, telemetry } = this.#modules;
    const own = directory.state;
    const before = this.#state;
    // The resync may skip dead peers if `--accept-data-loss` was given at this start, or replaced the remembered id.
    // It does not count if the lost run had it too.
    const isAccepted =
      remembered.hadConsent !== true &&
      (this.#options.acceptDataLoss || this.#progressUnderOldId(remembered) !== undefined);
    const survivors = new Set([...(this.acceptedLoss?.survivors ?? []), ...this.#reportingPeers]);
    this.#apply({
      kind: "contradicted",
      rememberedIds: directoryIdsOf(remembered),
      ownId: own.directoryId,
      allPartitions: allPartitions(clusterConfig()),
      acceptedLoss: isAccepted ? { survivors: [...survivors] } : undefined,
    });
    if (awaitsConfirmation(before)) this.#modules.onReplacement?.();
    if (before.identity === "fresh") {
      // Only an unconfirmed directory learns of the loss here.
      if (awaitsConfirmation(before)) telemetry.log.warn({ peer }, DATA_MISSING);
      this.#writer.write("entry");
    } else {
      telemetry.log.warn({ peer, remembered, own }, DATA_MISSING);
      this.#publishMissing();
      // The node needs a new actor too: the directory is missing versions that the old one generated.
      this.#writer.write("new-identity");
    }
  }

  /** If the peers know this data directory and no other, it is the node's first one and cannot have lost anything. */
  #confirmIfReady(): void {
    if (this.#state.phase !== "unconfirmed") return;
    if (this.#modules.isBehind() || this.yetToConfirm.length > 0) return;
    this.#apply({ kind: "confirmation-started" });
    void this.#writeConfirmation().finally(() => this.#apply({ kind: "confirmation-ended" }));
  }

  async #writeConfirmation(): Promise<void> {
    const event = { kind: "confirmed" } as const;
    const before = this.#state;
    try {
      await this.#modules.put(resyncWrite(nextState(before, event).entry));
    } catch (error) {
      // The peers' next heartbeats confirm again, which retries the write.
      this.#confirmingPeers.clear();
      this.#logWriteFailure(error);
      return;
    }
    // A peer contradicted during the write. The entry that records this is already queued behind it.
    if (this.#state.phase !== "confirming") return;
    this.#modules.telemetry.log.info(
      {},
      "peers confirm that this is the node's first data directory; no resync is needed",
    );
    this.#applyWritten(event, before);
  }

  /**
   * Applies an event whose effect on the state `before` is now on disk. If another event changed the entry during that
   * write, neither write includes both changes, so the entry is written again.
   */
  #applyWritten(event: ResyncEvent, before: MachineState): void {
    const hasRaced = this.#state.entry !== before.entry;
    this.#apply(event);
    this.#publishMissing();
    if (hasRaced) this.#writer.write("entry");
  }

  #apply(event: ResyncEvent): void {
    this.#state = nextState(this.#state, event);
  }

  /** Must follow every event that changes which partitions are missing. */
  #publishMissing(): void {
    this.#missing = new Set(this.#state.entry.missing);
    this.#updateGauge();
    this.#onChange();
  }

  #updateGauge(): void {
    this.#modules.telemetry.metrics.resyncPartitions.with().set(this.#missing.size);
  }

  #logWriteFailure(error: unknown): void {
    this.#modules.telemetry.log.warn({ err: error }, "could not store the resync progress");
  }

  /** The peers whose reports are needed. Members that are being removed as dead will never send one. */
  #peers(): readonly NodeId[] {
    const { layout } = this.#modules.clusterConfig();
    const others = layout.others(this.#options.id);
    // Members are marked as dead only during the rebalance (`transfer`) that removes them.
    return layout.transfer === undefined ? others : others.filter((peer) => !layout.isDead(peer));
  }
}

/**
 * The metadata of a new data directory. Unless the node is the only member, it starts as `unconfirmed` with every
 * partition missing, because it may replace a directory that was lost.
 */
export function firstEntries(clusterConfig: ClusterConfig): readonly StorageWrite[] {
  if (clusterConfig.layout.members.length === 1) return [];
  return [resyncWrite({ cause: "new", missing: allPartitions(clusterConfig), predecessors: [] })];
}

/**
 * All partitions, not only those that this node owns. Ownership follows from the newest cluster configuration, which a
 * node that has lost its disk may not have.
 */
function allPartitions({ layout }: ClusterConfig): readonly number[] {
  return Array.from({ length: layout.partitionCount }, (_, partition) => partition);
}

/** Lets the new directory id vote on the cluster configuration in place of the node's lost directory. */
const CLAIMS_VOTE = { claims: true } as const;

const LOSS_ACCEPTED =
  "data loss accepted: a resync copies what the surviving replicas have; writes that none of them has are gone, and reads will not report the loss";
const DATA_MISSING =
  "the data directory is missing data that this node once stored; resyncing from other replicas";
