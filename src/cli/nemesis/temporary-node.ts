import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { LocalNode } from "../../test-bench/nemesis/local-node.ts";
import { STOP_TIMEOUT_MS } from "../dev/occupied.ts";
import { notifyAll, type SupervisedNode } from "../dev/supervised-node.ts";

const READY_TIMEOUT_MS = 60_000;
const POLL_MS = 50;
const POLL_TIMEOUT_MS = 1_000;

/** A node of a temporary cluster, for the faults that act on its process and its files. */
export function localNodeOf(node: SupervisedNode, all: readonly SupervisedNode[]): LocalNode {
  const { id, url, member, logFile } = node.about;
  if (member === undefined) throw new Error(`${id} has no data directory`);
  return {
    id,
    url,
    data: member.dataFolder,
    mayExit: false,
    get running() {
      return node.process.running;
    },
    async start(options) {
      await node.startAgain(options?.env);
      notifyAll(all);
    },
    stop: () => node.process.stop(STOP_TIMEOUT_MS),
    kill: () => node.kill(),
    pause: () => node.pause(),
    resume: () => node.resume(),
    async restart() {
      await this.stop();
      await this.start();
      await this.waitReady();
    },
    async ended() {
      const { process } = node;
      await process.ended;
      return { code: process.exitCode };
    },
    async waitReady(timeoutMs = READY_TIMEOUT_MS) {
      const deadline = performance.now() + timeoutMs;
      while (!(await isReady(url))) {
        if (!this.running) throw new Error(`${id} ${await node.process.ended} before it was ready`);
        if (performance.now() > deadline)
          throw new Error(`${id} was not ready within ${timeoutMs / 1_000} s`);
        await sleep(POLL_MS);
      }
    },
    log: () => readFileSync(logFile, "utf8"),
  };
}

function isReady(url: string): Promise<boolean> {
  return fetch(`${url}/readyz`, { signal: AbortSignal.timeout(POLL_TIMEOUT_MS) })
    .then((response) => response.arrayBuffer().then(() => response.ok))
    .catch(() => false);
}
