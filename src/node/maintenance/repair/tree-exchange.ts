import { msOfTimestamp } from "../../../core/hlc.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { TreeRequest, TreeResponse, TreeResponseTo } from "../../../core/messages/tree.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { reasonText, type ReplicaResponse } from "../../../core/response.ts";
import type { ConvergenceView, PeerConvergence } from "../../../ports/convergence.ts";
import type { WatchedTransport } from "../../cluster/membership/watched-transport.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { JobFailure } from "../../background/job-record.ts";
import { Pacer } from "../../background/pacer.ts";
import { Worker } from "../../background/worker.ts";
import { requestPeer } from "../../cluster/request-peer.ts";
import { baseKeysPerSecond, type AntiEntropyOptions } from "./anti-entropy-options.ts";
import { RecordPuller, type Difference, type RecordPullerModules } from "./record-puller.ts";
import { TreeDescent, type KnownDifferences } from "./tree-descent.ts";
import { TreeReader } from "./tree-reader.ts";

const REQUEST_MS_MAX = 10_000;
/**
 * Long enough for a reconnected peer to respond to a heartbeat, and for a write in flight to arrive. It also serves as
 * the first retry delay, and as the pause for an overloaded peer.
 */
const SETTLE_MS = 1_000;
const EVERY_MS_MIN = 10_000;
/** A request is repeated for this long while the peer refuses it as `overloaded`. */
const OVERLOADED_MS_MAX = 600_000;
/**
 * A node that has repaired this many keys in one exchange is catching up. It refuses its peers' comparisons as
 * `overloaded` meanwhile, because they would mostly list the keys that it lacks itself.
 */
const CATCHING_UP_KEYS = 1_000;
/** Keys are repaired at up to this multiple of the scrub's base rate. */
const REPAIR_PACE = 100;
/**
 * A routine round lists keys at up to this multiple of the scrub's rate. After tombstones were collected, many trees
 * differ, and it may have to list all keys.
 */
const ROUTINE_LIST_PACE = 10;
/** Failures after which the peer may still serve other partitions. */
const PARTITION_FAILURES: ReadonlySet<string> = new Set([
  "damaged-record",
  "resynchronising",
  "storage-error",
]);

/**
 * - `routine`: listing keys is rate-limited.
 * - `requested`: there is a reason to expect missed writes, or an operator is waiting, and no round has begun since.
 * - `urgent`: such a round has begun. This lasts until a round leaves nothing to retry.
 */
type Urgency = "routine" | "requested" | "urgent";

interface TreeExchangeModules extends Omit<RecordPullerModules, "isEnded" | "reader"> {
  /** See `Environment.isRepairPaused`. */
  readonly isRepairPaused?: (() => boolean) | undefined;
  readonly transport: Pick<WatchedTransport, "probe" | "send">;
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
}

/**
 * Finds missed writes quickly by comparing Merkle trees (Dynamo, section 4.7). In each round, this node runs an
 * exchange with every peer in turn: `TreeDescent` narrows the differing hashes down to keys, and `RecordPuller` fetches
 * the records that this node lacks. An exchange only pulls, so the peer catches up in its own round. This class
 * schedules and paces the rounds, and serves the requests of the peers' rounds through `TreeReader`.
 *
 * An exchange ends as `verified` (this node has all that the peer had), `unreachable` or `incomplete`. A round starts:
 *
 * - routinely, `antiEntropyEveryMs` after the last one;
 * - urgently, when this node may have missed writes (`requestUrgentRound`): a peer has connected or has reported that
 *   this node is behind, trees were rebuilt, or a rebalance has brought new partitions;
 * - urgently, when an operator requests a repair (`runNow`);
 * - as a retry with exponential backoff, while a connected peer is not `verified`.
 *
 * A round only speeds up repair. Tombstone garbage collection relies on the scrub alone, so a wrong tree cannot
 * resurrect a value. See docs/design/003-anti-entropy.md.
 */
export class TreeExchange extends Worker {
  readonly #options: AntiEntropyOptions;
  readonly #modules: TreeExchangeModules;
  readonly #reader: TreeReader;
  readonly #puller: RecordPuller;
  readonly #lastResults = new Map<NodeId, PeerConvergence>();
  /**
   * For each peer, the trees that differ although there is nothing to pull, as when only one side has collected a
   * tombstone. Later exchanges skip such a tree until the difference changes.
   */
  readonly #knownDifferences = new Map<NodeId, KnownDifferences>();
  /** The peers that have writes that this node has missed. While there is one, this node reports `isBehind`. */
  readonly #peersAhead = new Set<NodeId>();
  readonly #pacer: Pacer;
  /** The last round that an operator has requested. */
  #requestedRound = 0;
  #begunRound = 0;
  #completedRound = 0;
  #repairedKeysTotal = 0;
  #urgency: Urgency = "routine";
  /** A rebalance has kept an exchange from covering all of this node's partitions. */
  #awaitsRebalance = false;
  #retryMs = SETTLE_MS;
  #progress = { done: 0, total: 0, repairedKeys: 0 };
  /**
   * Keys repaired in the current exchange; see {@link CATCHING_UP_KEYS}. It is reset when the peer defers a request of
   * this node, so that two nodes that are both catching up never wait for each other.
   */
  #catchUpKeys = 0;
  /** The work since the last pause, in scrubbed keys: 100 repaired keys, or 10 listed ones, count as one. */
  #unpacedCost = 0;

  constructor(
    options: AntiEntropyOptions & { readonly requestTimeoutMaxMs: number },
    modules: TreeExchangeModules,
  ) {
    super(modules, {
      name: "tree-exchange",
      run: () => this.#run(),
      isHeld: () =>
        modules.isRepairPaused?.() === true && this.#requestedRound <= this.#completedRound,
    });
    this.#options = options;
    this.#modules = modules;
    // A rate of 0 disables the automatic rounds. One that an operator requests then has no rate limit.
    const perSecond = (): number => baseKeysPerSecond(options) || Infinity;
    this.#pacer = new Pacer(this, {
      clientLoad: modules.clientLoad,
      // Even for a routine round, to which the pacer would otherwise leave only a tenth of the time.
      isUrgent: () => true,
      perSecond,
    });
    this.#reader = new TreeReader(modules);
    this.#puller = new RecordPuller(options, {
      ...modules,
      reader: this.#reader,
      isEnded: () => this.isStopped,
    });
  }

  get view(): ConvergenceView {
    const peers = this.#others();
    return {
      state: this.#state,
      completedRound: this.#completedRound,
      repairedKeysTotal: this.#repairedKeysTotal,
      progress: { ...this.#progress },
      isBehind: peers.some((peer) => this.#peersAhead.has(peer)),
      peers: peers.map(
        (id) => this.#lastResults.get(id) ?? { id, result: "unknown", verifiedAtMs: undefined },
      ),
    };
  }

  /** Schedules a round, because this node may have missed writes. */
  requestUrgentRound(): void {
    this.#urgency = "requested";
    this.#retryMs = SETTLE_MS;
    if (this.#isEnabled) this.wake(SETTLE_MS);
  }

  /**
   * Called when stale trees, which may not have matched the records, have been rebuilt. Schedules a round here and on
   * the peers, whose retries may have backed off for minutes. `notifyBehind` sends nothing while any tree is stale.
   */
  onRebuilt(): void {
    if (!this.#isEnabled || this.isStopped) return;
    this.requestUrgentRound();
    for (const peer of this.#others()) {
      if (this.#modules.replicas.isConnected(peer)) void this.notifyBehind(peer);
    }
  }

  /** Schedules a round when the partitions that a rebalance has moved to this node can be compared. */
  onConfigChanged(): void {
    if (!this.#awaitsRebalance || this.#isGainingPartitions()) return;
    this.#awaitsRebalance = false;
    this.requestUrgentRound();
  }

  /** Starts a round now, or after the running one. @returns its number */
  runNow(): number {
    const round = this.#begunRound + 1;
    this.#requestedRound = round;
    this.#urgency = "requested";
    this.wake();
    return round;
  }

  /** Reports to a peer that it may have missed writes. @returns whether it will pull them. */
  async notifyBehind(peer: NodeId): Promise<boolean> {
    if (!this.#modules.replicas.isConnected(peer) || this.#state === "building") return false;
    return (await this.#send(peer, { kind: "behind" })).kind === "ok";
  }

  /** Serves a peer's request. Never rejects. */
  async respond(request: TreeRequest): Promise<ReplicaResponse<TreeResponse>> {
    if (this.isStopped) return { kind: "refused", reason: "stopping" };
    if (request.kind === "behind") {
      this.requestUrgentRound();
      // `notifyBehind` ignores the reason for a refusal, so `resynchronising` stands for any obstacle to pulling. The
      // successful response is `{ kind: "behind" }`, the same as the request.
      const canPull =
        this.#isEnabled && this.#state !== "building" && !this.#modules.store.space.readOnly;
      return canPull
        ? { kind: "ok", value: request }
        : { kind: "refused", reason: "resynchronising" };
    }
    if (this.#catchUpKeys >= CATCHING_UP_KEYS) return { kind: "refused", reason: "overloaded" };
    return this.#reader.respond(request);
  }

  get #isEnabled(): boolean {
    return this.#options.antiEntropyKeysPerSecond !== 0;
  }

  get #isRunning(): boolean {
    return this.#begunRound > this.#completedRound;
  }

  /** `building`: some tree is stale, and cannot be compared until it is rebuilt from the records. */
  get #state(): ConvergenceView["state"] {
    if (this.#modules.store.trees.hasStale) return "building";
    if (this.#isRunning) return "running";
    return this.#isEnabled ? "idle" : "disabled";
  }

  #others(): readonly NodeId[] {
    const { layout } = this.#modules.clusterConfig();
    return layout.others(this.#modules.self).filter((peer) => !layout.isDead(peer));
  }

  /** Whether this node is joining, or a rebalance is moving partitions to it. Exchanges leave those out. */
  #isGainingPartitions(): boolean {
    const { clusterConfig, self } = this.#modules;
    const { buckets, layout } = clusterConfig();
    if (layout.transfer === undefined) return false;
    for (const bucket of new Set(buckets.values())) {
      for (let partition = 0; partition < PARTITION_COUNT; partition++) {
        if (layout.gaining(partition, bucket).includes(self)) return true;
      }
    }
    return false;
  }

  /** @returns the delay before the next round */
  async #run(): Promise<number> {
    if (this.#urgency === "requested") this.#urgency = "urgent";
    this.#begunRound += 1;
    await this.#round();
    this.#completedRound += 1;
    const everyMs = Math.max(EVERY_MS_MIN, this.#options.antiEntropyEveryMs);
    // A peer that is not connected triggers a round when it returns.
    const needsRetry = this.view.peers.some(
      ({ id, result }) => result !== "verified" && this.#modules.replicas.isConnected(id),
    );
    if (this.#urgency === "urgent" && !needsRetry) this.#urgency = "routine";
    const delayMs = needsRetry ? this.#retryMs : everyMs;
    this.#retryMs = needsRetry ? Math.min(2 * this.#retryMs, everyMs) : SETTLE_MS;
    return this.#isEnabled ? delayMs : Infinity;
  }

  /** One peer at a time, so that a missed write is pulled only once. */
  async #round(): Promise<void> {
    const { clock, telemetry } = this.#modules;
    const peers = this.#others();
    const begun = clock.now();
    this.#progress = { done: 0, total: PARTITION_COUNT * peers.length, repairedKeys: 0 };
    for (const [i, id] of peers.entries()) {
      const begunAtMs = clock.wallMs();
      const result = await this.#exchange(id, begunAtMs);
      const last = this.#lastResults.get(id);
      const verifiedAtMs = result === "verified" ? begunAtMs : last?.verifiedAtMs;
      if (result === "verified") this.#peersAhead.delete(id);
      // One miss is routine, as when the nodes start. So are all during a rebalance, whose partitions are left out.
      else if (last !== undefined && last.result !== "verified" && !this.#awaitsRebalance)
        this.noteFailure(new JobFailure(`could not compare all trees with ${id} (${result})`));
      this.#lastResults.set(id, { id, result, verifiedAtMs });
      this.#progress.done = PARTITION_COUNT * (i + 1);
      this.#catchUpKeys = 0;
      telemetry.metrics.treeExchanges.with(result).add();
    }
    // A peer that failed in the middle of a pull stays in `#peersAhead`. If it is now unreachable and all reachable
    // peers (at least one) are verified, nothing more can be pulled, so this node stops reporting that it is behind.
    const results = new Set(this.view.peers.map(({ result }) => result));
    if (results.has("verified") && !results.has("incomplete")) this.#peersAhead.clear();
    const { repairedKeys: keys } = this.#progress;
    const tookMs = Math.round(clock.now() - begun);
    if (keys > 0) telemetry.log.info({ keys, tookMs }, "anti-entropy repaired missed writes");
  }

  async #exchange(peer: NodeId, begunAtMs: number): Promise<PeerConvergence["result"]> {
    const { replicas, self, store } = this.#modules;
    // A connected peer counts as unreachable too, unless the failure detector expects it to respond at once (prompt).
    if (!replicas.isPrompt(peer)) return "unreachable";
    const isGaining = this.#isGainingPartitions();
    this.#awaitsRebalance ||= isGaining;
    // Once set, all remaining requests of the descent fail without being sent, which ends it quickly.
    let isAbandoned = false;
    const descent = new TreeDescent(peer, this.#knownDifferences.get(peer), {
      reader: this.#reader,
      puller: this.#puller,
      request: async (request) => {
        const response = isAbandoned ? undefined : await this.#sendWithRetries(peer, request);
        isAbandoned ||= response === undefined;
        return response?.kind === "ok" ? response.value : undefined;
      },
      repair: (differences) => {
        // The disk is nearly full, so `#repair` pulls nothing and reports a failure. Further listing is pointless.
        isAbandoned ||= store.space.readOnly;
        // A write that is more recent may merely be in flight to this node.
        const isMissed = ({ entry, isNewer }: Difference): boolean =>
          isNewer && msOfTimestamp(entry.changedAt) < begunAtMs - SETTLE_MS;
        if (differences.some(isMissed)) this.#peersAhead.add(peer);
        return this.#repair(peer, differences);
      },
      throttled: (step) => this.#throttled(step),
      onListed: (keys) => {
        // Listing counts towards the rate limit only in a routine round, when no write is known to be missing.
        if (this.#urgency === "routine" && this.#peersAhead.size === 0)
          this.#unpacedCost += keys / ROUTINE_LIST_PACE;
      },
      onProgress: (partitions) => void (this.#progress.done += partitions),
    });
    const isComplete = await descent.run(self);
    this.#knownDifferences.set(peer, descent.known);
    return isComplete && !isGaining && !this.isStopped ? "verified" : "incomplete";
  }

  /** @returns whether all differences were repaired */
  async #repair(peer: NodeId, differences: readonly Difference[]): Promise<boolean> {
    this.#modules.telemetry.metrics.antiEntropyKeys.with("different").add(differences.length);
    this.#unpacedCost += differences.length / REPAIR_PACE;
    const failed = await this.#puller.pull(peer, differences);
    if (failed > 0)
      this.noteFailure(
        new JobFailure(`could not pull ${failed} of the keys that differ on ${peer}`),
      );
    // A difference that is not `isNewer` is pulled only because the metadata cannot tell which side is behind. `failed`
    // includes those, so this is a lower bound for the missed writes that were repaired.
    const repaired = Math.max(0, differences.filter(({ isNewer }) => isNewer).length - failed);
    this.#repairedKeysTotal += repaired;
    this.#progress.repairedKeys += repaired;
    this.#catchUpKeys += repaired;
    return failed === 0;
  }

  /** Runs a step, and then pauses for the `#unpacedCost` that has accumulated and for busy clients. */
  async #throttled<T>(step: () => Promise<T>): Promise<T> {
    const begun = this.clock.now();
    const result = await step();
    const cost = this.#unpacedCost;
    this.#unpacedCost = 0;
    await this.#pacer.pace(cost, this.clock.now() - begun);
    return result;
  }

  /** @returns undefined if further requests to the peer are pointless */
  async #sendWithRetries<R extends TreeRequest>(
    peer: NodeId,
    request: R,
  ): Promise<ReplicaResponse<TreeResponseTo<R>> | undefined> {
    const { clock } = this.#modules;
    const until = clock.now() + OVERLOADED_MS_MAX;
    while (!this.isStopped && clock.now() < until) {
      const response = await this.#send(peer, request);
      // A peer that is resyncing or catching up will be ready later, so its refusal is routine.
      if (response.kind !== "ok" && !["resynchronising", "overloaded"].includes(response.reason))
        this.noteFailure(new JobFailure(`${peer} ${reasonText(response.reason)}`));
      if (response.kind === "ok" || PARTITION_FAILURES.has(response.reason)) return response;
      if (response.reason !== "overloaded") break;
      this.#catchUpKeys = 0;
      await this.pause(SETTLE_MS);
    }
    return undefined;
  }

  #send<R extends TreeRequest>(peer: NodeId, tree: R): Promise<ReplicaResponse<TreeResponseTo<R>>> {
    const { clock, clusterConfig, transport } = this.#modules;
    const deadline = clock.now() + REQUEST_MS_MAX;
    // A `probe` does not end the idle mode, in which an unused cluster sends fewer heartbeats. Equal replicas need only
    // the first request, so their routine rounds leave the cluster idle.
    const method = tree.kind === "partitions" ? "probe" : "send";
    const response = requestPeer(
      { peer, request: { kind: "tree", tree }, deadline },
      {
        clock,
        clusterConfig,
        transport: { send: (to, request) => transport[method](to, request) },
      },
    );
    // The response is decoded as the kind of its request.
    return response as Promise<ReplicaResponse<TreeResponseTo<R>>>;
  }
}
