import { KvError } from "../../core/errors.ts";
import type { Config } from "../../core/config/config.ts";
import type { NodeId } from "../../core/ids.ts";
import { clocksAgainst } from "../../core/membership/clock-skew.ts";
import type { ClockOffset } from "../../core/membership/peer-clock.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { KnownMember } from "./known-member.ts";

/** Short, because a corrected clock is trusted immediately. */
const RETRY_AFTER_MS = 1_000;
/** Wall clocks have a resolution of 1 ms, so a smaller difference does not indicate a jump. */
const MOVED_MS = 2;

interface ClockGuardOptions {
  readonly clockOffsetMaxMs: number;
  readonly role: Config["role"];
}

interface ClockGuardModules {
  readonly clock: Clock;
  readonly telemetry: Telemetry;
  /** All members except this node. */
  readonly members: ReadonlyMap<NodeId, KnownMember>;
  readonly isResponding: (peer: NodeId) => boolean;
}

/**
 * Stops a node with a skewed wall clock from coordinating, because its timestamps and expiry decisions would be wrong.
 * The node keeps working as a replica: replicas that rejected writes based on clocks would not converge. {@link
 * clocksAgainst} defines when a clock is skewed.
 */
export class ClockGuard {
  readonly #options: ClockGuardOptions;
  readonly #modules: ClockGuardModules;
  #problem: string | undefined;
  /** This node's wall clock minus its monotonic clock, at the last check. */
  #checkedOffsetMs = Number.NaN;

  constructor(options: ClockGuardOptions, modules: ClockGuardModules) {
    this.#options = options;
    this.#modules = modules;
  }

  /** A description of the clock skew for operators; undefined if the clock is safe. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Whether the clock is safe. Checks again if the clock has jumped since the last check. */
  isRight(): boolean {
    // A jump since the last heartbeat may have introduced skew, or corrected it.
    if (this.#hasMoved()) this.evaluate();
    return this.#problem === undefined;
  }

  /** @throws KvError `clock-unsafe`, before anything is sent. */
  check(): void {
    if (this.isRight() || this.#problem === undefined) return;
    throw new KvError("clock-unsafe", this.#problem, { retryAfterMs: RETRY_AFTER_MS });
  }

  evaluate(): void {
    const { isResponding, members, telemetry } = this.#modules;
    const hasMoved = this.#hasMoved();
    this.#checkedOffsetMs = this.#aheadMs();
    const offsets = this.#offsets();
    const { clockOffsetMaxMs, role } = this.#options;
    const against = clocksAgainst(offsets, {
      // The clock of a coordinator-only node does not count towards the majority.
      members: members.size + (role === "member" ? 1 : 0),
      clockOffsetMaxMs,
    });
    const before = this.#problem;
    // Without responding peers it is unknown whose clock is right, so the last result stands until this clock is set.
    const isKnown = against.some(isResponding) || (before !== undefined && !hasMoved);
    this.#problem =
      isKnown && against.length > 0 ? this.#describeSkew(against, offsets) : undefined;
    const isWrong = this.#problem !== undefined;
    if (isWrong === (before !== undefined)) return;
    telemetry.metrics.clockUnsafe.with().set(isWrong ? 1 : 0);
    if (isWrong)
      telemetry.log.error(
        { detail: this.#problem },
        "this node's clock is skewed; it refuses to coordinate requests",
      );
    else telemetry.log.info({}, "this node's clock is no longer skewed");
  }

  /** Whether this node's wall clock has jumped since the last check. */
  #hasMoved(): boolean {
    return !(Math.abs(this.#aheadMs() - this.#checkedOffsetMs) < MOVED_MS);
  }

  #aheadMs(): number {
    const { clock } = this.#modules;
    return clock.wallMs() - clock.now();
  }

  offset(peer: NodeId): ClockOffset | undefined {
    const { clock, members } = this.#modules;
    return members.get(peer)?.clock.offset({ wallMs: clock.wallMs(), now: clock.now() });
  }

  #offsets(): ReadonlyMap<NodeId, ClockOffset> {
    const offsets = new Map<NodeId, ClockOffset>();
    for (const peer of this.#modules.members.keys()) {
      const offset = this.offset(peer);
      if (offset !== undefined) offsets.set(peer, offset);
    }
    return offsets;
  }

  #describeSkew(against: readonly NodeId[], offsets: ReadonlyMap<NodeId, ClockOffset>): string {
    const each = against.map((peer) => {
      const ms = Math.round(offsets.get(peer)?.offsetMs ?? 0);
      return `${peer} is ${Math.abs(ms)} ms ${ms < 0 ? "behind" : "ahead"}`;
    });
    return `most members' clocks differ from this node's by more than ${this.#options.clockOffsetMaxMs} ms: ${each.join(", ")}`;
  }
}
