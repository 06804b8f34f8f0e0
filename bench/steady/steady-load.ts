import { performance } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import type { Application } from "./application.ts";
import type { CountedKey, Write } from "./key.ts";

const WRITE_SHARE = 0.5;
/** How many keys are read or written concurrently, in addition to the load. */
const AT_A_TIME = 8;

/** The clients' results since the last tally. */
export interface Tally {
  readonly seconds: number;
  readonly requests: number;
  /** The count of each kind of failure. */
  readonly failures: Readonly<Record<string, number>>;
  /** Writes that a response asked to retry under the same write id, and that then succeeded. */
  readonly again: number;
  readonly longestMs: number;
  /** The driver's own worst delay in sending a request. It shares the CPUs with the nodes. */
  readonly lateMs: number;
}

/**
 * An open loop: requests are due at fixed times, whether or not earlier ones have completed. Each
 * read is checked against what was acknowledged before it began.
 */
export class SteadyLoad {
  readonly #application: Application;
  readonly #keys: CountedKey[];
  readonly #underWay = new Set<Promise<unknown>>();
  readonly #running: Promise<void>;
  #isStopped = false;
  #began = performance.now();
  #requests = 0;
  #failures = new Map<string, number>();
  #again = 0;
  #longestMs = 0;
  #lateMs = 0;

  constructor(
    { rate, keys }: { readonly rate: number; readonly keys: readonly CountedKey[] },
    application: Application,
  ) {
    this.#application = application;
    this.#keys = [...keys];
    this.#running = this.#run(rate);
  }

  add(keys: readonly CountedKey[]): void {
    this.#keys.push(...keys);
  }

  take(): Tally {
    const now = performance.now();
    const tally = {
      seconds: (now - this.#began) / 1_000,
      requests: this.#requests,
      failures: Object.fromEntries(this.#failures),
      again: this.#again,
      longestMs: this.#longestMs,
      lateMs: this.#lateMs,
    };
    this.#began = now;
    this.#requests = this.#again = this.#longestMs = this.#lateMs = 0;
    this.#failures = new Map();
    return tally;
  }

  /** Writes every key, alongside the load. */
  async fill(): Promise<void> {
    await this.#each(async (key) => {
      const write = key.beginWrite();
      if (write !== undefined) await this.#write(key, write);
    });
  }

  /**
   * Reads every key, alongside the load. @returns how many have neither the acknowledged write nor
   * a later one
   */
  async missing(): Promise<number> {
    let missing = 0;
    await this.#each(async (key) => {
      if (!(await this.#read(key))) missing += 1;
    });
    return missing;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    await Promise.all(this.#underWay);
  }

  async #run(rate: number): Promise<void> {
    const began = performance.now();
    for (let sent = 0; !this.#isStopped;) {
      const lateMs = performance.now() - (began + (sent * 1_000) / rate);
      if (lateMs < 0) {
        await sleep(1);
        continue;
      }
      this.#lateMs = Math.max(this.#lateMs, lateMs);
      sent += 1;
      const one = this.#one().finally(() => this.#underWay.delete(one));
      this.#underWay.add(one);
    }
  }

  async #each(use: (key: CountedKey) => Promise<void>): Promise<void> {
    const keys = this.#keys.values();
    const worker = async (): Promise<void> => {
      for (const key of keys) await use(key);
    };
    await Promise.all(Array.from({ length: AT_A_TIME }, worker));
  }

  #one(): Promise<unknown> {
    const key = this.#keys[Math.floor(Math.random() * this.#keys.length)];
    if (key === undefined) throw new Error("there are keys");
    const write = Math.random() < WRITE_SHARE ? key.beginWrite() : undefined;
    return write === undefined ? this.#read(key) : this.#write(key, write);
  }

  async #write(key: CountedKey, write: Write): Promise<void> {
    const written = await this.#request("PUT", () => this.#application.put(key, write));
    key.endWrite(written);
    if (written?.isRepeated === true) this.#again += 1;
  }

  /** @returns whether the read returned the last acknowledged write or a later one */
  async #read(key: CountedKey): Promise<boolean> {
    const { acknowledged } = key;
    const read = await this.#request("GET", async () => ({
      found: await this.#application.get(key),
    }));
    if (read === undefined) return false;
    const wrong = key.judge(acknowledged, read.found);
    if (wrong !== undefined) this.#fail(`GET: ${wrong}`);
    return wrong === undefined;
  }

  /** @returns undefined if it failed, which is counted */
  async #request<T>(method: "GET" | "PUT", send: () => Promise<T>): Promise<T | undefined> {
    const began = performance.now();
    this.#requests += 1;
    try {
      return await send();
    } catch (error) {
      this.#fail(`${method}: ${error instanceof Error ? error.message : String(error)}`);
      return undefined;
    } finally {
      this.#longestMs = Math.max(this.#longestMs, performance.now() - began);
    }
  }

  #fail(kind: string): void {
    this.#failures.set(kind, (this.#failures.get(kind) ?? 0) + 1);
  }
}
