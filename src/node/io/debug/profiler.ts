import { KvError } from "../../../core/errors.ts";
import type { ProfileKind } from "../../../ports/debug.ts";

/** The DevTools protocol's commands. With V8's defaults they take a sample every 1 ms, or every 32 KiB allocated. */
const COMMANDS = {
  cpu: { enable: "Profiler.enable", start: "Profiler.start", stop: "Profiler.stop" },
  heap: {
    enable: "HeapProfiler.enable",
    start: "HeapProfiler.startSampling",
    stop: "HeapProfiler.stopSampling",
  },
} as const;

/** Profiles this process through an in-process inspector session, which opens no port. */
export class Profiler {
  #running: ProfileKind | undefined;

  /**
   * Records until `wait` resolves. Only one profile runs at a time, because two would measure each other.
   *
   * @returns the content of a `.cpuprofile` or `.heapprofile` file. It has no keys or values.
   * @throws KvError `profile-in-progress`
   */
  async record(kind: ProfileKind, wait: () => Promise<void>): Promise<object> {
    if (this.#running !== undefined) {
      throw new KvError("profile-in-progress", `another caller started a ${this.#running} profile`);
    }
    this.#running = kind;
    try {
      return await recorded(kind, wait);
    } finally {
      this.#running = undefined;
    }
  }
}

async function recorded(kind: ProfileKind, wait: () => Promise<void>): Promise<object> {
  // Loaded on demand, because the import fails on a Node.js that was built without the inspector.
  const { Session } = await import("node:inspector/promises");
  const { enable, start, stop } = COMMANDS[kind];
  const session = new Session();
  session.connect();
  try {
    await session.post(enable);
    await session.post(start);
    await wait();
    // Stopping collects garbage too, but may only finish a collection in progress, which keeps what was allocated during it.
    if (kind === "heap") await session.post("HeapProfiler.collectGarbage");
    const stopped: unknown = await session.post(stop);
    return (stopped as { profile: object }).profile;
  } finally {
    session.disconnect();
  }
}
