/** `npm run bench -- api`: what each kind of operation costs, beside etcd. It exits with 1 if a row fails. */
import { mkdtempSync } from "node:fs";
import process from "node:process";
import { messageOf } from "../../src/core/errors.ts";
import { kvMain } from "../../test/support/build-of.ts";
import { kvOfCommit } from "../../test/support/previous-release/release.ts";
import { folderPrefix, removeFolder } from "../../test/support/processes/leftovers.ts";
import { provideEtcd } from "../contenders/etcd.ts";
import { thisMachine } from "../machine.ts";
import { writeBlocks } from "../release/page.ts";
import { dataKey } from "./bucket.ts";
import { reads, writes } from "./key-rows.ts";
import { measureRow, sideOf, type Figure, type Side } from "./measure.ts";
import { parseOptions, type ApiOptions } from "./options.ts";
import type { Row } from "./row.ts";
import { startEtcdServers, startQuorateServers, type Servers, type Store } from "./stores.ts";
import { figureText, tableOf } from "./tables.ts";
import { RESTART_ROW } from "./tool-rows.ts";

const STEP_TIMEOUT_MS = 45_000;
const WARM_UP = (["lww", "siblings", "strong"] as const).flatMap((mode) => [
  writes(mode, "replace"),
  reads(mode),
]);
/** The length of each part of the warm-up, which runs twice. */
const WARM_UP_ROUNDS = 4;

/** The cluster that this build is compared with. */
interface Peer {
  readonly servers: Servers<Store>;
  readonly warmUp: readonly (Side | undefined)[];
  sideOf(row: Row): Side | undefined;
}

async function main(): Promise<void> {
  const options = parseOptions(process.argv.slice(2));
  const { before } = options;
  const peerVersion = before === undefined ? `etcd ${provideEtcd()}` : `the build of ${before}`;
  const { cores, cpu, node } = thisMachine();
  const results = new Map<number, ReadonlyMap<Row, readonly Figure[]>>();
  for (const keys of options.sizes) results.set(keys, await measureSize(keys, options));
  const report = [
    `Measured on ${cores} cores (${cpu}), with Node.js ${node.slice(1)} and ${peerVersion}.`,
    tableOf(options.rows, results, before),
  ].join("\n\n");
  console.log(report);
  if (options.write) await writeBlocks({ api: report });
}

/** Each size has new clusters. */
async function measureSize(
  keys: number,
  options: ApiOptions,
): Promise<ReadonlyMap<Row, readonly Figure[]>> {
  const { before = "etcd", nodes, rounds, rows, seconds } = options;
  await using resources = new AsyncDisposableStack();
  const folder = resources.adopt(mkdtempSync(folderPrefix("test")), removeFolder);
  const quorate = resources.use(await startQuorateServers(kvMain(undefined), nodes));
  const peer = await startPeer(options, folder);
  resources.use(peer.servers);
  const plan = { keys, folder, rounds, seconds, timeoutMs: STEP_TIMEOUT_MS };
  const dataSet = Array.from({ length: keys }, (_, nth) => dataKey(nth));
  for (const servers of [quorate, peer.servers]) {
    await using loading = new AsyncDisposableStack();
    const scope = { ...plan, resources: loading, signal: new AbortController().signal };
    await servers.connect(scope).bucket("data").fill(dataSet);
  }
  const results = new Map<Row, readonly Figure[]>();
  let isWarm = false;
  for (const row of rows) {
    if (!isWarm && row !== RESTART_ROW) {
      const sides = [...WARM_UP.map((workload) => sideOf(quorate, workload)), ...peer.warmUp];
      await measureRow(sides, { ...plan, rounds: 1, seconds: WARM_UP_ROUNDS * seconds });
      isWarm = true;
    }
    const figures = await measureRow([sideOf(quorate, row.quorate), peer.sideOf(row)], plan);
    results.set(row, figures);
    logRow(`${keys} keys, ${row.id} (${row.unit})`, ["Quorate", before], figures);
  }
  return results;
}

async function startPeer({ before, nodes }: ApiOptions, folder: string): Promise<Peer> {
  if (before === undefined) {
    const servers = await startEtcdServers(folder);
    // Only Quorate compiles its code while it runs.
    return { servers, warmUp: [], sideOf: (row) => sideOf(servers, row.etcd) };
  }
  const servers = await startQuorateServers(kvOfCommit(before), nodes);
  const warmUp = WARM_UP.map((workload) => sideOf(servers, workload));
  return { servers, warmUp, sideOf: (row) => sideOf(servers, row.quorate) };
}

function logRow(name: string, stores: readonly string[], figures: readonly Figure[]): void {
  const texts = figures.flatMap((figure, at) => {
    if (figure === undefined) return [];
    if (typeof figure === "number") return `${stores[at]} ${figureText(figure)}`;
    process.exitCode = 1;
    return `${stores[at]} failed: ${figure.failure}`;
  });
  console.error(`${process.uptime().toFixed(0)} s: ${name}: ${texts.join("; ")}`);
}

// The servers are killed when this process exits.
process.once("SIGINT", () => process.exit(130));
process.once("SIGTERM", () => process.exit(143));
try {
  await main();
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 2;
}
