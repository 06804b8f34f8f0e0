import { startTestCluster } from "quorate/testing";
import { afterAll, beforeEach, expect, test } from "vitest";
import { buckets, openShop } from "./shop.mjs";

const cluster = await startTestCluster({ buckets });
const shop = openShop(cluster.client);
const stock = cluster.client.jsonBucket("stock");
beforeEach(async () => {
  await cluster.reset();
  await Promise.all([stock.put("tea", 20), stock.put("cake", 1)]);
});
afterAll(() => cluster.close());

test("an address belongs to one user", async () => {
  await shop.register("ada@example.com");
  await expect(shop.register("Ada@example.com")).rejects.toThrow("is taken");
});

test("only one of two users gets the last cake, even while a node is down", async () => {
  const ids = [await shop.register("ada@example.com"), await shop.register("bob@example.com")];
  for (const id of ids) await shop.setCart(id, { tea: 2, cake: 1 });
  await cluster.stopNode("n1");
  const results = await Promise.all(ids.map((id) => shop.checkout(id).catch(({ code }) => code)));
  expect(new Set(results)).toEqual(new Set([1, "counter-limit"]));
  expect([await stock.get("tea"), await stock.get("cake")]).toEqual([18, 0]);
});

test("a user sees the newest ten orders, and erasing the user leaves nothing", async () => {
  const id = await shop.register("ada@example.com");
  for (let count = 0; count < 12; count++) {
    await shop.setCart(id, { tea: 1 });
    await shop.checkout(id);
  }
  const numbers = (await shop.newestOrders(id)).map(({ number }) => number);
  expect(numbers).toEqual([12, 11, 10, 9, 8, 7, 6, 5, 4, 3]);

  await shop.setCart(id, { tea: 1 });
  await shop.erase(id);
  for (const bucket of ["users", "emails", "carts", "orders"])
    expect(await cluster.client.countKeys({ bucket })).toBe(0);
});
