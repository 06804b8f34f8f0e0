import { expect } from "vitest";
import { KvClient, KvError, type Merge } from "../../src/client/client.ts";
import type { Cluster } from "../support/processes/cluster.ts";
import { waitFor } from "../support/processes/real-kv.ts";
import { textOf } from "../support/reading.ts";

const CLIENTS = 10;
const KILLS = 3;
/** Acknowledged increments to wait for before each kill and each restart. */
const INCREMENTS = 30;
const LONG_TIMEOUT = { bucket: "strong", timeoutMs: 20_000 } as const;
const PATIENT = { timeoutMs: 30_000, attemptsMax: 10 };

/** Repeatedly kills and restarts the proposer of a key in the bucket "strong", while clients increment the key. */
export async function expectExactCountUnderKills(
  cluster: Cluster,
  { key, endpoints }: { readonly key: string; readonly endpoints: readonly string[] },
): Promise<void> {
  await using observer = new KvClient({ endpoints: cluster.urls, ...PATIENT });
  const { preferenceList } = await observer.locate(key, LONG_TIMEOUT);
  const proposer = cluster.node(preferenceList[0]?.node ?? "");
  const clients = Array.from({ length: CLIENTS }, () => new KvClient({ endpoints, ...PATIENT }));
  const counting = new IncrementLoad(key, clients);
  try {
    for (let kills = 0; kills < KILLS; kills += 1) {
      await counting.waitForIncrements(INCREMENTS);
      await proposer.kill();
      await counting.waitForIncrements(INCREMENTS);
      await cluster.recoverNodes();
    }
  } finally {
    await counting.stop();
    await Promise.all(clients.map((client) => client.close()));
  }
  const { acknowledged, unknown } = counting;
  const total = Number(textOf(await observer.get(key, LONG_TIMEOUT)));
  expect(total).toBeGreaterThanOrEqual(acknowledged);
  expect(total).toBeLessThanOrEqual(acknowledged + unknown);
}

const plusOne: Merge = ([hits]) =>
  String(Number(new TextDecoder().decode(hits?.value ?? undefined)) + 1);

/** Clients that increment a key until they are stopped. */
class IncrementLoad {
  acknowledged = 0;
  unknown = 0;
  #stopped = false;
  readonly #key: string;
  readonly #ended: Promise<unknown>;

  constructor(key: string, counting: readonly KvClient[]) {
    this.#key = key;
    this.#ended = Promise.all(counting.map((client) => this.#count(client)));
  }

  async #count(client: KvClient): Promise<void> {
    while (!this.#stopped) {
      try {
        await client.update(this.#key, plusOne, { ...LONG_TIMEOUT, roundsMax: 1_000 });
        this.acknowledged += 1;
      } catch (error) {
        if (!(error instanceof KvError)) throw error;
        if (error.outcome === "unknown") this.unknown += 1;
      }
    }
  }

  waitForIncrements(count: number): Promise<true> {
    const goal = this.acknowledged + count;
    return waitFor(`${count} more increments`, () => this.acknowledged >= goal || undefined);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#ended;
  }
}
