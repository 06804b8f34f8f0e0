import { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import { AdmissionQueue } from "./admission-queue.ts";
import type { AdmissionQueueModules, Waits } from "./admission-queue.ts";

const MiB = 1024 * 1024;
/** Writes of fewer bytes never wait here: `operationsMax` bounds them. */
const SMALL_BYTES_MAX = 16 * 1024;
/** Half of what a peer's queue takes by default, so that a replica may lag behind the others by as much again. */
const ROOM_BYTES_MAX = 16 * MiB;
const ROOM_BYTES_MIN = MiB;
const ROOM_BYTES_FIRST = 2 * MiB;
/** The share of the default timeout that a large write may take before there is less room. */
const SLOW_SHARE = 0.25;

interface WriteBudgetOptions {
  readonly requestTimeoutMs: number;
  readonly requestTimeoutMaxMs: number;
}

/**
 * Lets so many bytes of large values be written at a time that all of them are stored well before their deadline; the
 * others wait for their turn. How many that is depends on the disks and on what else goes on, so it is found out as TCP
 * finds its window: more room after each write that was quick, half of it after a slow one.
 */
export class WriteBudget {
  readonly #options: WriteBudgetOptions;
  readonly #clock: Clock;
  readonly #room = new ByteBudget(ROOM_BYTES_FIRST);
  readonly #turns: AdmissionQueue;
  /** Writes that began before this tell nothing new. */
  #shrunkAt: Instant = Number.NEGATIVE_INFINITY;

  constructor(options: WriteBudgetOptions, modules: AdmissionQueueModules) {
    this.#options = options;
    this.#clock = modules.clock;
    const about = { bound: "writeRoomBytesMax", what: "large values" };
    this.#turns = new AdmissionQueue({ ...options, ...about }, this.#room, modules);
  }

  /**
   * Calls `write` with what is left of the client's timeout, as soon as there is room for its bytes.
   *
   * @throws KvError `overloaded`: the turn did not come in time
   */
  run<T>(waits: Waits, write: (timeoutMs: number | undefined) => Promise<T>): Promise<T> {
    if (waits.size <= SMALL_BYTES_MAX) return write(waits.timeoutMs);
    return this.#turns.run(waits, async (leftMs) => {
      const begunAt = this.#clock.now();
      let isDone = false;
      try {
        const written = await write(leftMs);
        isDone = true;
        return written;
      } finally {
        this.#learn(waits.size, { begunAt, isDone });
      }
    });
  }

  #learn(
    bytes: number,
    { begunAt, isDone }: { readonly begunAt: Instant; readonly isDone: boolean },
  ): void {
    const now = this.#clock.now();
    const { bytesMax } = this.#room;
    if (now - begunAt <= SLOW_SHARE * this.#options.requestTimeoutMs) {
      // A quick refusal says nothing of the disks.
      if (!isDone) return;
      // Until the first slow write the room doubles with each round of writes, then it grows by one of them.
      const isFirstRise = this.#shrunkAt === Number.NEGATIVE_INFINITY;
      const more = isFirstRise ? bytes : bytes * Math.min(1, bytes / bytesMax);
      this.#room.resize(Math.min(ROOM_BYTES_MAX, bytesMax + more));
    } else if (begunAt >= this.#shrunkAt) {
      this.#shrunkAt = now;
      this.#room.resize(Math.max(ROOM_BYTES_MIN, bytesMax / 2));
    }
  }
}
