import { randomInt } from "node:crypto";
import { rmSync } from "node:fs";
import { copyFile, mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import process from "node:process";
import { variableOf } from "../../core/config/config.ts";
import { messageOf } from "../../core/errors.ts";
import { between } from "../../test-bench/links/grudges.ts";
import type { Link } from "../../test-bench/links/links.ts";
import { Proxies } from "../../test-bench/links/proxies.ts";
import { clusterControl, type ClusterControl } from "../../test-bench/nemesis/cluster-control.ts";
import { NemesisError, type Action } from "../../test-bench/nemesis/fault-actions.ts";
import {
  DISK_LOSS_OPTIONS,
  DISK_LOSSES,
  KILL_WORKER,
} from "../../test-bench/nemesis/local-faults.ts";
import { WallClocks } from "../../test-bench/nemesis/wall-clocks.ts";
import { WORKERS } from "../../test-bench/nemesis/workers.ts";
import { busyAddresses } from "../dev/busy-addresses.ts";
import { DevCluster } from "../dev/dev-cluster.ts";
import { waitUntilServing } from "../dev/dev-control.ts";
import { DevDirectory } from "../dev/dev-directory.ts";
import { planNodes, writeConfigs, type DevNode } from "../dev/dev-node.ts";
import { notifyAll } from "../dev/supervised-node.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import type { Shell } from "../shell.ts";

/** Below the ephemeral port range, so that no outgoing connection takes a port before its node listens. */
const PORT_MIN = 30_000;
const PORT_MAX = 32_000;
const PORT_ATTEMPTS = 100;

export interface TemporaryCluster {
  readonly endpoints: readonly string[];
  readonly control: ClusterControl;
  /** Copies the nodes' logs into the folder. */
  saveLogs(folder: string): Promise<void>;
}

interface TemporaryOptions {
  readonly count: number;
  /** The client port of the first node. Default: free ports. */
  readonly port?: number | undefined;
  /** Some faults need nodes that were started for them. */
  readonly faults?: readonly string[] | undefined;
}

/** Runs local nodes whose peer links pass through proxies, and afterwards removes them with all their files. */
export async function withTemporaryCluster<T>(
  { count, port, faults = [] }: TemporaryOptions,
  { mainFile, signal }: Pick<Shell, "mainFile" | "signal">,
  use: (cluster: TemporaryCluster) => Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), "kv-test-cluster-")).catch((error: unknown) => {
    throw fileError("write", tmpdir(), error);
  });
  let cluster: DevCluster | undefined;
  // Synchronous, because a second Ctrl-C exits immediately. The data is discarded, so nodes need not drain.
  const destroy = (): void => {
    for (const node of cluster?.nodes ?? []) node.signal("SIGKILL");
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  };
  process.once("exit", destroy);
  try {
    const directory = new DevDirectory(folder);
    const workers = faults.includes(KILL_WORKER.name) ? String(WORKERS) : undefined;
    const plan = (first: number): readonly DevNode[] =>
      planNodes(directory, { coordinators: 0, nodes: count, port: first, workers });
    const nodes = await (port === undefined ? planOnFreePorts(plan) : requireFree(plan(port)));
    const ids = nodes.map(({ id }) => id);
    await using proxies = await Proxies.start(ids);
    const { dial } = proxies.placement;
    // A node gossips its own entry, so that entry names a proxy too, or peers would bypass the partition.
    const otherThan = (id: string): string => ids.find((other) => other !== id) ?? id;
    await writeConfigs(nodes, directory, await directory.identity(count), (from, to, address) =>
      count === 1 ? address : dial(from === to ? otherThan(to) : from, to, address),
    );
    const clocks = new WallClocks(ids, folder);
    const forDiskLoss = faults.some((name) => DISK_LOSSES.has(name)) && {
      [variableOf("requestTimeoutMaxMs")]: DISK_LOSS_OPTIONS.requestTimeoutMaxMs,
    };
    cluster = DevCluster.start(nodes, {
      mainFile,
      verbose: false,
      execArgv: faults.includes("clock") ? clocks.execArgv : [],
      env: (id) => ({ ...clocks.env(id), ...forDiskLoss }),
    });
    try {
      await cluster.ready(signal);
      const endpoints = nodes.map(({ url }) => url);
      const control = controlOf(cluster, proxies, clocks);
      try {
        return await use({ endpoints, control, saveLogs: (to) => saveLogs(nodes, to) });
      } finally {
        // A start that is still under way would leave a process behind.
        await control.close().catch(() => undefined);
      }
    } finally {
      // Before the proxies close, because they wait for their connections.
      await Promise.all(cluster.nodes.map((node) => node.kill()));
    }
  } finally {
    process.off("exit", destroy);
    destroy();
  }
}

async function planOnFreePorts(
  plan: (port: number) => readonly DevNode[],
): Promise<readonly DevNode[]> {
  for (let attempt = 0; attempt < PORT_ATTEMPTS; attempt++) {
    const nodes = plan(randomInt(PORT_MIN, PORT_MAX));
    if ((await busyPorts(nodes)).length === 0) return nodes;
  }
  throw new CliError(EXIT.internal, `no free loopback ports between ${PORT_MIN} and ${PORT_MAX}`);
}

async function requireFree(nodes: readonly DevNode[]): Promise<readonly DevNode[]> {
  const busy = await busyPorts(nodes);
  if (busy.length === 0) return nodes;
  const advice = "Choose another --port, or omit it to get free ports.";
  throw new CliError(EXIT.internal, `cannot listen on port ${busy.join(", ")}`, advice);
}

async function busyPorts(nodes: readonly DevNode[]): Promise<readonly number[]> {
  const addresses = nodes.flatMap(({ listen, member }) =>
    member === undefined ? [listen] : [listen, member.peerListen],
  );
  return (await busyAddresses(addresses)).map(({ port }) => port);
}

function controlOf({ nodes }: DevCluster, proxies: Proxies, clocks: WallClocks): ClusterControl {
  const ids = nodes.map(({ id }) => id);
  for (const node of nodes) node.onStart = () => notifyAll(nodes);
  const cut = async (links: readonly Link[]): Promise<void> => {
    for (const link of links) proxies.cut(link);
  };
  const perform = async (action: Action, id: string): Promise<void> => {
    if (action === "heal") return proxies.heal();
    if (action === "partition")
      return cut(
        between(
          [id],
          ids.filter((other) => other !== id),
        ),
      );
    const node = nodes[ids.indexOf(id)];
    if (node === undefined || action === "kill-worker") throw new Error("it is not supported");
    if (action !== "start") return node[action]();
    if (node.state !== "ended") return;
    node.start();
    await waitUntilServing(node.process);
  };
  return clusterControl({
    nodes: ids,
    faults: ids.length > 1 ? ["partition", "kill", "pause"] : ["kill", "pause"],
    proxies,
    local: { nodes, clocks },
    cut,
    perform: (action, id) =>
      perform(action, id).catch((cause: unknown) => {
        throw new NemesisError(`could not ${action} ${id}: ${messageOf(cause)}`, { cause });
      }),
  });
}

async function saveLogs(nodes: readonly DevNode[], folder: string): Promise<void> {
  for (const { logFile } of nodes) {
    const copy = join(folder, basename(logFile));
    await copyFile(logFile, copy).catch((error: unknown) => {
      throw fileError("write", copy, error);
    });
  }
}
