import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { slowFsyncs } from "../../test/jepsen-like/nemesis/fsync.ts";
import { familyOf } from "../processes.ts";
import { countFailure, newTally, runCallers, type Tally } from "./callers.ts";
import type { Condition } from "./conditions.ts";
import type { Setup } from "./setup.ts";
import type { Result } from "./verdict.ts";

const WARM_UP_SECONDS = 3;
const TROUBLE = { afterMs: 2_000, stallMs: 3_000, slowFsyncMs: 400, importRows: 100_000 };

/** Warms the cluster up, and runs the condition's load for `seconds`. */
export async function runCondition(
  condition: Condition,
  setup: Setup,
  seconds: number,
): Promise<Result> {
  const { cluster, direct, quotas, target } = setup;
  if (condition.isNew !== true) {
    const warmUp = { seconds: WARM_UP_SECONDS, tally: newTally(), target: direct };
    await Promise.all([
      runCallers({ waiting: 32 }, warmUp),
      runCallers({ waiting: 16, bucket: "strong" }, warmUp),
    ]);
  }
  if (condition.trouble === "import") await writeFile(importFile(setup), importRows());
  if (condition.cores !== undefined) {
    for (const pid of familyOf(Object.values(cluster.nodes).map((node) => node.pid)))
      quotas.add(pid);
    quotas.set(condition.cores);
  }
  const tally = newTally();
  const began = performance.now();
  const load = Promise.all(
    condition.callers.map((one) => runCallers(one, { seconds, tally, target })),
  );
  const tookMs = load.then(() => performance.now() - began);
  await Promise.all([load, causeTrouble(condition, setup, { load, tally })]);
  quotas.set(undefined);
  const sorted = tally.latenciesMs.toSorted((a, b) => a - b);
  return {
    successes: sorted.length,
    failures: tally.failures,
    perSecond: (1_000 * sorted.length) / (await tookMs),
    p99Ms: sorted[Math.floor(0.99 * sorted.length)] ?? Number.NaN,
  };
}

async function causeTrouble(
  { trouble }: Condition,
  setup: Setup,
  { load, tally }: { readonly load: Promise<unknown>; readonly tally: Tally },
): Promise<void> {
  await sleep(TROUBLE.afterMs);
  switch (trouble) {
    case "slow-disk":
      return delayFsyncs(setup, TROUBLE.slowFsyncMs, () => load);
    case "disk-stall":
      return delayFsyncs(setup, TROUBLE.stallMs, () => sleep(TROUBLE.stallMs));
    case "freeze":
      setup.cluster.node("n1").pause();
      await sleep(TROUBLE.stallMs);
      return setup.cluster.node("n1").resume();
    case "import":
      return runImport(setup, tally);
    case undefined:
  }
}

async function delayFsyncs(
  { cluster }: Setup,
  delayMs: number,
  until: () => Promise<unknown>,
): Promise<void> {
  const faults = await Promise.all(
    Object.values(cluster.nodes).map(({ pid }) => slowFsyncs(pid, { delayMs })),
  );
  await until();
  for (const fault of faults) await fault[Symbol.asyncDispose]();
}

async function runImport(setup: Setup, tally: Tally): Promise<void> {
  const args = [setup.main, "import", importFile(setup), "-e", setup.direct.urls.join(",")];
  const [code] = await once(spawn(process.execPath, args, { stdio: "ignore" }), "exit");
  // Which rows it has stored is unknown.
  if (code !== 0) for (let row = 0; row < TROUBLE.importRows; row++) countFailure(tally, "import");
}

function importFile({ cluster }: Setup): string {
  return join(cluster.folder, "rows.jsonl");
}

function importRows(): string {
  const row = (nth: number): string =>
    JSON.stringify({ key: `row${nth}`, value: randomBytes(75).toString("base64") });
  return Array.from({ length: TROUBLE.importRows }, (_, nth) => `${row(nth)}\n`).join("");
}
