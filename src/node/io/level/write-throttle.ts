import { sleep, type Clock } from "../../../ports/clock.ts";

/** With this many tables in level 0, LevelDB blocks the write that fills the buffer until a compaction ends. */
const STOP_TABLES = 12;
const THROTTLE_TABLES = 8;
/** The rate at {@link THROTTLE_TABLES}. Each further table halves it. */
const BYTES_PER_MS = 32 * 1024;
/** A write may wait for the batch before its own too, and both together must stay well below a request's timeout. */
const DELAY_MS_MAX = 200;
/** Counting the tables takes LevelDB's mutex, so unthrottled writes do it only once per this many bytes. */
const SAMPLE_BYTES = 256 * 1024;

interface WriteThrottleModules {
  readonly clock: Clock;
  readonly level0Tables: () => number;
  readonly onStall: (ms: number) => void;
}

/**
 * Slows writes down as compaction falls behind, so that many wait briefly and none for seconds. LevelDB's own slowdown
 * is 1 ms per batch, which has no effect on group commits.
 */
export class WriteThrottle {
  readonly #modules: WriteThrottleModules;
  #tables = 0;
  #unsampledBytes = Infinity;

  constructor(modules: WriteThrottleModules) {
    this.#modules = modules;
  }

  run(bytes: number, write: () => Promise<void>): Promise<void> {
    this.#unsampledBytes += bytes;
    if (this.#tables >= THROTTLE_TABLES || this.#unsampledBytes >= SAMPLE_BYTES) {
      this.#tables = this.#modules.level0Tables();
      this.#unsampledBytes = 0;
    }
    return this.#tables < THROTTLE_TABLES ? write() : this.#runPaced(bytes, write);
  }

  /** Delays the acknowledgement and not the write, so that batches reach LevelDB in the order of their calls. */
  async #runPaced(bytes: number, write: () => Promise<void>): Promise<void> {
    const { clock, onStall } = this.#modules;
    const tables = this.#tables;
    const startedAt = clock.now();
    const costMs = (bytes / BYTES_PER_MS) * 2 ** (tables - THROTTLE_TABLES);
    await write();
    const writeMs = clock.now() - startedAt;
    const delayMs = Math.max(0, Math.floor(Math.min(costMs, DELAY_MS_MAX) - writeMs));
    if (delayMs > 0) await sleep(clock, delayMs);
    // At the stop limit LevelDB itself may have blocked the write, so its duration counts as a stall too.
    onStall(tables >= STOP_TABLES ? writeMs + delayMs : delayMs);
  }
}
