// The shop's process in shop-kills.alone.test.ts: each user checks out until it has the given number of orders.
import { KvClient, KvError } from "quorate";
import { openShop } from "../../../examples/shop/shop.mjs";

const [orders, products, ...ids] = process.argv.slice(2);
const kv = new KvClient({ endpoints: process.env.KV_ENDPOINTS });
const shop = openShop(kv);

async function keepBuying(id) {
  for (;;) {
    try {
      if ((await kv.jsonBucket("users").get(id)).orders >= Number(orders)) return;
      const chosen = products
        .split(",")
        .toSorted(() => Math.random() - 0.5)
        .slice(0, 2);
      await shop.setCart(id, { [chosen[0]]: 1, [chosen[1]]: 1 + Math.floor(Math.random() * 3) });
      console.log("checked out", await shop.checkout(id));
    } catch (error) {
      if (!(error instanceof KvError) || error.code === "counter-limit") throw error;
      console.error(error.code);
    }
  }
}
await Promise.all(ids.map(keepBuying));
await kv.close();
