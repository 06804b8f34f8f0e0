import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";
import type { LevelOptions } from "./level-options.ts";

/** The URL of LevelDB's binding. It is resolved here because the child's script is not a file and cannot resolve it. */
const BINDING = pathToFileURL(createRequire(import.meta.url).resolve("level")).href;

/**
 * Ends the child with its parent. Otherwise it would outlive a killed node, and the next start would
 * find the database in use.
 */
const END_WITH_PARENT = `
process.stdin.on("end", () => process.kill(process.pid, "SIGKILL")).resume().unref();
`;

const COMPACT = `
const [binding, path, options, trialMs] = process.argv.slice(1);
const { readFileSync } = await import("node:fs");
const { Level } = await import(binding);
const db = new Level(path, { ...JSON.parse(options), keyEncoding: "buffer", createIfMissing: false });
await db.open();
setTimeout(function stop() {
  if (readFileSync(path + "/LOG").includes("compacted to: ")) process.kill(process.pid, "SIGKILL");
  else setTimeout(stop, 100).unref();
}, Number(trialMs)).unref();
await db.compactRange(Buffer.of(0), Buffer.of(255, 255));
await db.close();
`;

const REPAIR = `
const [binding, ...paths] = process.argv.slice(1);
const { Level } = await import(binding);
for (const path of paths) {
  await Level.repair(path);
  console.log(path);
}
`;

/**
 * After this time a trial stops and the database counts as harmless, but not before LevelDB has completed one
 * compaction. Otherwise, on a slow disk, every trial could stop short of the same corrupt key.
 */
const TRIAL_MS = 60_000;
const COMPACT_MS_MAX = 600_000;
const REPAIR_MS_MAX = 600_000;
/** How many folders one child repairs: their names must fit on a command line. */
const FOLDERS_AT_ONCE = 200;

/**
 * Signals of a crash: a failed assertion, an invalid pointer, a sector that cannot be read (tables
 * are mapped into memory).
 */
const CRASH_SIGNALS: ReadonlySet<NodeJS.Signals> = new Set(["SIGABRT", "SIGSEGV", "SIGBUS"]);

interface Ended {
  readonly signal: NodeJS.Signals | null;
  readonly output: string;
}

/**
 * Compacts a database in a child process. If corruption has put keys out of order, an assertion in LevelDB's table
 * builder aborts the process that compacts them.
 * @returns whether the child crashed.
 */
export async function diesCompacting(
  path: string,
  options: Partial<LevelOptions> = {},
  trialMs: number = TRIAL_MS,
): Promise<boolean> {
  const { signal } = await run(
    COMPACT,
    [path, JSON.stringify(options), String(trialMs)],
    COMPACT_MS_MAX,
  );
  return signal !== null && CRASH_SIGNALS.has(signal);
}

/**
 * Repairs each database separately, in child processes.
 * @returns the paths that were repaired; LevelDB aborts or fails on the others
 */
export async function repairEach(paths: readonly string[]): Promise<readonly string[]> {
  const repaired: string[] = [];
  let rest = [...paths];
  // The loop terminates, because each iteration drops at least the path at which the child stopped.
  while (rest.length > 0) {
    const some = rest.slice(0, FOLDERS_AT_ONCE);
    const { output } = await run(REPAIR, some, REPAIR_MS_MAX);
    const done = new Set(output.split("\n"));
    const failed = some.find((path) => !done.has(path));
    repaired.push(...some.filter((path) => done.has(path)));
    rest = rest.slice(failed === undefined ? some.length : some.indexOf(failed) + 1);
  }
  return repaired;
}

function run(script: string, args: readonly string[], timeoutMs: number): Promise<Ended> {
  const child = spawn(
    process.execPath,
    ["--input-type=module", "--eval", END_WITH_PARENT + script, BINDING, ...args],
    { stdio: ["pipe", "pipe", "ignore"], timeout: timeoutMs, killSignal: "SIGKILL" },
  );
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (chunk: string) => (output += chunk));
  return new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("close", (_code, signal) => resolve({ signal, output }));
  });
}
