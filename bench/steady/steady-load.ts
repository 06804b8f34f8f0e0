import { performance } from "node:perf_hooks";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { VIOLATIONS_MAX } from "../../src/test-bench/checker/evidence.ts";
import type { Finding } from "../../src/test-bench/checker/history.ts";
import { meaningOf } from "../../src/test-bench/checker/meanings.ts";
import type { Application } from "./application.ts";
import type { RecordedKey } from "./key.ts";

const WRITE_SHARE = 0.5;
/** How many keys are read or written concurrently, in addition to the load. */
const AT_A_TIME = 8;
/**
 * A larger backlog may never clear: requests time out in the queue of undici's pool, which closes a connection for
 * each of them.
 */
const BACKLOG_SECONDS_MAX = 10;

/** The clients' results since the last reset. */
export interface Tally {
  readonly seconds: number;
  readonly requests: number;
  /** The count of each kind of failed request, and of each checker's violations. */
  readonly failures: Readonly<Record<string, number>>;
  /** Writes that a response asked to retry under the same write id, and that then succeeded. */
  readonly again: number;
  readonly longestMs: number;
  /** The driver's own worst delay in sending a request. It shares the CPUs with the nodes. */
  readonly lateMs: number;
}

export interface Verified extends Tally {
  /** Keys that could not be read, or on which a checker found a new violation, such as a lost write. */
  readonly missing: number;
  /** The checkers' descriptions of the first violations. */
  readonly violations: readonly string[];
}

export interface LoadModules {
  readonly application: Application;
  /** Checks the nodes' processes. */
  readonly health: () => Finding;
}

export function isSound({ failures, missing }: Verified): boolean {
  return missing === 0 && Object.keys(failures).length === 0;
}

export function failuresOf({ failures, violations }: Verified): readonly string[] {
  return [...Object.entries(failures).map(([kind, count]) => `${count} × ${kind}`), ...violations];
}

/** An open loop: requests are due at fixed times, whether or not earlier ones have completed. */
export class SteadyLoad {
  readonly #application: Application;
  readonly #health: () => Finding;
  readonly #reported = new Set<string>();
  readonly #keys: RecordedKey[];
  readonly #underWay = new Set<Promise<unknown>>();
  readonly #running: Promise<void>;
  #isStopped = false;
  /** The backlog reached its limit, so the load pauses until the next reset. */
  #isOverloaded = false;
  #began = performance.now();
  #clients = 0;
  #requests = 0;
  #failures = new Map<string, number>();
  #again = 0;
  #longestMs = 0;
  #lateMs = 0;

  constructor(
    { rate, keys }: { readonly rate: number; readonly keys: readonly RecordedKey[] },
    { application, health }: LoadModules,
  ) {
    this.#health = health;
    this.#application = application;
    this.#keys = [...keys];
    this.#running = this.#run(rate);
  }

  add(keys: readonly RecordedKey[]): void {
    this.#keys.push(...keys);
  }

  /** Begins a new tally. */
  reset(): void {
    this.#began = performance.now();
    this.#requests = this.#again = this.#longestMs = this.#lateMs = 0;
    this.#failures = new Map();
    this.#isOverloaded = false;
  }

  /** Writes every key, alongside the load. */
  async fill(): Promise<void> {
    await this.#each(async (key) => {
      if (key.isWritable) await this.#write(key);
    });
  }

  /** Reads every key, alongside the load. @returns those whose read failed */
  async readAll(): Promise<Set<RecordedKey>> {
    const unread = new Set<RecordedKey>();
    await this.#each(async (key) => {
      if (!(await this.#read(key))) unread.add(key);
    });
    return unread;
  }

  /** Reads every key, and runs the checkers. The load continues, but its figures leave out the time of checking. */
  async verify(): Promise<Verified> {
    const missing = await this.readAll();
    const figures = {
      seconds: (performance.now() - this.#began) / 1_000,
      requests: this.#requests,
      again: this.#again,
      longestMs: this.#longestMs,
      lateMs: this.#lateMs,
    };
    const violations = this.#countNew(this.#health());
    for (const key of this.#keys) {
      const found = (await key.check()).flatMap((it) => this.#countNew(it));
      if (found.length > 0) missing.add(key);
      violations.push(...found);
      await nextTurn();
    }
    const failures = Object.fromEntries(this.#failures);
    return {
      ...figures,
      failures,
      missing: missing.size,
      violations: violations.slice(0, VIOLATIONS_MAX),
    };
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
      if (!this.#isOverloaded && this.#underWay.size >= rate * BACKLOG_SECONDS_MAX) {
        this.#isOverloaded = true;
        this.#fail(
          `the load of ${rate} requests/s fell ${BACKLOG_SECONDS_MAX} s behind, and was paused`,
        );
      }
      if (this.#isOverloaded) continue;
      const one = this.#one().finally(() => this.#underWay.delete(one));
      this.#underWay.add(one);
    }
  }

  async #each(use: (key: RecordedKey) => Promise<void>): Promise<void> {
    const keys = this.#keys.values();
    const worker = async (): Promise<void> => {
      for (const key of keys) await use(key);
    };
    await Promise.all(Array.from({ length: AT_A_TIME }, worker));
  }

  #one(): Promise<unknown> {
    const key = this.#keys[Math.floor(Math.random() * this.#keys.length)];
    if (key === undefined) throw new Error("there are keys");
    return Math.random() < WRITE_SHARE && key.isWritable ? this.#write(key) : this.#read(key);
  }

  #write(key: RecordedKey): Promise<boolean> {
    return this.#request("PUT", async (client) => {
      if ((await key.put(this.#application, client)) > 1) this.#again += 1;
    });
  }

  #read(key: RecordedKey): Promise<boolean> {
    return this.#request("GET", (client) => key.get(this.#application, client));
  }

  /** @returns whether it succeeded. A failure is counted. */
  async #request(method: "GET" | "PUT", send: (client: number) => Promise<void>): Promise<boolean> {
    const began = performance.now();
    this.#requests += 1;
    try {
      await send(this.#clients++);
      return true;
    } catch (error) {
      this.#fail(`${method}: ${error instanceof Error ? error.message : String(error)}`);
      return false;
    } finally {
      this.#longestMs = Math.max(this.#longestMs, performance.now() - began);
    }
  }

  /** Each check covers the whole run, so it finds earlier violations again. @returns the new ones */
  #countNew({ checker, verdict, violations }: Finding): string[] {
    if (verdict === "unknown") this.#fail(`undecided (${checker})`);
    const fresh = violations
      .map(({ key, sentence }) => `${key}: ${sentence}`)
      .filter((it) => !this.#reported.has(it));
    for (const text of fresh) {
      this.#reported.add(text);
      this.#fail(`${meaningOf(checker)} (${checker})`);
    }
    return fresh;
  }

  #fail(kind: string): void {
    this.#failures.set(kind, (this.#failures.get(kind) ?? 0) + 1);
  }
}
