import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import type { Inspector } from "../workload/driver.ts";

/** Of each node of a cluster that a test starts for the fault `kill-worker`. */
export const WORKERS = 2;
const READY_MS_MAX = 5_000;
const POLL_MS = 100;

type Workers = Pick<Inspector, "workers">;

/**
 * Call it before the kill.
 * @returns a function that tells whether a worker has gone since; undefined if none was ready, which proves nothing
 */
export async function watchWorkers(
  inspector: Workers,
): Promise<(() => Promise<boolean>) | undefined> {
  const before = [...(await inspector.workers())];
  if (before.length === 0 || before.some(([, pids]) => pids?.length === 0)) return undefined;
  return async () => {
    const now = await inspector.workers();
    return before.some(([node, pids = []]) =>
      pids.some((pid) => now.get(node)?.includes(pid) === false),
    );
  };
}

/**
 * The node must run on this machine, because its report names the process to kill.
 * @returns a function that tells whether the node has lost that worker; undefined if it has none to kill
 */
export async function killWorker(
  node: string,
  inspector: Workers,
): Promise<(() => Promise<boolean>) | undefined> {
  const pidsNow = async (): Promise<readonly number[] | undefined> =>
    (await inspector.workers()).get(node);
  for (const until = performance.now() + READY_MS_MAX; performance.now() < until;) {
    const [pid] = (await pidsNow()) ?? [];
    if (pid !== undefined) {
      process.kill(pid, "SIGKILL");
      return async () => (await pidsNow())?.includes(pid) !== true;
    }
    await sleep(POLL_MS);
  }
  return undefined;
}
