import type { NodeId } from "../../../core/ids.ts";
import { isInMinority, type Reachability } from "../../../core/membership/minority.ts";
import { isRemovalOf } from "../../../core/membership/peer-rejection.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { MemberState } from "../../../ports/node-view.ts";
import type { MonitoredModules } from "./liveness-monitor.ts";
import type { Config } from "../../../core/config/config.ts";

/** How long the node must be in a minority before it reports that. Longer than a reconnect or a brief stall. */
const MINORITY_MS_MIN = 2_000;

/**
 * Detects that this node is partitioned from members that may still be serving ({@link isInMinority}). The node then
 * reports not ready, so that clients are routed elsewhere. It does not reject requests for this reason.
 *
 * It also detects that the other members have removed this node from the cluster (`isRemoved`).
 */
export class IsolationGuard {
  readonly #modules: MonitoredModules;
  /** False on a coordinator-only node. */
  readonly #isMember: boolean;
  readonly #hasUsersFile: boolean;
  #inMinoritySince: Instant | undefined;
  #problem: string | undefined;
  #isRemoved = false;

  constructor(
    { role, users }: Pick<Config, "role"> & Partial<Pick<Config, "users">>,
    modules: MonitoredModules,
  ) {
    this.#isMember = role === "member";
    this.#hasUsersFile = users !== undefined;
    this.#modules = modules;
  }

  /** Describes for operators which members are unreachable; undefined if this node is not isolated. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /**
   * An early sign of isolation, which a brief stall of the network also causes. It is only a hint for clients that can
   * compare several nodes.
   */
  get arePeersSilent(): boolean {
    const { clusterConfig, monitor, self } = this.#modules;
    const { buckets, layout } = clusterConfig();
    const reachabilities = layout
      .others(self)
      .map((peer) =>
        monitor.liveness(peer) === "met" ? "lost" : reachabilityOf(monitor.stateOf(peer)),
      );
    return isInMinority(reachabilities, buckets.values(), { isMember: this.#isMember });
  }

  /** At least half of the other members report that this node was removed. It may have missed that change. */
  get isRemoved(): boolean {
    return this.#isRemoved;
  }

  /** @param pausedMs how long this process was stalled. That time does not count, because responses may still be unread. */
  evaluate(pausedMs: number): void {
    const { clock, clusterConfig, monitor, self, telemetry } = this.#modules;
    const isMember = this.#isMember;
    const { access, buckets, layout } = clusterConfig();
    const states = layout.others(self).map((peer) => [peer, monitor.stateOf(peer)] as const);
    const reportingRemoval = states.filter(
      ([, state]) => state.kind === "unreachable" && isRemovalOf(self, state.reason),
    );
    this.#isRemoved = reportingRemoval.length > 0 && 2 * reportingRemoval.length >= states.length;
    const reachabilities = states.map(([, state]) => reachabilityOf(state));
    const now = clock.now();
    if (
      !isInMinority(reachabilities, buckets.values(), {
        isMember,
        hasUsers: access !== undefined && !this.#hasUsersFile,
      })
    )
      this.#inMinoritySince = undefined;
    else if (this.#inMinoritySince === undefined) this.#inMinoritySince = now;
    else this.#inMinoritySince += pausedMs;
    const wasIsolated = this.#problem !== undefined;
    const isIsolated =
      this.#inMinoritySince !== undefined && now - this.#inMinoritySince >= MINORITY_MS_MIN;
    this.#problem = isIsolated ? describe(states, isMember) : undefined;
    if (isIsolated === wasIsolated) return;
    const log = telemetry.log;
    if (isIsolated)
      log.warn(
        { detail: this.#problem },
        "this node is partitioned from most members and reports not ready",
      );
    else log.info({}, "this node can reach enough members again");
  }
}

/** `ended`: nothing listens at its address, so it serves no clients. `lost`: other nodes may still reach it. */
function reachabilityOf(state: MemberState): Reachability {
  if (state.kind !== "unreachable") return "reached";
  return state.hasEnded === true ? "ended" : "lost";
}

function describe(states: readonly (readonly [NodeId, MemberState])[], isMember: boolean): string {
  const byReason = new Map<string, NodeId[]>();
  for (const [peer, state] of states) {
    if (state.kind === "unreachable") byReason.getOrInsert(state.reason, []).push(peer);
  }
  const count = states.length + (isMember ? 1 : 0);
  const reached = count - [...byReason.values()].flat().length;
  const others = [...byReason].map(([reason, peers]) => `${peers.join(", ")} (${reason})`);
  const own = isMember ? ", including itself" : "";
  return `it reaches ${reached} of ${count} members${own}; unreachable: ${others.join(", ")}`;
}
