import type { NodeId } from "../../../core/ids.ts";
import { isVoter } from "../../../core/layout/voters.ts";
import type { Heartbeat, HeartbeatResponse } from "../../../core/messages/heartbeat.ts";
import { excludesPredecessors } from "../../../core/resync/directory-history.ts";
import { hasCopiedEnough, sourcesOf } from "../../../core/resync/sources.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import type { ResyncView } from "../../../ports/node-view.ts";
import { RESTART_MS_MAX } from "./copier.ts";
import type { ResyncState, ResyncStateModules } from "./resync-state.ts";

export interface ProbationModules extends ResyncStateModules {
  readonly clock: Clock;
  readonly holdsConfigLease: () => boolean;
  /** The peer's last heartbeat response; undefined while it does not respond. */
  readonly responseOf: (peer: NodeId) => HeartbeatResponse | undefined;
}

/**
 * Keeps a data directory that lacks every partition from displacing its predecessor, whose disk may only be unmounted.
 * On probation it acknowledges no write, copies nothing and requests no vote, so the node is as good as down.
 *
 * 1. `waiting`: it reports the commit position 0, so peers still trust the predecessor. This lasts until a majority of
 *    the voters is there, and enough sources for the whole resync. Otherwise n1 and n2 could both start without their
 *    disks and invalidate them. On their return, each would wait to resync from the other.
 * 2. `announced`: it reports its real position, until those sources have stored that the predecessor is superseded.
 *    Otherwise it could acknowledge a write with n2 and stop before the next heartbeat. The predecessor would return as
 *    in sync, and a read of it and n3 would miss the write.
 *
 * An operator who accepts data loss ends the probation.
 */
export class Probation {
  readonly #self: NodeId;
  readonly #state: ResyncState;
  readonly #modules: ProbationModules;
  readonly #openedAt: Instant;
  /** The peers that would contradict a predecessor. */
  readonly #witnesses = new Set<NodeId>();
  readonly #heardAt = new Map<NodeId, Instant>();
  #stage: "waiting" | "announced" | "over" = "waiting";

  constructor(self: NodeId, state: ResyncState, modules: ProbationModules) {
    this.#self = self;
    this.#state = state;
    this.#modules = modules;
    this.#openedAt = modules.clock.now();
  }

  get isActive(): boolean {
    const { acceptedLoss, missing } = this.#state;
    if (missing.size === 0 || this.#stage === "over" || acceptedLoss !== undefined) return false;
    return missing.size === this.#modules.clusterConfig().layout.partitionCount;
  }

  get isWaiting(): boolean {
    return this.isActive && this.#stage === "waiting";
  }

  /** The peers without which the probation cannot end. */
  get awaited(): ResyncView["awaited"] {
    if (!this.isActive || this.#state.cause !== "lost") return [];
    const { clusterConfig, holdsConfigLease, responseOf } = this.#modules;
    const sources = [...new Set(this.#lackingSources())].map((node) => {
      const why = responseOf(node)?.resynchronising === true ? "resynchronising" : "unreachable";
      return { node, what: `a copy of its partitions: ${why}` };
    });
    if (sources.length > 0 || holdsConfigLease()) return sources;
    const config = clusterConfig();
    return [...(config.voters?.keys() ?? [])].flatMap((node) => {
      const { directory, claims = false } = responseOf(node) ?? {};
      const hasVote = isVoter(config, node, { directory: directory?.directoryId, claims });
      const what = `its vote: ${directory === undefined ? "unreachable" : "lost"}`;
      return node === this.#self || hasVote ? [] : [{ node, what }];
    });
  }

  onHeartbeatRequest({ from, remembered }: Heartbeat): void {
    this.#heardAt.set(from, this.#modules.clock.now());
    if (!this.isActive) return;
    if (excludesPredecessors(remembered, this.#modules.directory.voter.directory))
      this.#witnesses.add(from);
    this.review();
  }

  review(): void {
    const { holdsConfigLease, isBehind } = this.#modules;
    while (this.isActive && !isBehind() && holdsConfigLease()) {
      if (this.#lackingSources().next().done !== true) return;
      this.#stage = this.#stage === "waiting" ? "announced" : "over";
    }
  }

  /** The sources that are not ready, of the partitions that cannot do without them. */
  *#lackingSources(): Generator<NodeId> {
    const clusterConfig = this.#modules.clusterConfig();
    const node = this.#self;
    const peers = clusterConfig.layout.others(node);
    const ready = new Set(peers.filter((peer) => this.#isReady(peer)));
    if (ready.size === peers.length) return;
    for (const partition of this.#state.missing) {
      const copy = { clusterConfig, partition, node, isInbound: false };
      if (!hasCopiedEnough(ready, copy)) yield* sourcesOf(copy).filter((peer) => !ready.has(peer));
    }
  }

  #isReady(peer: NodeId): boolean {
    const { clusterConfig, responseOf } = this.#modules;
    const response = responseOf(peer);
    // A peer that stays down must not hold up the partitions that have other sources.
    if (response === undefined) return this.#staysDown(peer);
    if (this.#stage === "announced") return this.#witnesses.has(peer);
    // A starting peer withholds its version while it may yet learn that it has lost data.
    if (!response.resynchronising) return response.configVersion > 0;
    // Nor may it do so through another replacement, which is past its probation and cannot finish without it.
    const others = clusterConfig().layout.others(this.#self);
    return response.directory.position > 0 && others.some((other) => this.#staysDown(other));
  }

  #staysDown(peer: NodeId): boolean {
    const { clock, responseOf } = this.#modules;
    const silentMs = clock.now() - (this.#heardAt.get(peer) ?? this.#openedAt);
    return responseOf(peer) === undefined && silentMs >= RESTART_MS_MAX;
  }
}
