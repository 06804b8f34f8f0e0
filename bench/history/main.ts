/** `npm run bench -- history`: what a history adds to an overwrite, and how a key with many versions is paged. */
import { randomBytes } from "node:crypto";
import { parseArgs } from "node:util";
import { Pool } from "undici";
import { startCluster } from "../../test/support/processes/cluster.ts";
import { createBucket, KV_FLAGS, NODES } from "../contenders/quorate.ts";
import { median } from "../median.ts";
import { atLeastOne } from "../options.ts";
import { anonymousBytesOf, preciseCpuSeconds } from "../processes.ts";

const { values } = parseArgs({
  options: {
    mode: { type: "string", default: "lww" },
    rounds: { type: "string", default: "5" },
    versions: { type: "string", default: "100000" },
  },
});
const rounds = atLeastOne("rounds", values.rounds);
const versions = atLeastOne("versions", values.versions);
const CLIENTS = 64;
const KEYS = 256;
const SIZES = [
  { valueBytes: 100, puts: 4_096 },
  { valueBytes: 65_536, puts: 512 },
];

await using cluster = await startCluster({ nodes: NODES, execArgv: KV_FLAGS });
const pids = Object.values(cluster.nodes).map(({ pid }) => pid);
const [url = ""] = cluster.urls;
const pool = new Pool(url, { connections: CLIENTS });
const properties = {
  mode: values.mode,
  ...(values.mode === "siblings" && { blindWrites: "overwrite" }),
};
await createBucket(url, "plain", properties);
await createBucket(url, "history", { ...properties, historySeconds: 86_400 });

async function request(method: "GET" | "PUT", path: string, body?: Uint8Array): Promise<string> {
  const response = await pool.request({ method, path, body: body ?? null });
  const text = await response.body.text();
  if (response.statusCode >= 300) throw new Error(`${method} ${path}: ${text}`);
  return text;
}

/** @returns the CPU time of all nodes per put, in microseconds */
async function overwrite(
  pathOf: (i: number) => string,
  puts: number,
  valueBytes: number,
): Promise<number> {
  const before = preciseCpuSeconds(pids);
  let sent = 0;
  const client = async (): Promise<void> => {
    while (sent < puts) await request("PUT", pathOf(sent++), randomBytes(valueBytes));
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  return ((preciseCpuSeconds(pids) - before) * 1e6) / puts;
}

for (const { puts, valueBytes } of SIZES) {
  const costs = { plain: [] as number[], history: [] as number[] };
  // The first round creates the keys, and warms the nodes up.
  for (let round = 0; round <= rounds; round++) {
    for (const [bucket, list] of Object.entries(costs)) {
      const cost = await overwrite(
        (i) => `/v1/kv/${bucket}/${valueBytes}-${i % KEYS}`,
        puts,
        valueBytes,
      );
      if (round > 0) list.push(cost);
    }
  }
  const [plain, history] = [median(costs.plain), median(costs.history)];
  console.log(
    `overwrite of ${valueBytes} bytes: ${plain.toFixed(0)} µs, with a history ${history.toFixed(0)} µs (${(history / plain).toFixed(2)} times)`,
  );
}

await overwrite(() => "/v1/kv/history/busy", versions, 100);
const memory = (): number => Math.max(...pids.map(anonymousBytesOf)) / 2 ** 20;
const [begun, memoryBefore] = [performance.now(), memory()];
let [count, memoryPeak] = [0, memoryBefore];
for (let cursor: string | null | undefined; cursor !== null;) {
  const query = cursor === undefined ? "" : `&cursor=${cursor}`;
  const text = await request("GET", `/v1/history/history?key=busy&limit=1000${query}`);
  const page = JSON.parse(text) as { versions: readonly unknown[]; cursor?: string | null };
  count += page.versions.length;
  cursor = page.cursor ?? null;
  memoryPeak = Math.max(memoryPeak, memory());
}
console.log(
  `${count} versions of one key listed in ${((performance.now() - begun) / 1_000).toFixed(1)} s; the largest node grew from ${memoryBefore.toFixed(0)} to ${memoryPeak.toFixed(0)} MiB`,
);
await pool.close();
