import { KvError } from "../../core/errors.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Telemetry } from "../../ports/telemetry.ts";

const AT_ONCE_MAX = 16;
/** Each record is in memory here and there, and on its way to a disk that clients' writes wait for too. */
const BYTES_AT_ONCE_MAX = 4 * 1024 * 1024;

interface Repair {
  /**
   * Reads the key, which repairs those of its replicas that differ.
   * @returns how many bytes its record has
   * @throws KvError as a read does
   */
  readonly repair: (key: RecordKey) => Promise<number>;
  readonly onFailure: (key: RecordKey) => void;
  readonly isEnded: () => boolean;
  /** Default: {@link AT_ONCE_MAX}. */
  readonly atOnceMax?: number;
}

/**
 * Repairs several keys at once: as many as the size of the last ones allows, and fewer while they fail. Each repair of
 * a register is a write, and a replica that is too busy for it is behind anew. So repairs that crowd each other out
 * would keep each other going.
 */
export class Repairs {
  readonly #telemetry: Telemetry;
  /** What the next keys are like is not known before the first of them is read. */
  #fitting = BYTES_AT_ONCE_MAX / (1024 * 1024);
  /** Halved by each failure, and one more after as many successes, like the window of TCP. */
  #window = Number.POSITIVE_INFINITY;

  constructor({ telemetry }: { readonly telemetry: Telemetry }) {
    this.#telemetry = telemetry;
  }

  /** Repairs each of the keys once. What fails is found again by the next comparison. */
  async run(keys: readonly RecordKey[], modules: Repair): Promise<void> {
    const running = new Set<Promise<void>>();
    const { atOnceMax = AT_ONCE_MAX } = modules;
    this.#window = Math.min(this.#window, atOnceMax);
    for (const key of keys) {
      if (modules.isEnded()) break;
      const one = this.#repair(key, modules).finally(() => running.delete(one));
      running.add(one);
      while (running.size >= Math.min(this.#fitting, Math.floor(this.#window), atOnceMax)) {
        await Promise.race(running);
      }
    }
    await Promise.all(running);
  }

  async #repair(key: RecordKey, { repair, onFailure }: Repair): Promise<void> {
    const { log, metrics } = this.#telemetry;
    let result = "ok";
    try {
      const bytes = await repair(key);
      this.#fitting = Math.max(1, Math.floor(BYTES_AT_ONCE_MAX / Math.max(1, bytes)));
      this.#window += 1 / Math.floor(this.#window);
    } catch (error) {
      if (!(error instanceof KvError)) log.error({ err: error }, "bug");
      result = error instanceof KvError ? error.code : "internal";
      this.#window = Math.max(1, this.#window / 2);
      onFailure(key);
    }
    metrics.antiEntropyRepairs.with(result).add();
  }
}
