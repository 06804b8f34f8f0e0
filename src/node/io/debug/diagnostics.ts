import { availableParallelism, release, totalmem } from "node:os";
import process from "node:process";
import { getHeapStatistics } from "node:v8";
import { OPTION_NAMES, OPTIONS, type Config } from "../../../core/config/config.ts";
import type { DebugState } from "../../../ports/debug.ts";
import { HotKeys } from "./hot-keys.ts";
import { Profiler } from "./profiler.ts";
import { RecentEvents } from "./recent-events.ts";

/** The instruments with which operators look into a running node. */
export class Diagnostics {
  readonly profiler = new Profiler();
  readonly hotKeys = new HotKeys();
  readonly events = new RecentEvents();
  readonly #options: object;

  constructor(config: Partial<Config>) {
    this.#options = withoutSecrets(config);
  }

  /** Omits the command line and the environment, because they may contain secrets. */
  get state(): Pick<DebugState, "events" | "options" | "runtime"> {
    const runtime = {
      nodeVersion: process.version,
      platform: `${process.platform} ${release()} ${process.arch}`,
      cpus: availableParallelism(),
      machineMemoryBytes: totalmem(),
      heapLimitBytes: getHeapStatistics().heap_size_limit,
      memoryBytes: process.memoryUsage(),
      uptimeSeconds: Math.round(process.uptime()),
    };
    return { runtime, options: this.#options, events: this.events.all };
  }
}

function withoutSecrets(config: Partial<Config>): object {
  return Object.fromEntries(
    OPTION_NAMES.map((name) => {
      const value = config[name] ?? null;
      return [name, value !== null && OPTIONS[name].secret === true ? "[redacted]" : value];
    }),
  );
}
