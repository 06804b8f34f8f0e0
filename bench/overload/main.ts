/** `npm run bench -- overload`: successful calls per second with all nodes overloaded, compared with an older commit. */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { messageOf } from "../../src/core/errors.ts";
import { PREVIOUS_COMMIT } from "../../test/support/previous-release/release.ts";
import type { LoadResult } from "../load/load.ts";
import { median } from "../median.ts";
import { atLeastOne, positive } from "../options.ts";
import { Lineup } from "../release/lineup.ts";
import { interleaved, type Driven, type Mix } from "../release/rounds.ts";
import { numberText, ratiosText } from "../release/tables.ts";
import { markdownTable } from "../report/table.ts";
import { CpuQuotas } from "../scaling/cpu-quota.ts";

const MIX: Mix = { name: "half reads", getShare: 0.5, keys: "uniform" };
const WARM_UP_SECONDS = 2;
/** Without their quotas, the nodes finish the backlog of a turn in this time. */
const DRAIN_MS = 300;

/** One load on both builds. */
type Pair = Record<"current" | "before", { driven: Driven; results: LoadResult[] }>;

const lineup = new Lineup();
const quotas = new CpuQuotas();

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      before: { type: "string", default: PREVIOUS_COMMIT },
      rounds: { type: "string", default: "3" },
      seconds: { type: "string", default: "4" },
      callers: { type: "string", default: "512" },
      cores: { type: "string", default: "0.15" },
    },
  });
  const rounds = atLeastOne("rounds", values.rounds);
  const seconds = positive("seconds", values.seconds);
  const connections = atLeastOne("callers", values.callers);
  const cores = values.cores === "all" ? undefined : positive("cores", values.cores);
  const [old, nodes] = [await lineup.nodesAt(values.before), await lineup.nodes()];
  if (cores !== undefined) addQuotas([...nodes.pids, ...old.pids]);
  const pairs: Pair[] = [];
  for (const bucket of ["lww", "strong"] as const) {
    for (const [method, caller] of [
      ["kvClient", "KvClient"],
      ["plainHttp", "plain HTTP"],
    ] as const) {
      const name = `${caller}, ${bucket}`;
      const both = await Promise.all([
        lineup[method](name, nodes, bucket),
        lineup[method](name, old, bucket),
      ]);
      for (const driven of both)
        await driven.drive({ mix: MIX, seconds: WARM_UP_SECONDS, connections });
      pairs.push({
        current: { driven: both[0], results: [] },
        before: { driven: both[1], results: [] },
      });
    }
  }
  for (const { round, mix: pair, contender } of interleaved(rounds, pairs, [
    "current",
    "before",
  ] as const)) {
    const { driven, results } = pair[contender];
    quotas.set(cores);
    const result = await driven.drive({ mix: MIX, seconds, connections });
    quotas.set(undefined);
    results.push(result);
    console.error(`round ${round + 1}, ${driven.name}, ${contender}: ${resultText([result])}`);
    await sleep(DRAIN_MS);
  }
  console.log(
    markdownTable([
      ["successful calls", ...pairs.map(({ current }) => current.driven.name)],
      ["this build", ...pairs.map(({ current }) => resultText(current.results))],
      [values.before, ...pairs.map(({ before }) => resultText(before.results))],
      ["ratio", ...pairs.map(ratioText)],
    ]),
  );
}

function addQuotas(pids: readonly number[]): void {
  try {
    for (const pid of pids) quotas.add(pid);
  } catch (cause) {
    throw new Error(`cannot set CPU quotas (${messageOf(cause)}); use --cores all`, { cause });
  }
}

function successesPerSecond({ perSecond, errors, requests }: LoadResult): number {
  return perSecond * (1 - errors / requests);
}

function resultText(results: readonly LoadResult[]): string {
  const text = (of: (result: LoadResult) => number): string => numberText(median(results.map(of)));
  const failed = text(({ errors, requests }) => (100 * errors) / requests);
  return `${text(successesPerSecond)}/s, ${failed} % failed, p99 ${text(({ p99Ms }) => p99Ms)} ms`;
}

function ratioText({ current, before }: Pair): string {
  const reference = before.results.map(successesPerSecond);
  return ratiosText(
    current.results.map((it, round) => successesPerSecond(it) / (reference[round] ?? Number.NaN)),
  );
}

let stopping: Promise<void> | undefined;
/** A cgroup can be removed only after its process has exited. */
function stop(): Promise<void> {
  return (stopping ??= lineup[Symbol.asyncDispose]().then(() => quotas.remove()));
}

process.once("SIGINT", () => void stop().finally(() => process.exit(130)));
process.once("SIGTERM", () => void stop().finally(() => process.exit(143)));
try {
  await main();
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 1;
} finally {
  await stop();
}
