import { expect, test } from "vitest";
import { MovingRate } from "../../../../../src/core/limits/moving-rate.ts";
import { Worker } from "../../../../../src/node/background/worker.ts";
import { CollectionPace } from "../../../../../src/node/maintenance/tombstone-gc/collection-pace.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";

const GRACE_MS = 10_000;

interface Conditions {
  readonly deathsPerSecond: number;
  /** How long a page takes, whatever its size. */
  readonly pageMs: number;
  readonly limit?: number;
  readonly collectedShare?: number;
  readonly isBusy?: boolean;
  readonly isOff?: boolean;
}

/** Runs one endless pass. @returns its rate after four grace periods */
async function endlessPass(conditions: Conditions): Promise<{ rate: number; isBehind: boolean }> {
  const { collectedShare = 0, deathsPerSecond, isBusy = true, limit, pageMs } = conditions;
  const time = new VirtualTime({ drain });
  const clock = time.clock();
  const begun = clock.now();
  let read = 0;
  const worker: Worker = new Worker(
    { clock },
    {
      name: undefined,
      run: async () => {
        pace.beginPass();
        while (!worker.isStopped) {
          const records = pace.pageRecords;
          await new Promise<void>((resolve) => void clock.after(pageMs, resolve));
          read += records;
          await pace.pace({ records, collected: collectedShare * records });
        }
      },
    },
  );
  const timing = {
    forgetAfterMs: conditions.isOff === true ? 0 : GRACE_MS,
    requestTimeoutMaxMs: 1,
    heartbeatEveryMs: 1,
  };
  const pace = new CollectionPace(
    worker,
    { ...timing, antiEntropyKeysPerSecond: limit },
    {
      clientLoad: { checkBusy: () => isBusy },
      commits: {
        get addedShortLived() {
          return (deathsPerSecond * (clock.now() - begun)) / 1_000;
        },
      },
      isRequested: () => false,
    },
  );
  worker.wake();
  await time.advance(4 * GRACE_MS);
  read = 0;
  await time.advance(GRACE_MS);
  worker.stop();
  return { rate: (1_000 * read) / GRACE_MS, isBehind: pace.isBehind };
}

test.each([
  ["a static database", { deathsPerSecond: 0, pageMs: 2 }, 1_000, false],
  ["a static database on a slow node", { deathsPerSecond: 0, pageMs: 100 }, 250, false],
  ["2,000 deaths a second", { deathsPerSecond: 2_000, pageMs: 2 }, 16_000, false],
  ["them with collection off", { deathsPerSecond: 2_000, pageMs: 2, isOff: true }, 1_000, false],
  ["them on a slow node", { deathsPerSecond: 2_000, pageMs: 50 }, 16_000, false],
  ["them on too slow a node", { deathsPerSecond: 2_000, pageMs: 500 }, 2_000, true],
  ["them with a high limit", { deathsPerSecond: 2_000, pageMs: 20, limit: 5_000 }, 5_000, false],
  ["them with a low limit", { deathsPerSecond: 2_000, pageMs: 2, limit: 1_000 }, 1_000, true],
] as const)(
  "a pass over %s (%o) reads %i records a second; behind: %s",
  async (_, at, rate, isBehind) => {
    const pass = await endlessPass(at);
    expect(pass.rate / rate).toBeCloseTo(1, 0.7);
    expect(pass.isBehind).toBe(isBehind);
  },
);

test.each([
  [{ isBusy: false }, 25_000],
  [{ isBusy: true }, 2_500],
  [{ isBusy: false, limit: 1_000 }, 1_000],
])("the records of an earlier burst are collected (%o) at %i a second", async (at, rate) => {
  const pass = await endlessPass({ ...at, deathsPerSecond: 0, pageMs: 10, collectedShare: 0.5 });
  expect(pass.rate / rate).toBeCloseTo(1, 0.7);
});

test("a moving rate does not depend on how often it is sampled", () => {
  const [often, once] = [0, 0].map((now) => new MovingRate({ now, windowMs: 1_000 }));
  for (let now = 0; now < 1_000; now += 10) often?.sample(now, now);
  expect(often?.sample(1_000, 1_000)).toBeCloseTo(632, 0);
  expect(once?.sample(1_000, 1_000)).toBeCloseTo(632, 0);
});

const CHURN = { forgetAfterMs: 2_000, antiEntropyEveryMs: 500, requestTimeoutMaxMs: 2_000 };

test.each(["lww", "siblings", "strong"] as const)(
  "a member reports that a rate limit keeps it behind with a %s bucket, counting each short-lived key once",
  async (mode) => {
    const options = { ...CHURN, antiEntropyKeysPerSecond: 10 };
    const cluster = await VirtualCluster.open({ bucket: { mode }, options });
    const node = cluster.node(1);
    // Each second, 20 keys become short-lived. Renewals and lasting keys do not count.
    const write = async (key: string, at: number): Promise<void> => {
      await node.put(key, "v", at < 10 ? { ttlSeconds: 60 } : {});
      if (at < 10) await node.put(key, "renewed", { ttlSeconds: 60 });
      else if (at < 20) await node.delete(key);
    };
    for (let second = 0; second < 15; second++) {
      const writes = Array.from({ length: 25 }, (_, at) => write(`${second}/${at}`, at));
      await Promise.all([cluster.time.advance(1_000), ...writes]);
    }
    const behindOf = ({ memberStatus }: VirtualNode) => memberStatus?.tombstoneGc?.behind;
    expect(behindOf(node)?.keysPerSecondMax).toBe(10);
    expect(behindOf(node)?.deathsPerSecond).toBeLessThan(25);
    node.showState();
    expect(node.telemetry.gauge("gcBehind")).toBe(1);

    await cluster.time.advance(10_000);
    expect(behindOf(node)).toBeUndefined();
  },
);
