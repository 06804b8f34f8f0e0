import { readdir, readFile } from "node:fs/promises";
import { constants, getPriority, setPriority } from "node:os";
import type { Clock } from "../../../ports/clock.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { Worker } from "../../background/worker.ts";

const THREADS = "/proc/self/task";
const POLL_MS = 1_000;
/**
 * At this niceness, the compaction thread gets a tenth of a core for which it competes with a request thread. It needs
 * that much: it also writes out full write buffers, and briefly holds the mutex that every read takes. An unprivileged
 * process cannot raise the priority again.
 */
export const NICENESS = 10;

/**
 * Makes compactions yield the CPU to requests, by lowering the priority of LevelDB's one background thread. LevelDB has
 * no rate limit, and starts most compactions by itself. If they fall behind, `WriteThrottle` slows writes down, which
 * frees the CPU for them.
 *
 * LevelDB creates the thread for the first compaction of the process, and does not name it. It is the only thread that
 * starts after the thread pool and writes to files.
 */
export class CompactionPriority extends Worker {
  readonly #earlierThreads: ReadonlySet<string>;

  private constructor(earlierThreads: readonly string[], clock: Clock, telemetry: Telemetry) {
    super(
      { clock, telemetry },
      {
        name: "compaction-priority",
        run: () => this.#lower(),
        firstMs: POLL_MS,
        // Only Linux lists threads, and has a priority for each.
        isDisabled: earlierThreads.length === 0,
        onError: (err) => telemetry.log.info({ err }, "compactions run at normal CPU priority"),
      },
    );
    this.#earlierThreads = new Set(earlierThreads);
  }

  /** Call this before the process opens its first database. */
  static async open(clock: Clock, telemetry: Telemetry): Promise<CompactionPriority> {
    // The listing itself runs in the thread pool, so the pool is complete by then.
    return new CompactionPriority(await readdir(THREADS).catch(() => []), clock, telemetry);
  }

  /** @returns the delay before the next search; Infinity once the thread is found */
  async #lower(): Promise<number> {
    for (const thread of await readdir(THREADS)) {
      if (this.#earlierThreads.has(thread)) continue;
      const io = await readFile(`${THREADS}/${thread}/io`, "latin1").catch(() => "");
      // `wchar` counts the bytes that the thread has written. Skip a thread with fewer than 100.
      if (!/^wchar: [1-9]\d{2}/m.test(io)) continue;
      const niceness = Math.min(getPriority() + NICENESS, constants.priority.PRIORITY_LOW);
      setPriority(Number(thread), niceness);
      return Infinity;
    }
    return POLL_MS;
  }
}
