import {
  ClientProcess,
  invalidResult,
  type ClientModules,
  type ClientOptions,
} from "./client-process.ts";
import { observedOf } from "./plain-registers.ts";

/** One client of counters that the store increments atomically. Its methods return whether they succeeded. */
export class AtomicCounter {
  readonly #recorder: ClientModules["recorder"];
  readonly #process: ClientProcess;

  constructor(options: ClientOptions, modules: ClientModules) {
    this.#recorder = modules.recorder;
    this.#process = new ClientProcess(options, modules);
  }

  async add(key: string): Promise<boolean> {
    this.#recorder.written.add(key);
    const { timed, result } = await this.#process.attempt(async (connection) => {
      const value = await connection.increment?.(key);
      if (!Number.isSafeInteger(value)) throw invalidResult("increment", "an integer", value);
      return value;
    });
    const { sizes } = this.#process;
    this.#recorder.add({ ...timed, kind: "add", key, value: 1, result, sizes });
    return result !== undefined;
  }

  async read(key: string): Promise<boolean> {
    const { timed, result } = await this.#process.attempt(async (connection) => {
      const { version: text = "0" } = observedOf(await connection.get(key), "get");
      if (!/^-?\d{1,15}$/.test(text)) throw invalidResult("get", "a counter's digits", text);
      return Number(text);
    });
    this.#recorder.add({ ...timed, kind: "read", key, value: result, sizes: this.#process.sizes });
    return result !== undefined;
  }
}
