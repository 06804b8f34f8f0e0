import { KvError } from "../../../core/errors.ts";
import type { Config } from "../../../core/config/config.ts";
import type { NodeId } from "../../../core/ids.ts";
import { disagreeingClocks } from "../../../core/membership/clock-skew.ts";
import type { ClockOffset } from "../../../core/membership/peer-clock.ts";
import type { MonitoredModules } from "./liveness-monitor.ts";

/** Short, because a corrected clock is trusted immediately. */
const RETRY_AFTER_MS = 1_000;
/** Wall clocks have a resolution of 1 ms, so a smaller difference does not indicate a jump. */
const JUMP_MS_MIN = 2;

interface ClockGuardOptions {
  readonly clockOffsetMaxMs: number;
  readonly role: Config["role"];
}

/**
 * Stops a node with a skewed wall clock from coordinating, because its timestamps and expiry decisions would be wrong.
 * The node keeps working as a replica: replicas that rejected writes based on clocks would not converge.
 * A clock is skewed if most members' clocks differ from it by more than `clockOffsetMaxMs` ({@link disagreeingClocks}).
 */
export class ClockGuard {
  readonly #options: ClockGuardOptions;
  readonly #modules: MonitoredModules;
  #problem: string | undefined;
  /** This node's wall clock minus its monotonic clock, at the last `evaluate`. It changes only in a jump. */
  #lastWallMinusMonotonicMs = Number.NaN;

  constructor(options: ClockGuardOptions, modules: MonitoredModules) {
    this.#options = options;
    this.#modules = modules;
  }

  /** A description of the clock skew for operators; undefined if the clock is safe. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Whether the clock is safe. Evaluates it again if it has jumped. */
  isSafe(): boolean {
    // A jump since the last heartbeat may have introduced skew, or corrected it.
    if (this.#hasJumped()) this.evaluate();
    return this.#problem === undefined;
  }

  /** @throws KvError `clock-unsafe`, before anything is sent. */
  check(): void {
    // The second test only narrows the type.
    if (this.isSafe() || this.#problem === undefined) return;
    throw new KvError("clock-unsafe", this.#problem, { retryAfterMs: RETRY_AFTER_MS });
  }

  /** Compares this node's clock with those of its peers, and logs when the verdict changes. Heartbeats trigger it. */
  evaluate(): void {
    const { log, metrics } = this.#modules.telemetry;
    const wasSkewed = this.#problem !== undefined;
    const hasJumped = this.#hasJumped();
    this.#lastWallMinusMonotonicMs = this.#wallMinusMonotonicMs();
    this.#problem = this.#findSkew({ trustsStaleOffsets: wasSkewed && !hasJumped });
    const isSkewed = this.#problem !== undefined;
    if (isSkewed === wasSkewed) return;
    metrics.clockUnsafe.with().set(isSkewed ? 1 : 0);
    if (isSkewed)
      log.error(
        { detail: this.#problem },
        "this node's clock is skewed; it refuses to coordinate requests",
      );
    else log.info({}, "this node's clock is no longer skewed");
  }

  /**
   * If none of the disagreeing peers responds, their offsets may be stale, and cannot make a safe clock skewed. They do
   * keep a skewed clock skewed (`trustsStaleOffsets`), until it jumps: the jump may have been its correction.
   */
  #findSkew({ trustsStaleOffsets }: { readonly trustsStaleOffsets: boolean }): string | undefined {
    const { members, monitor } = this.#modules;
    const offsets = this.#offsets();
    const { clockOffsetMaxMs, role } = this.#options;
    const disagreeing = disagreeingClocks(offsets, {
      // `members` has only the peers, so a member adds itself. A coordinator-only node is not a member, and its clock
      // does not count towards the majority.
      members: members.size + (role === "member" ? 1 : 0),
      clockOffsetMaxMs,
    });
    if (disagreeing.length === 0) return undefined;
    const areFresh = disagreeing.some((peer) => monitor.isResponding(peer));
    return areFresh || trustsStaleOffsets ? this.#describeSkew(disagreeing, offsets) : undefined;
  }

  /** Whether this node's wall clock has jumped since the last `evaluate`. */
  #hasJumped(): boolean {
    // Negated, so that the initial NaN counts as a jump and forces the first check.
    return !(Math.abs(this.#wallMinusMonotonicMs() - this.#lastWallMinusMonotonicMs) < JUMP_MS_MIN);
  }

  #wallMinusMonotonicMs(): number {
    const { clock } = this.#modules;
    return clock.wallMs() - clock.now();
  }

  /** How far the peer's wall clock is ahead of this node's, as measured by heartbeats; undefined if unknown. */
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

  #describeSkew(disagreeing: readonly NodeId[], offsets: ReadonlyMap<NodeId, ClockOffset>): string {
    const each = disagreeing.map((peer) => {
      const ms = Math.round(offsets.get(peer)?.offsetMs ?? 0);
      return `${peer} is ${Math.abs(ms)} ms ${ms < 0 ? "behind" : "ahead"}`;
    });
    return `most members' clocks differ from this node's by more than ${this.#options.clockOffsetMaxMs} ms: ${each.join(", ")}`;
  }
}
