/** `npm run bench -- checkouts`: transactions on one stock key, in this build and in the previous release. */
import { parseArgs } from "node:util";
import { KvClient } from "../../src/client/client.ts";
import { untilFinalised } from "../../test/e2e/backup/until-final.ts";
import { PREVIOUS_VERSION, previousRelease } from "../../test/support/previous-release/release.ts";
import { startCluster, type Cluster } from "../../test/support/processes/cluster.ts";
import { KV_FLAGS, NODES } from "../contenders/quorate.ts";
import { drive, isExact } from "../counter/load.ts";
import { median } from "../median.ts";
import { atLeastOne, positive } from "../options.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "5" },
    rounds: { type: "string", default: "5" },
    clients: { type: "string", default: "32" },
  },
});
const seconds = positive("seconds", values.seconds);
const rounds = atLeastOne("rounds", values.rounds);
const clients = atLeastOne("clients", values.clients);
const bucket = "shop";
const STOCK = 1_000_000_000;

/** Each round has its own stock key, because the key's place in the lock order matters. @returns checkouts per second */
async function measure(name: string, cluster: Cluster, round: number): Promise<number> {
  await using kv = new KvClient({ endpoints: cluster.urls });
  const stock = `stock/${round}`;
  await kv.put(stock, String(STOCK), { bucket });
  let orders = 0;
  const checkout = async (): Promise<number> => {
    const order = orders++;
    await kv
      .transaction()
      .increment(stock, { bucket, by: -1, min: 0 })
      .put(`order/${round}/${order}`, "1 apple", { bucket, ifAbsent: true })
      .commit();
    return order;
  };
  const sold = {
    clients: Array.from({ length: clients }, () => checkout),
    read: async () => STOCK - Number((await kv.getAtomically([stock], { bucket }))[0]?.text()),
    pids: Object.values(cluster.nodes).map(({ pid }) => pid),
  };
  const run = await drive(sold, seconds);
  console.log(
    `${round === 0 ? "warm-up" : `round ${round}`}, ${name}: ${run.perSecond.toFixed(0)} checkouts/s, p99 ${run.p99Ms.toFixed(0)} ms, ${run.cpuUs?.servers.toFixed(0)} µs of CPU time each, ${run.unknown + run.notApplied} failed, stock ${isExact(run) ? "correct" : "WRONG"}`,
  );
  if (!isExact(run)) process.exitCode = 1;
  return run.perSecond;
}

const options = { nodes: NODES, execArgv: KV_FLAGS };
await using previous = await startCluster({ ...options, main: () => previousRelease().main });
await using current = await startCluster(options);
for (const cluster of [previous, current]) {
  await using kv = new KvClient({ endpoints: cluster.urls });
  await untilFinalised(cluster, kv);
  await kv.admin.putBucket(bucket, { mode: "strong" });
}
const ratios: number[] = [];
for (let round = 0; round <= rounds; round++) {
  const before = await measure(PREVIOUS_VERSION, previous, round);
  const after = await measure("this build", current, round);
  if (round > 0) ratios.push(after / before);
}
const range = `${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)}`;
console.log(`rate relative to ${PREVIOUS_VERSION}: ${median(ratios).toFixed(2)} (${range})`);
