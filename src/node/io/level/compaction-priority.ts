import { readdir, readFile } from "node:fs/promises";
import { constants, getPriority, setPriority } from "node:os";
import type { Clock } from "../../../ports/clock.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { Worker } from "../../background/worker.ts";

const THREADS = "/proc/self/task";
const POLL_MS = 1_000;
/**
 * Linux then gives the thread a tenth of a core that a request thread wants too. It needs that much: it also writes
 * out full write buffers, and briefly holds the mutex that every read takes. An unprivileged process cannot undo this.
 */
export const NICENESS = 10;

interface CompactionPriorityModules {
  readonly clock: Clock;
  readonly telemetry: Telemetry;
}

/**
 * Makes compactions yield the CPU to requests, by lowering the priority of LevelDB's one background thread. LevelDB has
 * no rate limit, and starts most compactions by itself. If they fall behind, `WriteThrottle` slows writes down, which
 * frees the CPU for them.
 *
 * LevelDB creates the thread for the first compaction of the process, and does not name it. It is the only thread that
 * starts after the thread pool and writes to files.
 */
export class CompactionPriority extends Worker {
  readonly #earlier: ReadonlySet<string>;

  private constructor(earlier: readonly string[], { clock, telemetry }: CompactionPriorityModules) {
    super(clock, {
      run: () => this.#lower(),
      firstMs: POLL_MS,
      // Only Linux lists threads, and has a priority for each.
      isDisabled: earlier.length === 0,
      onError: (err) => telemetry.log.info({ err }, "compactions run at normal CPU priority"),
    });
    this.#earlier = new Set(earlier);
  }

  /** Call this before the process opens its first database. */
  static async open(modules: CompactionPriorityModules): Promise<CompactionPriority> {
    // The listing itself runs in the thread pool, so the pool is complete by then.
    return new CompactionPriority(await readdir(THREADS).catch(() => []), modules);
  }

  /** @returns the delay before the next search */
  async #lower(): Promise<number> {
    for (const thread of await readdir(THREADS)) {
      if (this.#earlier.has(thread)) continue;
      const io = await readFile(`${THREADS}/${thread}/io`, "latin1").catch(() => "");
      if (!/^wchar: [1-9]\d{2}/m.test(io)) continue;
      const niceness = Math.min(getPriority() + NICENESS, constants.priority.PRIORITY_LOW);
      setPriority(Number(thread), niceness);
      return Infinity;
    }
    return POLL_MS;
  }
}
