import { execFile } from "node:child_process";
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { KV_PATH, Subprocess, waitFor } from "../../test/support/processes/real-kv.ts";
import { gapsMs } from "./tenures.ts";

/** A program that runs a command under a lock. */
export interface LockTool {
  readonly program: string;
  /** The arguments before the command. */
  readonly args: readonly string[];
  /** Whether all these processes hold the lock or wait for it. */
  readonly areQueued: (processes: readonly Subprocess[]) => Promise<boolean> | boolean;
}

export function kvLock(urls: readonly string[], bucket: string): LockTool {
  return {
    program: KV_PATH,
    args: ["lock", "timed", "-b", bucket, "-e", urls.join(","), "--"],
    areQueued: (processes) =>
      processes.every(({ stderr, stdout }) => /waiting|holding/.test(stderr + stdout)),
  };
}

export function etcdctlLock(url: string): LockTool {
  const endpoints = `--endpoints=${url}`;
  return {
    program: "etcdctl",
    args: [endpoints, "lock", "timed", "--"],
    async areQueued(processes) {
      const args = [endpoints, "get", "timed/", "--prefix", "--keys-only"];
      const { stdout } = await promisify(execFile)("etcdctl", args);
      return stdout.split("timed/").length > processes.length;
    },
  };
}

const SETTLE_MS = 500;
/** The pause lets the previous holder's process exit before the next hand-over. */
const STAMP = 'date +%s%N >>"$0"; sleep 0.1; date +%s%N >>"$0"';
const GATE = 'echo holding; until [ -e "$0" ]; do sleep 0.1; done';

/**
 * Queues processes behind a holder, so that their start-up is not measured, and lets each run one command.
 * @returns the times from the end of one command to the start of the next
 */
export async function timeCommands(
  { program, args, areQueued }: LockTool,
  { processes, folder }: { readonly processes: number; readonly folder: string },
): Promise<readonly number[]> {
  const [gate, stamps] = [join(folder, "gate"), join(folder, "stamps")];
  await Promise.all([gate, stamps].map((file) => rm(file, { force: true })));
  const start = (script: string, file: string): Subprocess =>
    new Subprocess([...args, "sh", "-c", script, file], { command: program });
  const first = start(GATE, gate);
  await first.waitForOutput(/holding/);
  const all = [first, ...Array.from({ length: processes }, () => start(STAMP, stamps))];
  await waitFor(`${program} to queue`, async () => (await areQueued(all)) || undefined);
  await sleep(SETTLE_MS);
  await writeFile(gate, "");
  for (const { exitCode, stderr } of await Promise.all(all.map(({ ended }) => ended))) {
    if (exitCode !== 0) throw new Error(`${program} exited with ${exitCode}: ${stderr}`);
  }
  const pairs = [...(await readFile(stamps, "utf8")).matchAll(/(\d+)\n(\d+)\n/g)];
  return gapsMs(
    pairs.map(([, from, to]) => ({ fromMs: Number(from) / 1e6, untilMs: Number(to) / 1e6 })),
  );
}
