import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isInMinority } from "../../core/membership/minority.ts";
import { isRemovalOf } from "../../core/membership/peer-rejection.ts";
import type { Reachability } from "../../core/membership/minority.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { MemberState } from "../../ports/node-view.ts";
import type { Telemetry } from "../../ports/telemetry.ts";

/** How long the node must be outnumbered before it says so: longer than it takes to connect, or to look away. */
const OUTNUMBERED_MS = 2_000;

interface ReachGuardModules {
  readonly self: NodeId;
  /** False: it coordinates only. */
  readonly isMember: boolean;
  readonly clock: Clock;
  readonly telemetry: Telemetry;
  readonly document: () => ClusterConfig;
  readonly stateOf: (peer: NodeId) => MemberState;
}

/**
 * Finds out whether this node is cut off while others may serve: {@link isInMinority}. The node then says that it is not
 * ready, so that clients are sent elsewhere. It refuses nothing for it.
 */
export class IsolationGuard {
  readonly #modules: ReachGuardModules;
  #since: Instant | undefined;
  #problem: string | undefined;
  #isRemoved = false;

  constructor(modules: ReachGuardModules) {
    this.#modules = modules;
  }

  /** What this node hears of the others, as a sentence for operators; undefined: it is not cut off. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Most of the members that this node knows say that it was removed. It may have missed that change. */
  get isRemoved(): boolean {
    return this.#isRemoved;
  }

  /** @param heldUp this node itself stood still, so that answers may lie unread */
  judge({ heldUp }: { readonly heldUp: boolean }): void {
    const { clock, document, isMember, self, stateOf, telemetry } = this.#modules;
    const { buckets, layout } = document();
    const states = layout.others(self).map((peer) => [peer, stateOf(peer)] as const);
    const removing = states.filter(
      ([, state]) => state.kind === "unreachable" && isRemovalOf(self, state.reason),
    );
    this.#isRemoved = removing.length > 0 && 2 * removing.length >= states.length;
    const sights = states.map(([, state]) => sightOf(state));
    const now = clock.now();
    if (!isInMinority(sights, buckets.values(), { isMember })) this.#since = undefined;
    else if (this.#since === undefined || heldUp) this.#since = now;
    const before = this.#problem;
    const isIsolated = this.#since !== undefined && now - this.#since >= OUTNUMBERED_MS;
    this.#problem = isIsolated ? sentence(states, isMember) : undefined;
    if (isIsolated === (before !== undefined)) return;
    const log = telemetry.log;
    if (isIsolated)
      log.warn(
        { detail: this.#problem },
        "this node is partitioned from most members and reports not ready",
      );
    else log.info({}, "this node can reach enough members again");
  }
}

function sightOf(state: MemberState): Reachability {
  if (state.kind !== "unreachable") return "reached";
  return state.hasEnded === true ? "ended" : "lost";
}

function sentence(states: readonly (readonly [NodeId, MemberState])[], isMember: boolean): string {
  const byReason = new Map<string, readonly NodeId[]>();
  for (const [peer, state] of states) {
    if (state.kind !== "unreachable") continue;
    byReason.set(state.reason, [...(byReason.get(state.reason) ?? []), peer]);
  }
  const count = states.length + (isMember ? 1 : 0);
  const reached = count - [...byReason.values()].flat().length;
  const others = [...byReason].map(([reason, peers]) => `${peers.join(", ")} (${reason})`);
  const own = isMember ? ", including itself" : "";
  return `it reaches ${reached} of ${count} members${own}; unreachable: ${others.join(", ")}`;
}
