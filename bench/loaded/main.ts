/**
 * `npm run bench -- loaded`: the CPU time per client request on the coordinator's main thread. Each `--build FOLDER`
 * adds a build of this project. The builds run in interleaved rounds, so their ratio is valid on a shared machine too.
 */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { NODES, quorateTarget, startCluster } from "../contenders/quorate.ts";
import type { Cluster } from "../contenders/quorate.ts";
import { drive } from "../load/drive.ts";
import { keySetOf } from "../load/keys.ts";
import { fill } from "../load/loops.ts";
import type { Op } from "../load/template.ts";
import { atLeastOne, positive } from "../options.ts";
import { threadsOf } from "../processes.ts";
import { ROOT } from "../root.ts";

const { values } = parseArgs({
  options: {
    build: { type: "string", multiple: true, default: [ROOT] },
    seconds: { type: "string", default: "1" },
    rounds: { type: "string", default: "16" },
    port: { type: "string", default: "17080" },
  },
});
const seconds = positive("seconds", values.seconds);
const rounds = atLeastOne("rounds", values.rounds);
const VALUE_BYTES = 100;
const KEY_SET = keySetOf(VALUE_BYTES);
const WARM_UP_SECONDS = 2;

interface Build {
  readonly folder: string;
  readonly cluster: Cluster;
  /** The node that takes the load. */
  readonly pid: number;
  readonly samples: Record<Op, Sample[]>;
}

/** Figures per request. */
interface Sample {
  readonly mainMicros: number;
  readonly otherMicros: number;
}

async function start(folder: string, nth: number): Promise<Build> {
  const cluster = await startCluster(Number(values.port) + nth * NODES, { root: folder });
  const pid = Number(await readFile(join(cluster.folders[0] ?? "", "n1.pid"), "utf8"));
  return { folder, cluster, pid, samples: { get: [], put: [] } };
}

function load({ cluster }: Build, op: Op, forSeconds: number) {
  const target = quorateTarget(cluster.urls[0] ?? "", {
    quorum: "quorum",
    valueBytes: VALUE_BYTES,
  });
  const getShare = op === "get" ? 1 : 0;
  return drive({ target, keySet: KEY_SET, keys: "uniform", getShare, seconds: forSeconds });
}

async function sample(build: Build, op: Op): Promise<void> {
  const before = threadsOf(build.pid);
  const { requests, errors } = await load(build, op, seconds);
  if (errors > 0) throw new Error(`${errors} errors`);
  const after = threadsOf(build.pid);
  const micros = (thread: "main" | "others"): number =>
    ((after[thread] - before[thread]) * 1e6) / requests;
  build.samples[op].push({ mainMicros: micros("main"), otherMicros: micros("others") });
}

/** Other programs on the machine can only increase the time of a request. */
function lowerQuartile(numbers: readonly number[]): number {
  return numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 4)] ?? Number.NaN;
}

function print(builds: readonly Build[]): void {
  console.log(
    `${rounds} rounds of ${seconds} s, 64 connections to one node, values of ${VALUE_BYTES} bytes; lower quartiles of the CPU time of a request`,
  );
  for (const op of ["get", "put"] as const) {
    const mainOf = ({ samples }: Build): number =>
      lowerQuartile(samples[op].map(({ mainMicros }) => mainMicros));
    for (const build of builds) {
      const main = mainOf(build);
      const others = lowerQuartile(build.samples[op].map(({ otherMicros }) => otherMicros));
      const ratio = main / mainOf(builds[0] ?? build);
      console.log(
        `${op.toUpperCase()}: main thread ${main.toFixed(1)} µs (${ratio.toFixed(3)} of the first build's), other threads ${others.toFixed(1)} µs, ${build.folder}`,
      );
    }
  }
}

const builds: Build[] = [];
try {
  for (const [nth, folder] of values.build.entries()) builds.push(await start(folder, nth));
  for (const { cluster } of builds) {
    const [url = ""] = cluster.urls;
    await fill(quorateTarget(url, { quorum: "quorum", valueBytes: VALUE_BYTES }), KEY_SET);
  }
  for (const op of ["get", "put"] as const) {
    for (const build of builds) await load(build, op, WARM_UP_SECONDS);
    for (let round = 0; round < rounds; round += 1) {
      // Reverse the order of the builds in every other round.
      for (const build of round % 2 === 0 ? builds : builds.toReversed()) await sample(build, op);
    }
  }
  print(builds);
} finally {
  for (const { cluster } of builds) await cluster.stop();
}
