/** `npm run bench -- counts`: an addition to a map of counts, beside `update()` of the same items as plain JSON. */
import { parseArgs } from "node:util";
import { KvClient } from "../../src/client/client.ts";
import { startCluster } from "../../test/support/processes/cluster.ts";
import { KV_FLAGS, NODES } from "../contenders/quorate.ts";
import { median } from "../median.ts";
import { atLeastOne } from "../options.ts";

const { values } = parseArgs({ options: { calls: { type: "string", default: "500" } } });
const calls = atLeastOne("calls", values.calls);
const bucket = "carts";

await using cluster = await startCluster({ nodes: NODES, execArgv: KV_FLAGS });
await using kv = new KvClient({ endpoints: cluster.urls });
await kv.admin.putBucket(bucket, { mode: "siblings" });
const counts = kv.counts(bucket);
const json = kv.jsonBucket<Record<string, number>>(bucket);

for (const size of [10, 1_000]) {
  const cart = Object.fromEntries(Array.from({ length: size }, (_, i) => [`product-${i}`, 1]));
  await counts.add(`add/${size}`, cart);
  await json.put(`update/${size}`, cart);
  const contenders = {
    add: (item: string) => counts.add(`add/${size}`, item),
    update: (item: string) =>
      json.update(`update/${size}`, (old = {}) => ({ ...old, [item]: (old[item] ?? 0) + 1 })),
  };
  const times = new Map<string, number[]>();
  // The two alternate, so that a change in the machine's load affects both. The first half is a warm-up.
  for (let call = -calls; call < calls; call++) {
    for (const [name, change] of Object.entries(contenders)) {
      const begunAt = performance.now();
      await change(`product-${Math.abs(call) % size}`);
      if (call >= 0) times.getOrInsert(name, []).push(performance.now() - begunAt);
    }
  }
  for (const [name, ms] of times) {
    const bytes = (await kv.get(`${name}/${size}`, { bucket })).text()?.length;
    console.log(`${size} items, ${name}: median ${median(ms).toFixed(1)} ms, ${bytes} bytes`);
  }
}
