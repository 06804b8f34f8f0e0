import { msOfTimestamp } from "../../../core/hlc.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { PeerTableModules } from "./known-member.ts";

/** At most one line is logged in this interval. The metric counts every such write. */
const LOG_EVERY_MS = 10_000;

/**
 * Reports client writes whose timestamp is far ahead of this node's clock. They mean that some node's clock is skewed,
 * or was when it last wrote the key. The writes are not rejected, because replicas would then not converge.
 */
export class FutureTimestamps {
  readonly #limitMs: number;
  readonly #modules: Pick<PeerTableModules, "clock" | "telemetry">;
  #loggedAt: Instant = Number.NEGATIVE_INFINITY;

  constructor(
    { clockOffsetMaxMs }: { clockOffsetMaxMs: number },
    modules: Pick<PeerTableModules, "clock" | "telemetry">,
  ) {
    this.#limitMs = clockOffsetMaxMs;
    this.#modules = modules;
  }

  /** @param writes those of one message. A Paxos promise has no record. */
  note(writes: readonly { readonly key: RecordKey; readonly record?: KvRecord }[]): void {
    const wallMs = this.#modules.clock.wallMs();
    for (const { record } of writes) {
      if (record === undefined) continue;
      const aheadMs = msOfTimestamp(record.timestamp) - wallMs;
      if (aheadMs > this.#limitMs) this.#report(record, aheadMs);
    }
  }

  #report(record: KvRecord, aheadMs: number): void {
    const { timestamp } = record;
    const { clock, telemetry } = this.#modules;
    telemetry.metrics.timestampsAhead.with().add();
    if (clock.now() - this.#loggedAt < LOG_EVERY_MS) return;
    this.#loggedAt = clock.now();
    const actor = record.versions.find((version) => version.timestamp === timestamp)?.actor;
    telemetry.log.warn(
      { aheadMs, actor },
      "a new write has a timestamp ahead of this node's clock",
    );
  }
}
