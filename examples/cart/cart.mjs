// Usage: node cart.mjs add|remove CART ITEM...
import { KvClient } from "quorate-client";

const [command, cart, ...items] = process.argv.slice(2);
if ((command !== "add" && command !== "remove") || cart === undefined || items.length === 0) {
  console.error("usage: node cart.mjs add|remove CART ITEM...");
  process.exit(2);
}

const local = "http://127.0.0.1:7080,http://127.0.0.1:7081,http://127.0.0.1:7082";
await using kv = new KvClient({ endpoints: process.env.KV_ENDPOINTS ?? local });
await kv.counts("carts")[command](cart, items);
