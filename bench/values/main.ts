/**
 * `npm run bench -- values`: the CPU time that values of several sizes cost one replica, stored inline and with
 * key-value separation ("apart" in the output). `SEPARATED_BYTES_MIN` should be the size at which separation stops
 * being more expensive. All threads are counted, including LevelDB's. The records are on disk, only LevelDB and the
 * operating system cache them, and nothing waits for an fsync.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import { median } from "../median.ts";
import { atLeastOne } from "../options.ts";
import { openReplica } from "./one-replica.ts";
import type { Work } from "./one-replica.ts";

const SIZES_KIB = [4, 16, 32, 64, 1_024];
/** Interleaved, so that other load on the machine affects both equally. */
const ARRANGEMENTS = { inline: Infinity, apart: 0 };
const ROUND_MS = 100;
/** Writes come last, because LevelDB keeps compacting afterwards. */
const WORKS: readonly Work[] = ["get", "digest", "scan", "put"];

const { values } = parseArgs({ options: { rounds: { type: "string", default: "7" } } });
const rounds = atLeastOne("rounds", values.rounds);

/** Microseconds of CPU time for one piece of the work. */
async function costOf(work: () => Promise<number>): Promise<number> {
  const end = performance.now() + ROUND_MS;
  const before = process.cpuUsage();
  let count = 0;
  while (performance.now() < end) count += await work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

const folder = await mkdtemp(join(tmpdir(), "quorate-values-"));
try {
  console.log("µs of CPU time a key: inline / apart, the median of rounds taken in turns");
  console.log(["KiB", ...WORKS].map((title) => title.padStart(17)).join(""));
  for (const kib of SIZES_KIB) {
    const replicas = await Promise.all(
      Object.entries(ARRANGEMENTS).map(([name, apartBytesMin]) =>
        openReplica(join(folder, `${name}-${kib}`), { valueBytes: kib * 1_024, apartBytesMin }),
      ),
    );
    const cells = [String(kib)];
    for (const work of WORKS) {
      const costs: number[][] = replicas.map(() => []);
      for (let round = 0; round <= rounds; round++) {
        for (const [i, replica] of replicas.entries()) {
          const cost = await costOf(() => replica.works[work]());
          // The first round warms up.
          if (round > 0) costs[i]?.push(cost);
        }
      }
      cells.push(costs.map((some) => median(some).toFixed(0)).join(" / "));
    }
    console.log(cells.map((cell) => cell.padStart(17)).join(""));
    for (const { close } of replicas) await close();
  }
} finally {
  await rm(folder, { recursive: true });
}
