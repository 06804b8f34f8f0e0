import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { vi } from "vitest";
import { hasCode, KvClient, KvError, Session, type Lease } from "../../../src/client/client.ts";
import type { Sites } from "../../support/processes/sites.ts";
import { startLoad } from "./support.ts";

const MODES = ["lww", "siblings", "strong"] as const;
/** The buckets to which the application appends keys. */
export const LOG_BUCKETS = Array.from({ length: 16 }, (_, at) => `log-${at}`);
export const BUCKET_MODES: ReadonlyMap<string, (typeof MODES)[number]> = new Map([
  ...LOG_BUCKETS.map((name, at) => [name, MODES[at % MODES.length] ?? "lww"] as const),
  ["leases", "strong"],
  ["counters", "strong"],
  ["carts", "siblings"],
  ["default", "lww"],
]);

/** The timeout only ends a hang. */
export const POLL = { timeout: 90_000, interval: 200 };
const PAUSE_MS = 100;
/** It outlasts a pause of 14 s, whenever that begins. */
const HELD = { bucket: "leases", ttlSeconds: 30 } as const;
const FEED_KEYS = 7;

export interface Acknowledged {
  readonly bucket: string;
  readonly key: string;
  readonly atMs: number;
}

/** Two clients that know both sites. Nothing tells them of a failover, and they retry no call themselves. */
export class Application implements AsyncDisposable {
  readonly appended: Acknowledged[] = [];
  /** When each increment was acknowledged. */
  readonly increments: number[] = [];
  /** When each write was acknowledged that the session then did not read. */
  readonly staleReads: number[] = [];
  /** The errors of writes that may have been applied, by loop. */
  readonly unknown: string[] = [];
  /** Broken guarantees, and all other errors. */
  readonly problems: string[] = [];
  /** The subscriber's copy of the bucket `default`, and how often it had to discard that. */
  readonly copy = new Map<string, readonly string[]>();
  resets = 0;
  /** The leases that were lost, and then acquired again. */
  readonly lost: string[] = [];
  /** What the observers have shown. */
  readonly leaders: (string | undefined)[] = [];
  readonly instances: string[] = [];
  /** The longest call that wrote. */
  pauseMs = 0;
  readonly #one: KvClient;
  readonly #two: KvClient;
  readonly #session = new Session();
  readonly #rounds = new Map<string, number>();
  readonly #closing = new AbortController();
  readonly #background: Promise<unknown>[] = [];
  #stopLoad = (): Promise<readonly string[]> => Promise.resolve([]);
  #holders = 0;
  #token = 0;

  constructor({ a, b }: Sites) {
    const settings = { sites: [a.cluster.urls, b.cluster.urls], timeoutMs: 30_000 };
    this.#one = new KvClient(settings);
    this.#two = new KvClient(settings);
  }

  async start(): Promise<void> {
    const [one, two] = [this.#one, this.#two];
    const { signal } = await one.register("api", "api-1", "10.0.0.5", HELD);
    signal.addEventListener("abort", () => this.#fail("the registration", signal.reason));
    await this.#hold("held", () => one.lock("held", HELD));
    await this.#hold("leader", () => one.elect("leader", "one", HELD));
    this.#run("the standby", async () => {
      const lease = await two.elect("leader", "two", HELD);
      if (!this.lost.includes("leader")) this.problems.push("two leaders");
      await lease.release();
    });
    this.#run("leaders", async () => {
      for await (const leader of two.leaders("leader", { bucket: "leases" }))
        this.leaders.push(leader?.text());
    });
    this.#run("discover", async () => {
      for await (const list of two.discover("api", { bucket: "leases" }))
        this.instances.push(list.map(({ name }) => name).join());
    });
    this.#run("the subscriber", () => this.#subscribe());
    this.#stopLoad = startLoad(
      [
        this.#loop("append", (round) => this.#append(round)),
        this.#loop("session", (round) => this.#useSession(round)),
        this.#loop("update", (round) =>
          this.#timed(two.update("cart", () => `${round}`, { bucket: "carts" })),
        ),
        ...[one, two].flatMap((client, at) => [
          this.#loop(`lock ${at}`, () => this.#contend(client)),
          this.#loop(`increment ${at}`, () => this.#increment(client)),
        ]),
      ],
      PAUSE_MS,
    );
    await this.progress();
  }

  /** Waits until every loop has made further rounds, and every bucket has got a write. */
  async progress(): Promise<void> {
    for (const [name, before] of new Map(this.#rounds)) {
      const goal = before + (name === "append" ? LOG_BUCKETS.length : 3);
      await vi.waitFor(
        () => assert((this.#rounds.get(name) ?? 0) > goal, `${name} is stuck`),
        POLL,
      );
    }
  }

  /** Leases and subscriptions continue. */
  async stopWriting(): Promise<void> {
    this.problems.push(...(await this.#stopLoad()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await Promise.all([this.#stopLoad(), this.#one.close(), this.#two.close()]);
    await Promise.all(this.#background);
  }

  async #append(round: number): Promise<void> {
    const [bucket = "", key] = [LOG_BUCKETS[round % LOG_BUCKETS.length], `key-${round}`];
    await this.#timed(this.#one.put(key, key, { bucket }));
    this.appended.push({ bucket, key, atMs: Date.now() });
  }

  /** Also gives the subscriber its changes: every third one is a delete. */
  async #useSession(round: number): Promise<void> {
    const [key, session] = [`key-${round % FEED_KEYS}`, this.#session];
    const value = round % 3 === 0 ? undefined : `${round}`;
    await this.#timed(
      value === undefined
        ? this.#one.delete(key, { session })
        : this.#one.put(key, value, { session }),
    );
    const atMs = Date.now();
    const reading = await this.#two.get(key, { session, r: 1 });
    if (reading.text() !== value) this.staleReads.push(atMs);
  }

  async #increment(client: KvClient): Promise<void> {
    await this.#timed(client.increment("count", { bucket: "counters" }));
    this.increments.push(Date.now());
  }

  async #contend(client: KvClient): Promise<void> {
    await using lease = await client.lock("contended", { bucket: "leases" });
    if (++this.#holders > 1) this.problems.push("two lock holders");
    if (lease.token <= this.#token) this.problems.push("a fencing token did not grow");
    this.#token = lease.token;
    await sleep(PAUSE_MS);
    this.#holders -= 1;
  }

  async #hold(name: string, acquire: () => Promise<Lease>): Promise<void> {
    const { signal } = await acquire();
    signal.addEventListener("abort", () => {
      if (this.#closing.signal.aborted) return;
      this.lost.push(name);
      this.#run(name, () => this.#hold(name, acquire));
    });
  }

  async #subscribe(): Promise<void> {
    for (; ; this.resets += 1) {
      this.copy.clear();
      try {
        for await (const change of this.#two.changes("default", { values: true })) {
          if (change.kind === "value") this.copy.set(String(change.key), [change.text()]);
          else this.copy.delete(String(change.key));
        }
      } catch (error) {
        if (!hasCode(error, "cursor-too-old")) throw error;
      }
    }
  }

  #loop(name: string, step: (round: number) => Promise<void>): () => Promise<void> {
    this.#rounds.set(name, 0);
    return async () => {
      const round = this.#rounds.get(name) ?? 0;
      await step(round).catch((error: unknown) => {
        if (!(error instanceof KvError) || error.outcome !== "unknown") this.#fail(name, error);
        else this.unknown.push(`${name}: ${error.code}: ${error.message}`);
      });
      this.#rounds.set(name, round + 1);
    };
  }

  async #timed(write: Promise<unknown>): Promise<void> {
    const startedAt = performance.now();
    await write;
    this.pauseMs = Math.max(this.pauseMs, Math.round(performance.now() - startedAt));
  }

  #run(name: string, task: () => Promise<void>): void {
    this.#background.push(task().catch((error: unknown) => this.#fail(name, error)));
  }

  #fail(name: string, error: unknown): void {
    if (!this.#closing.signal.aborted) this.problems.push(`${name}: ${String(error)}`);
  }
}
