// examples/shop on real processes. The shop and a node are killed together, so transactions lose both client and
// coordinator.
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { hasCode, KvClient, KvError } from "../../../src/client/client.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { Subprocess } from "../../support/processes/real-kv.ts";

const USERS = 8;
const CHECKOUTS = 1_000;
const CHECKOUTS_PER_KILL = 60;
const PRODUCTS = ["tea", "cake", "jam", "milk", "salt"];
const STOCK = 10_000;
const BLOCKED_MS_MAX = 5_000;
const PROBE_PAUSE_MS = 500;

interface Order {
  readonly items: Readonly<Record<string, number>>;
}

type Probe = readonly [name: string, run: () => Promise<unknown>];

/** Repeats a probe until stopped. @returns the longest time from a probe's first attempt to its success */
async function longestWaitMs([name, probe]: Probe, signal: AbortSignal): Promise<number> {
  let longestMs = 0;
  let begun = performance.now();
  let errors: string[] = [];
  for (;;) {
    try {
      await probe();
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      // A check is evaluated only once its transaction has the key, so this is a success too.
      const isSuccess = hasCode(error, "condition-unmet");
      if (!isSuccess) errors.push(error.message);
      if (!isSuccess && performance.now() - begun < 4 * BLOCKED_MS_MAX) continue;
    }
    const waitedMs = Math.round(performance.now() - begun);
    if (waitedMs >= BLOCKED_MS_MAX) console.log(`${name} took ${waitedMs} ms`, new Set(errors));
    longestMs = Math.max(longestMs, waitedMs);
    errors = [];
    if (signal.aborted) return longestMs;
    await sleep(PROBE_PAUSE_MS);
    begun = performance.now();
  }
}

test("stock and orders add up after 1,000 checkouts under kills, and no key is blocked for 5 s", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  await using kv = new KvClient({ endpoints: cluster.urls });
  const example = join(import.meta.dirname, "../../../examples/shop/shop.mjs");
  const { buckets, openShop } = await import(example);
  const isFinal = async () => (await kv.admin.cluster(cluster.urls[0] ?? "")).upgrade?.final;
  while (!(await isFinal())) await sleep(100);
  for (const name of Object.keys(buckets)) await kv.admin.putBucket(name, buckets[name]);
  const [stock, users] = [
    kv.jsonBucket<number>("stock"),
    kv.jsonBucket<{ orders: number }>("users"),
  ];
  for (const product of PRODUCTS) await stock.put(product, STOCK);
  const ids: string[] = [];
  for (let user = 0; user < USERS; user++)
    ids.push(await openShop(kv).register(`${user}@example.com`));

  const probing = new AbortController();
  onTestFinished(() => probing.abort());
  const lock = (bucket: string, key: string) =>
    kv.transaction().check(key, null, { bucket }).commit();
  const nextOrder = async (id: string) =>
    `${id}/${String(((await users.get(id))?.orders ?? 0) + 1).padStart(9, "0")}`;
  const write = (key: string): Probe => [key, () => kv.increment(key, { bucket: "stock", by: 0 })];
  const probes = [
    ...PRODUCTS.map(write),
    ...ids.flatMap((id): Probe[] => [
      ["a user", () => lock("users", id)],
      ["a cart", () => lock("carts", id)],
      ["an order", async () => lock("orders", await nextOrder(id))],
    ]),
  ];
  // No transaction has this key, so it shows how much of a wait is due to the machine and the failover.
  const control = longestWaitMs(write("control"), probing.signal);
  const waits = Promise.all(probes.map((probe) => longestWaitMs(probe, probing.signal)));

  const argv = [
    join(import.meta.dirname, "shoppers.mjs"),
    `${CHECKOUTS / USERS}`,
    PRODUCTS.join(),
    ...ids,
  ];
  let kills = 0;
  for (; ; kills++) {
    const shop = new Subprocess(argv, {
      command: process.execPath,
      env: { KV_ENDPOINTS: cluster.urls.join() },
    });
    // The last victim restarts under load, and is back before the next one dies.
    await cluster.recoverNodes();
    const isDue = () => shop.stdout.split("\n").length > CHECKOUTS_PER_KILL;
    while (shop.child.exitCode === null && !isDue()) await sleep(10);
    expect(shop.child.exitCode ?? 0, shop.stderr).toBe(0);
    if (shop.child.exitCode === 0) break;
    shop.child.kill("SIGKILL");
    await Promise.all([shop.ended, cluster.node(`n${(kills % 3) + 1}`).kill()]);
  }
  probing.abort();
  const longestMs = Math.max(...(await waits));
  console.log(
    `${kills} kills of the shop and a node; a key was blocked for at most ${longestMs} ms; a key outside transactions took at most ${await control} ms`,
  );

  const orders: Order[] = [];
  for await (const { value } of kv.jsonBucket<Order>("orders").listEntries()) orders.push(value);
  expect(orders).toHaveLength(CHECKOUTS);
  for (const id of ids) expect((await users.get(id))?.orders).toBe(CHECKOUTS / USERS);
  for (const product of PRODUCTS) {
    const sold = orders.reduce((sum, { items }) => sum + (items[product] ?? 0), 0);
    expect(await stock.get(product), product).toBe(STOCK - sold);
  }
  expect(kills).toBeGreaterThanOrEqual(3);
  expect(longestMs).toBeLessThan(BLOCKED_MS_MAX);
}, 900_000);
