// Live copies on five real nodes in virtual time, while nodes fail, lose their disks, join and leave.
// A campaign: FIRST_SEED=1000 SEED_COUNT=500 npx vitest run test/unit/client/live-copy/faults.ci.test.ts
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { KvClient, KvError, type LiveCopy } from "../../../../src/client/client.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { simulate, type SimulatedCluster } from "../../../../src/testing/testing.ts";

const FIRST_SEED = Number(process.env["FIRST_SEED"] ?? 1);
const SEED_COUNT = Number(process.env["SEED_COUNT"] ?? 2);
const BUCKET = "flags";
const KEYS = Array.from({ length: 24 }, (_, at) => `k${at}`);
const ROUNDS = 2;
/** A feed may wait a minute for a member, and then needs a snapshot. */
const CATCH_UP_MS_MAX = 90_000;

/** The writes of one key are made one after the other, and numbered. A write with an unknown outcome may apply late. */
interface Write {
  readonly number: number;
  readonly isDelete: boolean;
  acknowledgedAt: number;
}

class Run {
  readonly violations: string[] = [];
  readonly #cluster: SimulatedCluster;
  readonly #rng: SeededRng;
  readonly #writes = new Map(KEYS.map((key) => [key, [] as Write[]]));
  readonly #copies: LiveCopy<number>[] = [];

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
    this.#rng = new SeededRng(cluster.seed);
  }

  openCopy(): LiveCopy<number> {
    const highest = new Map<unknown, number>();
    const client = new KvClient({ endpoints: this.#cluster.endpoints });
    const copy: LiveCopy<number> = client.jsonBucket<number>(BUCKET).liveCopy({
      onStatus: () => this.#checkClaim(copy),
      onChange: ({ key, value }) => {
        if (value === undefined) return;
        if (value < (highest.get(key) ?? 0) && this.#isAcknowledged(String(key), value))
          this.violations.push(`${String(key)} went back to ${value}`);
        highest.set(key, value);
      },
    });
    this.#copies.push(copy);
    return copy;
  }

  /** Writes some keys at once. */
  async write(count: number): Promise<void> {
    const { client } = this.#cluster;
    const keys = new Set(Array.from({ length: count }, () => this.#pick(KEYS)));
    const write = async (key: string): Promise<void> => {
      const writes = this.#writes.get(key) ?? [];
      const [number, isDelete] = [writes.length + 1, this.#rng.below(4) === 0];
      const attempt = { number, isDelete, acknowledgedAt: Infinity };
      writes.push(attempt);
      const options = { bucket: BUCKET, timeoutMs: 1_000 };
      try {
        await (isDelete ? client.delete(key, options) : client.put(key, `${number}`, options));
        attempt.acknowledgedAt = Date.now();
      } catch (error) {
        if (!(error instanceof KvError)) throw error;
      }
    };
    await Promise.all([...keys].map(write));
    for (const copy of this.#copies) this.#checkClaim(copy);
  }

  /** A rebalance or a lost disk, and then an outage of two or three nodes, which end one by one. */
  async round(): Promise<void> {
    const cluster = this.#cluster;
    const rng = this.#rng;
    const event = this.#pick(["join", "leave", "wipe", "none"]);
    if (event === "join") await cluster.addNode();
    if (event === "leave" && cluster.nodes.length > 4)
      await cluster.removeNode(this.#pick(cluster.nodes));
    if (event === "wipe") {
      const node = this.#pick(cluster.nodes);
      await cluster.wipeNode(node);
      await this.write(6);
      await cluster.startNode(node);
    }
    if (rng.below(2) === 0) this.openCopy();
    // Writes are in flight, or not yet delivered, when the nodes fail.
    const writing = this.write(12);
    await sleep(rng.below(2) * rng.below(30));
    const restarts: (() => Promise<void>)[] = [];
    const up = [...cluster.nodes];
    for (let count = rng.below(4) === 0 ? 3 : 2; count > 0; count--) {
      const [node = ""] = up.splice(rng.below(up.length), 1);
      const fault = this.#pick(["stop", "power", "pause"]);
      if (fault === "pause") await cluster.pauseNode(node);
      else await (fault === "stop" ? cluster.stopNode(node) : cluster.cutPower(node));
      restarts.push(() => (fault === "pause" ? cluster.resumeNode(node) : cluster.startNode(node)));
    }
    await writing;
    for (const restart of restarts) {
      await this.write(8);
      await sleep(rng.below(3_000));
      await this.write(8);
      await restart();
    }
    await this.write(8);
    await cluster.recover();
  }

  async checkEnd(): Promise<void> {
    const { client } = this.#cluster;
    const bucket = client.jsonBucket<number>(BUCKET);
    await this.#cluster.converge();
    const stored = await Promise.all(KEYS.map((key) => bucket.get(key)));
    const endedAt = Date.now();
    for (const copy of this.#copies) {
      const isCurrent = (): boolean => Number(copy.currentAsOf) > endedAt;
      while (!isCurrent() && Date.now() < endedAt + CATCH_UP_MS_MAX) await sleep(500);
      if (!isCurrent()) this.violations.push(`a copy stays ${copy.status.state}`);
      else
        for (const key of KEYS.filter((one, at) => copy.get(one) !== stored[at]))
          this.violations.push(`${key} ends as ${copy.get(key)} in a copy`);
    }
  }

  /** Each key must be as the last write before `currentAsOf` left it, or as a later or unacknowledged one did. */
  #checkClaim(copy: LiveCopy<number>): void {
    const asOf = copy.currentAsOf?.getTime();
    if (asOf === undefined) return;
    for (const [key, writes] of this.#writes) {
      const last = writes.findLast(({ acknowledgedAt }) => acknowledgedAt < asOf);
      const value = copy.get(key);
      const explains = ({ number, isDelete, acknowledgedAt }: Write): boolean =>
        (isDelete ? undefined : number) === value &&
        (number >= (last?.number ?? 0) || acknowledgedAt === Infinity);
      if (last !== undefined && !writes.some(explains))
        this.violations.push(`${key} is ${value} in a copy that claims write ${last.number}`);
    }
  }

  #isAcknowledged(key: string, number: number): boolean {
    return (this.#writes.get(key)?.[number - 1]?.acknowledgedAt ?? Infinity) < Infinity;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#rng.below(choices.length)] as T;
  }
}

test.each(Array.from({ length: SEED_COUNT }, (_, at) => FIRST_SEED + at))(
  "every live copy ends equal to the bucket, and has the writes that it claims to have (seed %i)",
  async (seed) => {
    const buckets = { [BUCKET]: { mode: seed % 2 ? "lww" : "strong", changes: "on" } } as const;
    await simulate({ seed, nodes: 5, buckets }, async (cluster) => {
      const run = new Run(cluster);
      await run.write(24);
      await Promise.all([run.openCopy().ready, run.openCopy().ready]);
      for (let round = 0; round < ROUNDS; round++) await run.round();
      await run.checkEnd();
      expect(run.violations).toEqual([]);
    });
  },
  120_000,
);
