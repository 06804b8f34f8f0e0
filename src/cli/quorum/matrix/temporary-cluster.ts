import { randomInt } from "node:crypto";
import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { Proxies } from "../../../test-bench/links/proxies.ts";
import {
  clusterControl,
  type ClusterControl,
} from "../../../test-bench/nemesis/cluster-control.ts";
import { busyAddresses } from "../../dev/busy-addresses.ts";
import { DevCluster } from "../../dev/dev-cluster.ts";
import { DevDirectory } from "../../dev/dev-directory.ts";
import { planNodes, writeConfigs, type DevNode } from "../../dev/dev-node.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { fileError } from "../../files/file-error.ts";
import type { Shell } from "../../shell.ts";
import { N } from "./theory.ts";

/** Below the ephemeral port range, so that no outgoing connection takes a port before its node listens. */
const PORT_MIN = 30_000;
const PORT_MAX = 32_000;
const PORT_ATTEMPTS = 100;

interface TemporaryCluster {
  readonly endpoints: string;
  readonly control: ClusterControl;
}

/** Runs three local nodes whose peer links pass through proxies, and afterwards removes them with all their files. */
export async function withTemporaryCluster<T>(
  { mainFile, signal }: Pick<Shell, "mainFile" | "signal">,
  use: (cluster: TemporaryCluster) => Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), "kv-matrix-")).catch((error: unknown) => {
    throw fileError("write", tmpdir(), error);
  });
  let cluster: DevCluster | undefined;
  // Synchronous, because a second Ctrl-C exits immediately. The data is discarded, so nodes need not drain.
  const destroy = (): void => {
    for (const node of cluster?.nodes ?? []) node.process.signal("SIGKILL");
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  };
  process.once("exit", destroy);
  try {
    const directory = new DevDirectory(folder);
    const nodes = await planOnFreePorts(directory);
    const ids = nodes.map(({ id }) => id);
    await using proxies = await Proxies.start(ids);
    const { dial } = proxies.placement;
    // A node gossips its own entry, so that entry names a proxy too, or peers would bypass the partition.
    const otherThan = (id: string): string => ids.find((other) => other !== id) ?? id;
    await writeConfigs(nodes, directory, await directory.identity(N), (from, to, address) =>
      dial(from === to ? otherThan(to) : from, to, address),
    );
    cluster = await DevCluster.start(nodes, { mainFile, verbose: false });
    try {
      await cluster.ready(signal);
      const endpoints = nodes.map(({ url }) => url).join(",");
      return await use({ endpoints, control: controlOf(proxies, ids) });
    } finally {
      // Before the proxies close, because they wait for their connections.
      await Promise.all(cluster.nodes.map((node) => node.kill()));
    }
  } finally {
    process.off("exit", destroy);
    destroy();
  }
}

async function planOnFreePorts(directory: DevDirectory): Promise<readonly DevNode[]> {
  for (let attempt = 0; attempt < PORT_ATTEMPTS; attempt++) {
    const port = randomInt(PORT_MIN, PORT_MAX);
    const nodes = planNodes(directory, { coordinators: 0, nodes: N, port });
    const addresses = nodes.flatMap(({ listen, member }) =>
      member === undefined ? [listen] : [listen, member.peerListen],
    );
    if ((await busyAddresses(addresses)).length === 0) return nodes;
  }
  throw new CliError(EXIT.internal, `no free loopback ports between ${PORT_MIN} and ${PORT_MAX}`);
}

function controlOf(proxies: Proxies, nodes: readonly string[]): ClusterControl {
  return clusterControl({
    nodes,
    faults: ["partition"],
    async perform(action, node) {
      if (action === "heal") return proxies.heal();
      for (const other of nodes.filter((id) => id !== node)) {
        proxies.cut({ from: node, to: other });
        proxies.cut({ from: other, to: node });
      }
    },
  });
}
