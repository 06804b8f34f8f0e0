import type { ReplicaResponse } from "../../../core/response.ts";
import type { NodeId } from "../../../core/ids.ts";
import type {
  DirectoryState,
  Heartbeat,
  HeartbeatResponse,
  RememberedDirectory,
} from "../../../core/messages/heartbeat.ts";
import type { ScanRequest, ScanResponse } from "../../../core/messages/scan.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { ResyncView } from "../../../ports/node-view.ts";
import type { MissingPartitions } from "./copier.ts";
import { Consent } from "./consent.ts";
import { PeerDirectories, type PeerDirectoriesModules } from "./peer-directories.ts";
import { Probation, type ProbationModules } from "./probation.ts";
import { ScanServer, type ScanServerModules } from "./scan-server.ts";
import { SoleCopies } from "./sole-copies.ts";
import { ResyncState, type ResyncStateOptions } from "./resync-state.ts";

/** How long a starting node waits for its peers' reports (see {@link Resync}) before it assumes that they are down. */
export const PEER_REPORTS_MS_MAX = 2_000;

type ResyncModules = ProbationModules &
  PeerDirectoriesModules &
  Omit<ScanServerModules, "isInSync">;

interface ResyncParts extends Pick<Resync, "consent" | "probation" | "soleCopies"> {
  readonly peerDirectories: PeerDirectories;
  readonly resyncState: ResyncState;
}

/**
 * Detects whether this node's data directory is missing acknowledged writes, and keeps the replica from serving reads
 * while it is. `Copier` then copies the missing partitions from other replicas, which is called a resync.
 *
 * What must hold: once a loss is detected, the replica counts in no read quorum and no timestamp query quorum. To a
 * coordinator, a lost key looks like one that was never written. Take N = 3 and R = W = 2: n1 and n2 acknowledge a
 * write that n3 misses, and n1 restarts on an empty disk. If n1 served reads, n1 and n3 would agree that the key does
 * not exist. So n1 refuses reads of a partition until it has copied that partition. After its `Probation` it accepts
 * writes, which are as durable on its new disk as anywhere.
 *
 * A node cannot detect its own data loss, because a restored disk looks like an intact one. So each peer remembers the
 * most advanced state of this node's data directory that it has seen (`PeerDirectories`), and reports it in its
 * heartbeats. A report that is ahead of the data directory proves a loss (`ResyncState`). Peers may be down, so callers
 * require different amounts of evidence:
 *
 * - `hasMajorityOfReports`: a majority has reported, counting this node. Needed to serve a coordinator-only node's
 *   reads. A member reports before it reads here, which can reveal a loss, but those nodes remember nothing.
 * - `hasAllPeerReports`: every peer has reported. Needed to trust that no `siblings` version created here was lost:
 *   any one peer may be the only one that can reveal the loss.
 * - `startupChecked`: every peer has reported and, if the directory is new, it is known whether it replaces a lost one.
 * - `hasWaitedForPeers`: the same, or `PEER_REPORTS_MS_MAX` has passed. Needed to serve reads, and to vote on the
 *   cluster configuration.
 *
 * None of these says whether data is missing. `isFullyInSync` does; `isInSync` also requires `hasWaitedForPeers`.
 *
 * The timeout lets a restarted node serve while a peer is down, and leaves a risk. A directory that was rolled back is
 * trusted until a peer that remembers more of it reports, and reads can miss the lost writes until then:
 *
 * - With R = 1, this node alone returns whatever it has.
 * - A larger quorum includes a peer, which counts only after it has reported. So the read is wrong only if that peer
 *   lacks both the write and the later state: n3 was down during the write, and n2 is down now.
 *
 * An empty directory is not at risk, because it stays out of sync without a timeout. A rollback of only the last
 * moments before a stop, which no peer has recorded, is never detected. See docs/design/001-resynchronising.md.
 */
export class Resync {
  /** The buckets that this node refuses because it is their only replica, and may have lost some of their writes. */
  readonly soleCopies: SoleCopies;
  readonly consent: Consent;
  readonly probation: Probation;
  readonly #modules: ResyncModules;
  readonly #peerDirectories: PeerDirectories;
  readonly #resyncState: ResyncState;
  readonly #openedAt: Instant;
  readonly #scans: ScanServer;
  #isPeerWaitOver = false;
  #onMissing = (): void => {};
  #startupCheckWaiters: (() => void)[] = [];

  private constructor(modules: ResyncModules, parts: ResyncParts) {
    this.#modules = modules;
    this.#openedAt = modules.clock.now();
    this.#peerDirectories = parts.peerDirectories;
    this.#resyncState = parts.resyncState;
    this.soleCopies = parts.soleCopies;
    this.consent = parts.consent;
    this.probation = parts.probation;
    this.#scans = new ScanServer({
      ...modules,
      // A rebalance must not copy a refused bucket from here: the new replica would serve it with its writes missing.
      isInSync: (partition) => this.isInSync(partition) && !this.soleCopies.isMovingAway(partition),
    });
    this.#resyncState.watch(() => this.#changed());
  }

  static async open(options: ResyncStateOptions, modules: ResyncModules): Promise<Resync> {
    const peers = modules.clusterConfig().layout.others(options.id);
    const peerDirectories = await PeerDirectories.open(peers, modules);
    const consent = await Consent.open(options, modules);
    const effective = { id: options.id, acceptDataLoss: consent.isGiven };
    const soleCopies = await SoleCopies.open(effective, modules);
    // A salvage has recorded by itself whether it lost anything.
    const { isSalvaged } = modules.directory;
    const resyncState = await ResyncState.open(effective, {
      ...modules,
      ...(!isSalvaged && { onReplacement: () => soleCopies.suspect() }),
      put: (...writes) => modules.put(...writes, ...soleCopies.writes, ...consent.writes),
    });
    if (consent.isSet) await modules.put(...consent.writes);
    const probation = new Probation(options.id, resyncState, modules);
    return new Resync(modules, { consent, peerDirectories, probation, resyncState, soleCopies });
  }

  /** Calls `onMissing` whenever there may be more partitions to copy from other replicas. */
  watch(onMissing: () => void): void {
    this.#onMissing = onMissing;
  }

  get missingPartitions(): MissingPartitions {
    return this.#resyncState;
  }

  /** No partition counts as in sync until every peer has had time to report a data loss on this node. */
  isInSync(partition: number): boolean {
    return this.#resyncState.isInSync(partition) && this.hasWaitedForPeers;
  }

  /**
   * Every peer has reported, or has had `PEER_REPORTS_MS_MAX` since startup to do so. Once true it stays true, so that
   * a member that joins later does not stop reads.
   */
  get hasWaitedForPeers(): boolean {
    this.#isPeerWaitOver ||=
      this.#resyncState.isDirectoryChecked ||
      this.#modules.clock.now() - this.#openedAt >= PEER_REPORTS_MS_MAX;
    return this.#isPeerWaitOver;
  }

  /** Every peer has reported what it remembers of this node's data directory. There is no timeout. */
  get hasAllPeerReports(): boolean {
    return this.#resyncState.hasAllPeerReports;
  }

  /** This node and the peers that have reported form a majority of the members. */
  get hasMajorityOfReports(): boolean {
    return this.#resyncState.hasMajorityOfReports;
  }

  /** Changes whenever the partitions copied so far must be copied again, for example after another data loss. */
  get generation(): number {
    return this.#resyncState.generation;
  }

  /** No partition is known to be missing. Unlike `isInSync`, this does not wait for the peers' reports. */
  get isFullyInSync(): boolean {
    return this.#resyncState.isFullyInSync;
  }

  /**
   * Resolves when every peer has reported, and it is known whether there is anything to copy. It stays pending while a
   * peer is down, so callers stop waiting after `PEER_REPORTS_MS_MAX`.
   */
  startupChecked(): Promise<void> {
    if (this.#resyncState.isDirectoryChecked) return Promise.resolve();
    return new Promise((resolve) => {
      this.#startupCheckWaiters.push(resolve);
    });
  }

  /** Why partitions are missing, and which peers have yet to report; undefined if the data directory is in sync. */
  get view(): ResyncView | undefined {
    const { cause, missing, yetToConfirm } = this.#resyncState;
    if (cause === undefined) return undefined;
    const awaited = yetToConfirm.map((node) => ({
      node,
      what: "its report on whether this node had an earlier data directory",
    }));
    return { cause, partitions: missing.size, awaited: [...awaited, ...this.probation.awaited] };
  }

  get awaitsVote(): boolean {
    return this.#resyncState.awaitsVote;
  }

  get reportedDirectory(): DirectoryState {
    const { state } = this.#modules.directory;
    return this.probation.isWaiting ? { ...state, position: 0 } : state;
  }

  /** What this node remembers of the peer's data directory, to report to that peer. */
  remembered(peer: NodeId): RememberedDirectory | undefined {
    return this.#peerDirectories.remembered(peer);
  }

  /**
   * Writes `remembered(peer)` to disk now, so that a later rollback of the peer to before `state` is detected.
   * @returns whether what is stored has reached `state`
   */
  storeHistory(peer: NodeId, state: DirectoryState): Promise<boolean> {
    return this.#peerDirectories.store(peer, state);
  }

  onHeartbeatResponse(peer: NodeId, response: HeartbeatResponse): void {
    this.#peerDirectories.onHeartbeatResponse(peer, response);
    this.consent.onHeartbeatResponse(peer, response);
  }

  onHeartbeatRequest(heartbeat: Heartbeat): void {
    this.#resyncState.onHeartbeatRequest(heartbeat);
    if (this.consent.decide(heartbeat, this.#resyncState)) this.#onConsentDecided();
    this.probation.onHeartbeatRequest(heartbeat);
  }

  #onConsentDecided(): void {
    if (this.consent.isGiven) {
      this.soleCopies.accept();
      this.#resyncState.acceptLoss();
    } else this.#resyncState.store();
  }

  onConfig(): void {
    this.soleCopies.onConfig();
    this.probation.review();
    this.#resyncState.onConfig();
  }

  /** Serves a page of records to a peer that copies a partition from this node. */
  scan(request: ScanRequest, deadline: Instant): Promise<ReplicaResponse<ScanResponse>> {
    return this.#scans.scan(request, deadline);
  }

  #changed(): void {
    this.#onMissing();
    if (this.#resyncState.isDirectoryChecked)
      for (const resolve of this.#startupCheckWaiters.splice(0)) resolve();
  }
}
