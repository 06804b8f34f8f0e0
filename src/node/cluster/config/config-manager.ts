import { KvError, type Outcome } from "../../../core/errors.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { isAtBaseline, keepsFinalisation } from "../../../core/layout/finalisation.ts";
import { baselineWaitText } from "../../../core/membership/baseline-wait.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { ConfigLease } from "../membership/config-lease.ts";
import type { Membership } from "../membership/membership.ts";
import type { CurrentConfig } from "../../replica/store/current-config.ts";
import type { Store } from "../../replica/store/store.ts";
import { clusterConfigWrite } from "../../replica/store/stored-config.ts";
import type { ConfigClient } from "./config-client.ts";

/** How long an operation waits for a newer configuration that a peer has announced. */
const CATCH_UP_MS_MAX = 2_000;
/** The limit for fetching one doubles after each timeout, up to this: with many users, it has several megabytes. */
const FETCH_MS_MAX = 64_000;
/** How long a configuration change waits for the baseline. A new cluster reaches it sooner, if all members are up. */
const BASELINE_MS_MAX = 5_000;
const RETRY_AFTER_MS = 1_000;
const PEER_LIST_OUTDATED =
  "this node's --peers lists none of the current members; restart it with a new --data directory and the current members in --peers";

interface ConfigManagerModules extends BaseModules {
  readonly self: NodeId;
  readonly includesSelf: (clusterConfig: ClusterConfig) => boolean;
  readonly client: Pick<ConfigClient, "send">;
  readonly current: CurrentConfig;
  readonly membership: Pick<
    Membership,
    "onConfig" | "nodeInfoOf" | "isRemoved" | "view" | "responseOf"
  > & {
    readonly configLease: Pick<ConfigLease, "lostVoters">;
  };
  readonly store: Pick<Store, "hadConfig" | "putClusterConfig">;
}

/**
 * Holds the cluster configuration that this node uses. A newer one takes effect only after it is on this node's disk.
 *
 * The node coordinates no requests while its configuration may be out of date (`isBehind`). There are five causes:
 *
 * - A peer's heartbeat has announced a newer version, which this node has not fetched and stored yet (`#knowsOfNewer`).
 * - It started with no configuration on its disk, or only one salvaged from a corrupt database, so it may have lost
 *   changes that it acknowledged. It waits until its peers have told it which version is the newest (`#awaitedPeers`).
 * - Its `--peers` list seems to name only former members (`#isPeerListOutdated`, see `onLaterEpoch`).
 * - It has left the cluster (`isMember`).
 * - Its data directory was replaced, and the members do not reach it (`isDisplaced`).
 *
 * Nor does it coordinate any until the configuration is finalised at the baseline, because no request checks whether
 * the features up to that release may be used.
 *
 * The configuration's version counts all changes. Its layout has a separate counter, the epoch.
 */
export class ConfigManager {
  /**
   * Purges the records of removed buckets whose names `next` reuses, before `next` is stored. If it fails, the current
   * configuration stays. It is set later, because the purger is created after this object.
   */
  prepare: ((next: ClusterConfig) => Promise<void>) | undefined;
  /**
   * Detects an old machine whose address now leads to its replacement. While that is down, the old one can dial the
   * members, but they never reach it to report its loss. It must not count its own replica in a quorum, or claim the vote.
   * It is set later, like `prepare`.
   */
  isDisplaced: (() => boolean) | undefined;
  readonly #modules: ConfigManagerModules;
  /** Peers that have not yet reported whether they know the newest configuration. Empty once this node knows it. */
  readonly #awaitedPeers: Set<NodeId>;
  /** A node that is not in this node's peer list has a later layout, so the list is out of date. */
  #isPeerListOutdated = false;
  /** A known member has reported the current version, so the peer list works, and `onLaterEpoch` is ignored. */
  #hasPeerWithSameVersion = false;
  /** The version that each peer reported last. */
  readonly #peerVersions = new Map<NodeId, number>();
  #highestPeerVersion = 0;
  /** The stored configuration includes this node. `isMember` also covers a removal that only peers have reported. */
  #isListed = true;
  #isFetching = false;
  #fetchMs = CATCH_UP_MS_MAX;
  /** The end of the queue of writes, which run one at a time. It never rejects. */
  #lastWrite: Promise<void> = Promise.resolve();
  /** Each ends one pending wait, if its condition holds now. */
  readonly #waiters = new Set<() => void>();
  /** The directory ids of peers that returned the configuration of another cluster. */
  readonly #otherClusterDirectories = new Map<NodeId, string>();
  readonly #watchers: (() => void)[] = [];

  constructor(modules: ConfigManagerModules) {
    this.#modules = modules;
    const { current, self, store } = modules;
    this.#awaitedPeers = new Set(store.hadConfig ? [] : current.get().layout.others(self));
  }

  /** Calls `onChange` when a newer configuration becomes current, or the current one is confirmed to be the newest. */
  watch(onChange: () => void): void {
    this.#watchers.push(onChange);
  }

  get current(): ClusterConfig {
    return this.#modules.current.get();
  }

  /** False while `current` is only a guess, because peers are still awaited or the peer list is outdated. */
  get hasClusterConfig(): boolean {
    return this.#awaitedPeers.size === 0 && !this.#isPeerListOutdated;
  }

  /** The version to report in heartbeats; 0 while this node does not know whether it has the newest. */
  get announcedVersion(): number {
    return this.hasClusterConfig ? this.current.version : 0;
  }

  /** Whether this node's configuration may be out of date, so that it must not coordinate requests. */
  get isBehind(): boolean {
    return (
      !this.hasClusterConfig ||
      this.#knowsOfNewer ||
      !this.isMember ||
      this.isDisplaced?.() === true
    );
  }

  /** What the finalisation at the baseline waits for; undefined if it is done, or this node cannot know that yet. */
  get baselineWait(): string | undefined {
    if (isAtBaseline(this.current) || !this.hasClusterConfig) return undefined;
    const { membership, self } = this.#modules;
    const peers = this.current.layout.others(self).map((id) => {
      const { release, state } = membership.view(id);
      return { id, release, reason: state.kind === "unreachable" ? state.reason : undefined };
    });
    const full = peers.flatMap(({ id }) =>
      membership.responseOf(id)?.readOnly === true ? [id] : [],
    );
    return baselineWaitText(this.current, { peers, lost: membership.configLease.lostVoters, full });
  }

  get #mayServe(): boolean {
    return !this.isBehind && isAtBaseline(this.current);
  }

  /** Behind only because a peer has announced a newer version. If that lasts, `ChangeRecovery` completes the change. */
  get isMissingNewest(): boolean {
    return this.hasClusterConfig && this.#knowsOfNewer && this.isMember;
  }

  get #knowsOfNewer(): boolean {
    return this.#highestPeerVersion > this.current.version;
  }

  /** False once this node has left the cluster. It learns of no later changes. */
  get isMember(): boolean {
    return this.#isListed && !this.#modules.membership.isRemoved;
  }

  /**
   * Called when a node that this one does not know has a later layout, or remembers it as a member.
   * This node may have lost its disk, and been
   * restarted with a `--peers` list of former members. Its reads could miss writes to the current members, so it serves
   * no requests until a known member reports the same version as its own.
   */
  onLaterEpoch(): void {
    if (this.#isPeerListOutdated || this.#hasPeerWithSameVersion || !this.isMember) return;
    this.#isPeerListOutdated = true;
    this.#modules.telemetry.log.error({}, PEER_LIST_OUTDATED);
  }

  /** @throws KvError `starting-or-draining` if this node knows no current member. It must not proceed alone. */
  checkPeerList(): void {
    if (this.#isPeerListOutdated) {
      throw new KvError("starting-or-draining", PEER_LIST_OUTDATED, { reason: "peers-outdated" });
    }
  }

  onHeartbeatResponse(peer: NodeId, version: number): void {
    this.#peerVersions.set(peer, version);
    // The maximum can decrease. If only n2 had version 8 and n2 loses its disk, nobody can supply that version any
    // more. The change was never acknowledged, so this node may stop waiting for it.
    this.#highestPeerVersion = Math.max(...this.#peerVersions.values());
    this.#notifyWaiters();
    if (version === this.current.version) this.#onPeerHasSameVersion();
    if (version > this.current.version) void this.#catchUp(peer);
    else if (this.#awaitedPeers.size > 0) this.#onPeerHasNothingNewer(peer, version);
  }

  #onPeerHasSameVersion(): void {
    this.#hasPeerWithSameVersion = true;
    if (!this.#isPeerListOutdated) return;
    this.#isPeerListOutdated = false;
    this.#notifyWaiters();
  }

  /**
   * A version above 0 is not a guess (`announcedVersion`), so one such peer ends the wait. It may be behind, but
   * coordinating also needs a majority's configuration lease. If all peers report 0, none has a configuration to offer.
   */
  #onPeerHasNothingNewer(peer: NodeId, version: number): void {
    if (version > 0) this.#awaitedPeers.clear();
    else this.#awaitedPeers.delete(peer);
    if (this.#awaitedPeers.size === 0) this.#onAwaitedPeersReported();
  }

  /** No awaited peer has a newer configuration. Store the current one, so that the next start need not wait. */
  #onAwaitedPeersReported(): void {
    this.#lastWrite = this.#lastWrite
      .then(() =>
        this.#modules.store.putClusterConfig(clusterConfigWrite(this.current), this.current),
      )
      .catch((error: unknown) => this.#logStoreFailure(error));
    for (const onChange of this.#watchers) onChange();
    this.#notifyWaiters();
  }

  /**
   * Returns the configuration once all pending writes are on disk, so that the caller can derive the next one from it.
   */
  async stored(): Promise<ClusterConfig> {
    await this.#lastWrite;
    return this.current;
  }

  /** Resolves when this configuration, or a newer one, is on disk and current. */
  adopt(clusterConfig: ClusterConfig): Promise<void> {
    const stored = this.#lastWrite.then(() => this.#store(clusterConfig));
    this.#lastWrite = stored.catch(() => {});
    return stored;
  }

  /**
   * Waits until this node has the newest configuration, and that is at the baseline.
   * @returns undefined when there is nothing to wait for.
   * @throws KvError `starting-or-draining` with this outcome if it does not arrive within 2 s, or by `until`
   */
  caughtUp(outcome: Outcome, until: Instant): Promise<void> | undefined {
    if (this.#mayServe) return undefined;
    if (!this.isMember) {
      const detail = "this node has left the cluster; try another node";
      return Promise.reject(
        new KvError("starting-or-draining", detail, { reason: "left-cluster", outcome }),
      );
    }
    const waitMs = Math.min(CATCH_UP_MS_MAX, until - this.#modules.clock.now());
    return this.#waitFor(() => this.#mayServe, { outcome, waitMs });
  }

  /**
   * @returns undefined if the configuration is at the baseline
   * @throws KvError `starting-or-draining` if it does not get there within 5 s, or by `until`
   */
  atBaseline(until: Instant): Promise<void> | undefined {
    const isMet = (): boolean => isAtBaseline(this.current);
    if (isMet()) return undefined;
    const waitMs = Math.min(BASELINE_MS_MAX, until - this.#modules.clock.now());
    return this.#waitFor(isMet, { outcome: "not-applied", waitMs });
  }

  #waitFor(
    isMet: () => boolean,
    { outcome, waitMs }: { readonly outcome: Outcome; readonly waitMs: number },
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const check = (): void => {
        if (!isMet()) return;
        this.#waiters.delete(check);
        timer.cancel();
        resolve();
      };
      this.#waiters.add(check);
      const timer = this.#modules.clock.after(waitMs, () => {
        this.#waiters.delete(check);
        reject(this.#stillBehindError(outcome));
      });
    });
  }

  #stillBehindError(outcome: Outcome): KvError {
    const data = { outcome, retryAfterMs: RETRY_AFTER_MS };
    if (this.#isPeerListOutdated)
      return new KvError("starting-or-draining", PEER_LIST_OUTDATED, {
        reason: "peers-outdated",
        ...data,
      });
    if (this.isDisplaced?.() === true) {
      const detail =
        "this node was replaced, and the members do not reach it; stop it, and try another node";
      return new KvError("starting-or-draining", detail, { reason: "left-cluster", ...data });
    }
    const { baselineWait } = this;
    if (baselineWait !== undefined)
      return new KvError("starting-or-draining", baselineWait, { reason: "starting", ...data });
    const from =
      this.#awaitedPeers.size > 0 ? [...this.#awaitedPeers].join(", ") : "another member";
    const detail = `this node has not received the current cluster configuration from ${from} yet; retry, or try another node`;
    return new KvError("starting-or-draining", detail, { reason: "config-stale", ...data });
  }

  async #store(clusterConfig: ClusterConfig): Promise<void> {
    if (clusterConfig.version <= this.current.version) return;
    // A successor must keep this cluster's identity, and must not undo the finalisation of an upgrade.
    if (!keepsFinalisation(clusterConfig, this.current)) {
      throw new KvError(
        "change-unknown",
        "this member belongs to a different cluster, which is already finalised",
      );
    }
    // `prepare` finds the reused bucket names in `removals`, the record of removed buckets.
    if (clusterConfig.removals !== undefined) await this.prepare?.(clusterConfig);
    await this.#modules.store.putClusterConfig(clusterConfigWrite(clusterConfig), clusterConfig);
    this.#modules.current.set(clusterConfig);
    this.#isListed = this.#modules.includesSelf(clusterConfig);
    this.#awaitedPeers.clear();
    this.#hasPeerWithSameVersion = false;
    const { version, layout } = clusterConfig;
    const fields = {
      configVersion: version,
      epoch: layout.epoch.number,
      stage: layout.transfer?.stage,
      final: clusterConfig.finalisation?.release,
    };
    this.#modules.telemetry.log.info(fields, "the cluster configuration has changed");
    for (const onChange of this.#watchers) onChange();
    this.#notifyWaiters();
  }

  /** Fetches one configuration at a time. If an even newer one exists by then, the next heartbeat announces it. */
  async #catchUp(peer: NodeId): Promise<void> {
    if (this.#isFetching) return;
    this.#isFetching = true;
    try {
      const { client, clock } = this.#modules;
      const response = await client.send(peer, { ask: "get" }, clock.now() + this.#fetchMs);
      const isLate = response.kind !== "ok" && response.reason === "deadline";
      this.#fetchMs = isLate ? Math.min(2 * this.#fetchMs, FETCH_MS_MAX) : CATCH_UP_MS_MAX;
      if (response.kind !== "ok") return;
      const fetched = response.value;
      if (fetched.version > this.current.version && !keepsFinalisation(fetched, this.current)) {
        this.#ignorePeerOfOtherCluster(peer);
        return;
      }
      // Say n4 and n5 are joining, and n5's configuration does not list n4 yet. n4 must not conclude that it has left.
      const isNotListedYet = this.#awaitedPeers.size > 0 && !this.#modules.includesSelf(fetched);
      if (!isNotListedYet) await this.adopt(fetched);
    } catch (error) {
      this.#logStoreFailure(error);
    } finally {
      this.#isFetching = false;
    }
  }

  /** Ignores the peer's version. Otherwise this node would wait forever for a configuration that it rejects. */
  #ignorePeerOfOtherCluster(peer: NodeId): void {
    this.#peerVersions.delete(peer);
    this.#highestPeerVersion = Math.max(0, ...this.#peerVersions.values());
    const { membership } = this.#modules;
    const directoryId = membership.nodeInfoOf(peer)?.directoryId;
    if (directoryId !== undefined) this.#otherClusterDirectories.set(peer, directoryId);
    // The configuration is unchanged, but this checks the connections again, and closes the one to this peer.
    membership.onConfig();
    this.#notifyWaiters();
  }

  /**
   * The id of the peer's data directory if that belongs to another cluster. With a new directory, the peer may rejoin.
   */
  otherClusterDirectoryOf(peer: NodeId): string | undefined {
    return this.#otherClusterDirectories.get(peer);
  }

  #logStoreFailure(error: unknown): void {
    this.#modules.telemetry.log.warn({ err: error }, "could not store the cluster configuration");
  }

  #notifyWaiters(): void {
    for (const check of this.#waiters) check();
  }
}
