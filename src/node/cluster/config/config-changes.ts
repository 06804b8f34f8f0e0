import { OperationContext } from "../../../coordinator/engine/operation-context.ts";
import { awaitsLowerW } from "../../../core/buckets/quorum-transition.ts";
import { KvError } from "../../../core/errors.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { ConfigChange } from "../../../core/layout/config-change.ts";
import { isAtBaseline, isFinal, type FinaliseChange } from "../../../core/layout/finalisation.ts";
import {
  finalisationBlocker,
  type MemberReleaseInfo,
} from "../../../core/layout/member-releases.ts";
import { remainsMember } from "../../../core/layout/voters.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import type { ConfigManager } from "./config-manager.ts";
import type { FirstVoters } from "./first-voters.ts";
import type { MajorityChanges } from "./majority-changes.ts";

const QUEUED_CHANGES_MAX = 16;
/** The time limit for one change, which may have to wait for the leases of unreachable members to expire. */
export const CHANGE_MS_MAX = 20_000;

interface ConfigChangesModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly configManager: Pick<ConfigManager, "atBaseline" | "checkPeerList" | "current">;
  readonly firstVoters: Pick<FirstVoters, "finalise">;
  readonly majority: Pick<MajorityChanges, "change">;
  /** Whether the member is up and can therefore drive a change. */
  readonly isResponding: (member: NodeId) => boolean;
  /** The release that each member runs, including this one. */
  readonly releases: () => readonly MemberReleaseInfo[];
}

/**
 * The entry point for changes of the cluster configuration (buckets and members). It runs them one at a time, and
 * {@link MajorityChanges} decides each by Paxos.
 *
 * Invariant: a configuration below the baseline changes only by its finalisation, which migrates it
 * (`finaliseAtBaseline`). All other changes wait for that, so they can rely on voters and on every feature.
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
   * May be called on any member.
   * @returns the cluster configuration after the change.
   * @throws KvError what `changedConfig` throws; `members-missing`; `change-unknown`; `overloaded`;
   * `starting-or-draining`; `upgrade-incomplete`
   */
  async change(change: ConfigChange, timeoutMs: number = CHANGE_MS_MAX): Promise<ClusterConfig> {
    const { clock, configManager } = this.#modules;
    const deadline = clock.now() + Math.min(timeoutMs, CHANGE_MS_MAX);
    // Outside the timeout below, whose outcome is unknown: this wait fails with nothing changed.
    const baselineWait = configManager.atBaseline(deadline);
    if (baselineWait !== undefined) await baselineWait;
    return this.#withTimeout(this.enqueue(change, deadline), deadline - clock.now());
  }

  /** Applies the caller's timeout. A hanging disk blocks the change itself, but must not block the caller. */
  async #withTimeout(change: Promise<ClusterConfig>, timeoutMs: number): Promise<ClusterConfig> {
    const changed = await new OperationContext(this.#modules.clock, timeoutMs).race(
      change,
      "change",
    );
    if (changed !== "deadline") return changed;
    throw new KvError(
      "change-unknown",
      "the configuration change timed out; it may still take effect",
    );
  }

  /**
   * Whether this member proposes the changes that no operator requests, such as the next stage of a rebalance. The
   * next member takes over while the first is down, and it is harmless if two propose at once. A cluster without voters
   * has one proposer, and needs every member anyway.
   */
  get drivesAutomaticChanges(): boolean {
    const { configManager, isResponding, self } = this.#modules;
    const { current } = configManager;
    const { layout, voters } = current;
    const staying = layout.fullMembers.filter(({ id }) => remainsMember(layout, id));
    // Clients wait for the baseline, so a member that is leaving proposes it if all that stay are down.
    const candidates = isAtBaseline(current) ? staying : [...staying, ...layout.fullMembers];
    const canDrive = (id: NodeId): boolean =>
      voters === undefined || id === self || isResponding(id);
    return candidates.find(({ id }) => canDrive(id))?.id === self;
  }

  /** Queues the change behind earlier ones. */
  enqueue(change: ConfigChange, deadline: Instant): Promise<ClusterConfig> {
    const queue = (): Promise<ClusterConfig> => this.#inTurn(() => this.#apply(change, deadline));
    return this.#modules.configManager.atBaseline(deadline)?.then(queue) ?? queue();
  }

  /**
   * Brings a cluster to the baseline. Unlike a later finalisation, this needs only a majority of the voters, and works
   * during a rebalance: no member on an earlier release can connect anyway, and clients are waiting.
   */
  finaliseAtBaseline(change: FinaliseChange): Promise<ClusterConfig> {
    const { clock, configManager, firstVoters, majority } = this.#modules;
    const deadline = clock.now() + CHANGE_MS_MAX;
    return this.#inTurn(() =>
      configManager.current.voters === undefined
        ? firstVoters.finalise(change, deadline)
        : majority.change(change, deadline),
    );
  }

  #inTurn(apply: () => Promise<ClusterConfig>): Promise<ClusterConfig> {
    if (this.#queuedCount >= QUEUED_CHANGES_MAX) {
      const detail = `${this.#queuedCount} configuration changes are already queued; retry later`;
      return Promise.reject(new KvError("overloaded", detail));
    }
    this.#queuedCount += 1;
    const done = this.#lastQueued
      .then(() => {
        // Throws if this node knows none of the current members, because it must not proceed alone.
        this.#modules.configManager.checkPeerList();
        return apply();
      })
      .finally(() => {
        this.#queuedCount -= 1;
      });
    this.#lastQueued = done.catch(() => {});
    return done;
  }

  /** A lower W can take a second version. It follows at once, because the caller may need that W for its next write. */
  async #apply(change: ConfigChange, deadline: Instant): Promise<ClusterConfig> {
    const { majority } = this.#modules;
    if (change.kind === "finalise") this.#checkMemberReleases(change);
    await this.check?.(change);
    const changed = await majority.change(change, deadline);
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

  /** Rejects a finalisation unless all members are connected and run the release. */
  #checkMemberReleases({ release }: FinaliseChange): void {
    const { configManager, releases } = this.#modules;
    if (isFinal(configManager.current, release)) return;
    const blocker = finalisationBlocker(release, configManager.current, releases());
    if (blocker !== undefined) throw new KvError("upgrade-incomplete", blocker);
  }
}
