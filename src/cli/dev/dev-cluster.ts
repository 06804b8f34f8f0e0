import { setTimeout as sleep } from "node:timers/promises";
import type { KvClient } from "../../client/client.ts";
import { KvError } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { openClient } from "../open-client.ts";
import { DevControl, type DevEvent } from "./dev-control.ts";
import type { DevNode } from "./dev-node.ts";
import type { NodeProcess } from "./node-process.ts";
import { SupervisedNode, notifyAll, type NodeProcessOptions } from "./supervised-node.ts";

/** Only ends a hang. Under emulation on a busy machine, three nodes can take two minutes. */
const READY_TIMEOUT_MS = 180_000;
const POLL_MS = 100;
const POLL_TIMEOUT_MS = 1_000;

export class DevCluster {
  readonly nodes: readonly SupervisedNode[];
  #control: DevControl | undefined;

  private constructor(nodes: readonly SupervisedNode[]) {
    this.nodes = nodes;
  }

  static start(nodes: readonly DevNode[], options: NodeProcessOptions): DevCluster {
    const all = nodes.map((node) => new SupervisedNode(node, options));
    for (const node of all) node.start();
    notifyAll(all);
    return new DevCluster(all);
  }

  /** Waits until all nodes are ready. @throws CliError if a node exits or is not ready in time. */
  async ready(signal: AbortSignal): Promise<void> {
    await using client = await openClient({
      endpoints: this.nodes.map(({ about }) => about.url).join(","),
    });
    const deadline = performance.now() + READY_TIMEOUT_MS;
    for (const node of this.nodes) {
      const { id, logFile } = node.about;
      while (!(await isReady(client, node.process, signal))) {
        const ended = this.nodes.find(({ state }) => state === "ended");
        if (ended !== undefined) throw await endedEarly(ended.process);
        if (performance.now() > deadline) {
          throw new CliError(
            EXIT.internal,
            `${id} was not ready within ${READY_TIMEOUT_MS / 1000} s`,
            `Its log: ${logFile}`,
          );
        }
        await sleep(POLL_MS, undefined, { signal });
      }
    }
  }

  /**
   * Serves the consoles' control requests (kill, pause, resume, start) and reports node events.
   * Resolves when no node is left.
   */
  watch(report: (event: DevEvent) => Promise<void>): Promise<void> {
    this.#control = new DevControl(this.nodes, report);
    return this.#control.run();
  }

  /** @returns the ids of those that had to be killed. */
  async stop(): Promise<readonly string[]> {
    // Close first, or a console could start a node after the stop signals have been sent.
    await this.#control?.close();
    const running = this.nodes.filter((node) => node.running);
    const exits = await Promise.all(running.map((node) => node.stop()));
    return running.filter((_, at) => exits[at]?.signal === "SIGKILL").map(({ id }) => id);
  }
}

/** Whether the node is ready and reaches every other member, so that the first request finds a complete cluster. */
async function isReady(client: KvClient, node: NodeProcess, signal: AbortSignal): Promise<boolean> {
  if (!node.isServing) return false;
  node.send({ kind: "probe" });
  try {
    const { ready } = await client.admin.ready(node.about.url, {
      signal,
      timeoutMs: POLL_TIMEOUT_MS,
    });
    return ready && node.hasJoined;
  } catch (error) {
    if (error instanceof KvError) return false;
    throw error;
  }
}

async function endedEarly(node: NodeProcess): Promise<CliError> {
  const lines = await node.lastLines();
  const { id, logFile } = node.about;
  return new CliError(
    EXIT.internal,
    `${id} ${await node.ended} before it was ready`,
    [`Its log, ${logFile}, ends with:`, ...lines].join("\n  "),
  );
}
