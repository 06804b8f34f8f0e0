import { hasCode } from "quorate";

/** @import { JsonBucket, KvClient } from "quorate" */
/** @typedef {Record<string, number>} Items quantities by product */

const strong = { mode: "strong" };
// A user's orders are one partition key, so the newest ten are a single range read.
const ranged = { ...strong, partitionSegments: 1 };
export const buckets = {
  users: strong,
  emails: strong,
  carts: strong,
  stock: strong,
  orders: ranged,
};

/** @param {KvClient} kv */
export function openShop(kv) {
  /** @type {JsonBucket<{ email: string, orders: number }>} */
  const users = kv.jsonBucket("users");
  /** @type {JsonBucket<Items>} */
  const carts = kv.jsonBucket("carts");
  /** @type {JsonBucket<{ number: number, items: Items }>} */
  const orders = kv.jsonBucket("orders");
  return {
    /** @param {string} address @returns the new user's id */
    async register(address) {
      const [id, email] = [crypto.randomUUID(), address.toLowerCase()];
      const tx = kv.transaction().put(email, id, { bucket: "emails", ifAbsent: true });
      tx.in(users).put(id, { email, orders: 0 });
      await tx.commit().catch((error) => {
        throw hasCode(error, "condition-unmet") ? new Error(`${email} is taken`) : error;
      });
      return id;
    },

    /** @param {string} id @param {Items} items */
    setCart: (id, items) =>
      kv.transact(async (tx) => {
        if (!(await tx.in(users).get(id))) throw new Error("no such user");
        if (Object.values(items).some((count) => count < 1)) throw new Error("invalid quantity");
        tx.in(carts).put(id, items);
      }),

    /** Safe to repeat, because it empties the cart. Fails with `counter-limit` if a product is sold out. */
    checkout: (/** @type {string} */ id) =>
      kv.transact(async (tx) => {
        const [user, items] = await Promise.all([tx.in(users).get(id), tx.in(carts).get(id)]);
        if (!user || !items) return undefined;
        const number = user.orders + 1;
        for (const [product, count] of Object.entries(items))
          tx.increment(product, { bucket: "stock", by: -count, min: 0 });
        tx.in(orders).put(`${id}/${String(number).padStart(9, "0")}`, { number, items });
        tx.in(users).put(id, { ...user, orders: number });
        tx.in(carts).delete(id);
        return number;
      }),

    /** @param {string} id */
    async newestOrders(id) {
      const newest = [];
      for await (const { value } of orders.listEntries({
        prefix: `${id}/`,
        reverse: true,
        limit: 10,
      }))
        newest.push(value);
      return newest;
    },

    /** No order can be added once the user is gone. Repeat the call if it fails. @param {string} id */
    async erase(id) {
      await kv.transact(async (tx) => {
        const user = await tx.in(users).get(id);
        if (!user) return;
        tx.delete(user.email, { bucket: "emails" });
        tx.in(users).delete(id);
        tx.in(carts).delete(id);
      });
      await orders.deletePrefix(`${id}/`);
    },
  };
}
