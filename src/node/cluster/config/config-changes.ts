import { Deadline } from "../../../coordinator/engine/deadline.ts";
import { reasonText, type ReplicaResponse } from "../../../core/response.ts";
import { hasCode, KvError } from "../../../core/errors.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import {
  changedConfig,
  higherRFirst,
  type ConfigChange,
} from "../../../core/layout/config-change.ts";
import { clusterConfigText } from "../../../core/layout/config-json.ts";
import { keepsFinalisation } from "../../../core/layout/finalisation.ts";
import { adoptRequest, type ConfigQuery } from "../../../core/messages/cluster-config.ts";
import {
  finalisationBlocker,
  type MemberReleaseInfo,
} from "../../../core/layout/member-releases.ts";
import { FEATURES } from "../../../core/releases/features.ts";
import { isEarlier } from "../../../core/releases/release.ts";
import { sleep, type Clock, type Instant } from "../../../ports/clock.ts";
import type { ConfigClient } from "./config-client.ts";
import type { ConfigManager } from "./config-manager.ts";
import type { MajorityChanges } from "./majority-changes.ts";
import { awaitsLowerW } from "../../../core/buckets/quorum-transition.ts";

const QUEUED_CHANGES_MAX = 16;
/** The time limit for one change, which may have to wait for the leases of unreachable members to expire. */
export const CHANGE_MS_MAX = 20_000;
/** How long a change waits for the response of a joining member. */
const JOINING_MS_MAX = 1_000;
/** A new cluster is finalised within this time, unless one of its members has not started yet. */
const NEW_CLUSTER_MS_MAX = 5_000;
const POLL_MS = 50;

/** `change-unknown`: the change may still take effect. With the other two, nothing was changed. */
type FailureCode = "members-missing" | "change-unknown" | "upgrade-incomplete";

interface ConfigChangesModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly configManager: Pick<ConfigManager, "adopt" | "checkPeerList" | "current">;
  readonly client: Pick<ConfigClient, "send">;
  /** Used once changes are decided by majority vote. */
  readonly majority: Pick<MajorityChanges, "change">;
  /** Whether the member is up and can therefore drive a change. */
  readonly isResponding: (member: NodeId) => boolean;
  /** The release that each member runs, including this one. */
  readonly releases: () => readonly MemberReleaseInfo[];
}

/**
 * The entry point for changes of the cluster configuration (buckets and members), which it runs one at a time. Normally
 * it only queues them for {@link MajorityChanges}, which decides each by Paxos.
 *
 * Paxos needs voters. A cluster gets those in the change that first finalises it. For that change, and in a cluster
 * that was last finalised before release 0.3.0, this class runs a simpler protocol that needs every member.
 *
 * One member, the configuration leader, orders all changes. It reads the configuration of every other member, applies
 * the change to the newest, and succeeds when all have stored the result. An acknowledged version is thus on every
 * member, so the next change sees it even if some have lost their disks, and never reuses its number. Only full members
 * must respond. One that is joining or has just left is notified, but need not respond.
 */
export class ConfigChanges {
  /** Rejects a change for a reason outside the configuration. `Mirroring` sets this, because it is created later. */
  check: ((change: ConfigChange) => Promise<void>) | undefined;
  readonly #modules: ConfigChangesModules;
  #lastQueued: Promise<unknown> = Promise.resolve();
  #queuedCount = 0;

  constructor(modules: ConfigChangesModules) {
    this.#modules = modules;
  }

  /**
   * May be called on any member. In a new cluster, it briefly retries a change that has come before the finalisation.
   * @returns the cluster configuration after the change.
   * @throws KvError what `changedConfig` throws; `members-missing`; `change-unknown`; `overloaded`;
   * `starting-or-draining`; `upgrade-incomplete`
   */
  async change(requested: ConfigChange, timeoutMs: number = CHANGE_MS_MAX): Promise<ClusterConfig> {
    const { clock } = this.#modules;
    const change =
      requested.kind === "finalise" && !this.#isNewCluster
        ? { ...requested, upgradedAtMs: Math.floor(clock.wallMs()) }
        : requested;
    const until = clock.now() + Math.min(timeoutMs, NEW_CLUSTER_MS_MAX);
    for (;;) {
      try {
        return await this.#attempt(change, timeoutMs);
      } catch (error) {
        const isWorthRetrying = this.#isNewCluster && clock.now() < until;
        if (!isWorthRetrying || !hasCode(error, "members-missing", "upgrade-incomplete"))
          throw error;
      }
      await sleep(clock, POLL_MS);
    }
  }

  /**
   * No earlier release has used this cluster, so it is finalised automatically as soon as all members are connected.
   */
  get #isNewCluster(): boolean {
    const { configManager, releases } = this.#modules;
    // `release` is undefined until the member has connected. `since` is 0 if no earlier release has used its data.
    const mayBeNew = ({ release, since }: MemberReleaseInfo): boolean =>
      release === undefined || since === 0;
    return configManager.current.finalisation === undefined && releases().every(mayBeNew);
  }

  async #attempt(change: ConfigChange, timeoutMs: number): Promise<ClusterConfig> {
    const { client, clock, configManager, self } = this.#modules;
    const proposer = configManager.current.voters === undefined ? this.#configLeader : self;
    // `#apply` checks a finalisation too, but a configuration leader that runs an earlier release does not know what
    // one is.
    this.#checkMemberReleases(change, "upgrade-incomplete");
    const limitMs = Math.min(timeoutMs, CHANGE_MS_MAX);
    const deadline = clock.now() + limitMs;
    if (proposer === self) return this.#withTimeout(this.enqueue(change, deadline), limitMs);
    const query = { ask: "change", change } as const;
    const response = await client.send(proposer, query, deadline);
    if (response.kind === "ok") {
      await this.#adopt(response.value, "change-unknown");
      return response.value;
    }
    const why = `${proposer}, which orders configuration changes, ${reasonText(response.reason)}`;
    throw new KvError(response.kind === "refused" ? "members-missing" : "change-unknown", why);
  }

  /** Applies the caller's timeout. A hanging disk blocks the change itself, but must not block the caller. */
  async #withTimeout(change: Promise<ClusterConfig>, timeoutMs: number): Promise<ClusterConfig> {
    const deadline = new Deadline(this.#modules.clock, timeoutMs);
    try {
      const changed = await deadline.race(change, "change");
      if (changed !== "deadline") return changed;
      throw new KvError(
        "change-unknown",
        "the configuration change timed out; it may still take effect",
      );
    } finally {
      deadline.cancel();
    }
  }

  /**
   * Whether this member proposes the changes that no operator requests, such as the next stage of a rebalance. Without
   * voters, that is the configuration leader. With voters, the next member takes over while the first is down, and it
   * is harmless if two propose at once.
   */
  get drivesAutomaticChanges(): boolean {
    const { configManager, isResponding, self } = this.#modules;
    const { layout, voters } = configManager.current;
    if (voters === undefined) return this.#configLeader === self;
    // The first responsive member that the current rebalance, if any, does not remove.
    const to = layout.transfer?.to ?? layout.fullMembers;
    const staying = layout.fullMembers.filter(({ id }) => to.some((member) => member.id === id));
    return staying.find(({ id }) => id === self || isResponding(id))?.id === self;
  }

  /** Queues the change behind earlier ones. Without majority voting, only the configuration leader may call this. */
  enqueue(change: ConfigChange, deadline: Instant): Promise<ClusterConfig> {
    if (this.#queuedCount >= QUEUED_CHANGES_MAX) {
      const detail = `${this.#queuedCount} configuration changes are already queued; retry later`;
      return Promise.reject(new KvError("overloaded", detail));
    }
    this.#queuedCount += 1;
    const done = this.#lastQueued
      .then(() => this.#apply(change, deadline))
      .finally(() => {
        this.#queuedCount -= 1;
      });
    this.#lastQueued = done.catch(() => {});
    return done;
  }

  async #apply(requested: ConfigChange, deadline: Instant): Promise<ClusterConfig> {
    const { configManager } = this.#modules;
    // Throws if this node knows none of the current members, because it must not proceed alone.
    configManager.checkPeerList();
    if (configManager.current.voters !== undefined)
      return this.#applyByMajority(requested, deadline);
    // The rest is the protocol for a cluster without voters: read from all members, then write to all.
    const change = this.#withVoters(requested);
    // The previous change may have made another member the configuration leader.
    if (!this.drivesAutomaticChanges) {
      const detail = `${this.#configLeader} now orders configuration changes, not ${this.#modules.self}; retry the change`;
      throw new KvError("members-missing", detail);
    }
    // With `toTake`, a member that has no disk space for the result refuses now, before any member has stored it.
    const responses = await this.#queryOthers({ ask: "get", toTake: true }, deadline);
    throwIfFailed(responses, "members-missing");
    const known = [configManager.current];
    for (const response of responses.values())
      if (response.kind === "ok") known.push(response.value);
    const newest = known.reduce((a, b) => (isNewer(b, a) ? b : a));
    // This node lost its disk or was down. A later layout may have other members and another configuration leader, and
    // voters need the other protocol, so the change starts again. Any other newer version can simply be built on.
    const hasLaterLayout = newest.layout.epoch.number > configManager.current.layout.epoch.number;
    if (hasLaterLayout || newest.voters !== undefined) {
      await this.#adopt(newest, "members-missing");
      return this.#apply(change, deadline);
    }
    this.#checkMemberReleases(change, "upgrade-incomplete");
    const next = nextConfig(change, newest, known);
    await this.#adopt(next, "change-unknown");
    // Checked again, because a member that was downgraded during that disk write would drop the finalisation.
    this.#checkMemberReleases(change, "change-unknown");
    // Sent to the members of `newest`, not those of `next`, so that a member that leaves is notified too.
    const adoptions = await this.#queryOthers(adoptRequest(next), deadline, newest);
    const text = clusterConfigText(next);
    const confirmed = new Map(
      [...adoptions].map(([member, response]) => [member, confirmationOf(text, response)]),
    );
    throwIfFailed(confirmed, "change-unknown");
    return next;
  }

  /** A lower W can take a second version. It follows at once, because the caller may need that W for its next write. */
  async #applyByMajority(change: ConfigChange, deadline: Instant): Promise<ClusterConfig> {
    const { majority } = this.#modules;
    await this.check?.(change);
    const first = higherRFirst(this.#modules.configManager.current, change);
    if (first !== undefined) await majority.change(first, deadline);
    const changed = await majority.change(change, deadline).catch((error: unknown) => {
      if (first === undefined || !(error instanceof KvError)) throw error;
      throw new KvError("change-unknown", `R was raised, but W may be unchanged: ${error.message}`);
    });
    const bucket = change.kind === "put" ? changed.buckets.get(change.name) : undefined;
    if (change.kind !== "put" || bucket === undefined || !awaitsLowerW(bucket)) return changed;
    try {
      await majority.change({ kind: "switch-quorums", name: change.name }, deadline);
    } catch (error) {
      // The requested change is made, and `QuorumRepair` repeats this step.
      if (!(error instanceof KvError)) throw error;
    }
    return changed;
  }

  /**
   * Finalising at a release that supports majority voting also sets the initial voters. Each is listed with the id of
   * its data directory, so that its vote stops counting if it loses that disk.
   */
  #withVoters(change: ConfigChange): ConfigChange {
    const usesVoters =
      change.kind === "finalise" && !isEarlier(change.release, FEATURES["majority-decides"].since);
    if (!usesVoters) return change;
    const directories = this.#modules
      .releases()
      .flatMap(({ id, directoryId }) => (directoryId === undefined ? [] : [[id, directoryId]]));
    return { ...change, voters: Object.fromEntries(directories) };
  }

  /** Rejects a finalisation unless all members are connected and run the release. */
  #checkMemberReleases(change: ConfigChange, code: FailureCode): void {
    if (change.kind !== "finalise") return;
    const { configManager, releases } = this.#modules;
    const blocker = finalisationBlocker(change.release, configManager.current, releases());
    if (blocker !== undefined) throw new KvError(code, blocker);
  }

  async #adopt(clusterConfig: ClusterConfig, code: FailureCode): Promise<void> {
    try {
      await this.#modules.configManager.adopt(clusterConfig);
    } catch (error) {
      throw new KvError(
        code,
        "this member could not store the cluster configuration; check its disk and its log",
        {},
        { cause: error },
      );
    }
  }

  /**
   * Sends the query to the other members of the given configuration.
   * @returns the responses of all full members, and the configurations that the others (joining, or just left) returned
   * in time
   */
  async #queryOthers(
    query: ConfigQuery,
    deadline: Instant,
    { layout }: ClusterConfig = this.#modules.configManager.current,
  ): Promise<ReadonlyMap<NodeId, ReplicaResponse<ClusterConfig>>> {
    const { client, clock, self } = this.#modules;
    const soon = Math.min(deadline, clock.now() + JOINING_MS_MAX);
    const pending = layout.others(self).map(async (member) => {
      const until = layout.isFullMember(member) ? deadline : soon;
      return [member, await client.send(member, query, until).catch(failedResponse)] as const;
    });
    const responses = await Promise.all(pending);
    return new Map(
      responses.filter(([member, { kind }]) => layout.isFullMember(member) || kind === "ok"),
    );
  }

  get #configLeader(): NodeId {
    return this.#modules.configManager.current.layout.configLeader;
  }
}

/** Applies the change to the newest of the members' configurations (`known`). */
function nextConfig(
  change: ConfigChange,
  newest: ClusterConfig,
  known: readonly ClusterConfig[],
): ClusterConfig {
  const changed = changedConfig(newest, change);
  if (changed !== newest) return changed;
  // The change is already made, as on a retry. But failed changes may have left members with different configurations
  // under this version. A new version must then replace them all.
  const isSplit = known.some((other) => other.version === newest.version && !isSame(other, newest));
  return isSplit ? { ...newest, version: newest.version + 1 } : newest;
}

/** A member that reports a failure to store the configuration is treated like one that did not respond. */
function failedResponse(error: unknown): ReplicaResponse<ClusterConfig> {
  if (error instanceof KvError) return { kind: "unknown", reason: "storage-error" };
  throw error;
}

/** A member that has a different configuration with this version has not stored this one. */
function confirmationOf(
  next: string,
  response: ReplicaResponse<ClusterConfig>,
): ReplicaResponse<ClusterConfig> {
  const isFailureOrMatch = response.kind !== "ok" || clusterConfigText(response.value) === next;
  return isFailureOrMatch ? response : { kind: "unknown", reason: "damaged-answer" };
}

/**
 * Among configurations with the same version, the one finalised at the latest release wins: its members may have stored
 * data that earlier releases cannot read.
 */
function isNewer(a: ClusterConfig, b: ClusterConfig): boolean {
  if (a.version !== b.version) return a.version > b.version;
  // True if replacing `a` with `b` would undo the finalisation of `a`.
  return !keepsFinalisation(b, a);
}

function isSame(a: ClusterConfig, b: ClusterConfig): boolean {
  return a === b || clusterConfigText(a) === clusterConfigText(b);
}

function throwIfFailed(
  responses: ReadonlyMap<NodeId, ReplicaResponse<ClusterConfig>>,
  code: FailureCode,
): void {
  const failed = [...responses].flatMap(([member, response]) =>
    response.kind === "ok" ? [] : [`${member} ${reasonText(response.reason)}`],
  );
  if (failed.length > 0) throw new KvError(code, failed.join(", "));
}
