import { InvalidArgumentError } from "commander";
import { variableOf } from "../../core/config/config.ts";
import { DevCluster } from "../dev/dev-cluster.ts";
import { DevDirectory } from "../dev/dev-directory.ts";
import { DevLock } from "../dev/lock.ts";
import { PEER_PORT_OFFSET, planNodes, writeConfigs } from "../dev/dev-node.ts";
import { refuseOccupied } from "../dev/occupied.ts";
import { report, welcome } from "../dev/texts.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { wholeNumber } from "../key-options.ts";
import type { Output } from "../output/output.ts";
import type { KvCommand } from "../kv-command.ts";
import type { ActionWrapper } from "../action-wrapper.ts";
import type { Shell } from "../shell.ts";

/** Fewer than the distance between the two port ranges, and about as many as one machine can run. */
const NODES_MAX = 50;
const PORT_MAX = 65_535;

interface DevFlags {
  readonly nodes?: number;
  readonly coordinators: number;
  readonly port: number;
  readonly data: string;
  readonly verbose?: boolean;
}

export function addDev(program: KvCommand, shell: Shell, wrapAction: ActionWrapper): void {
  program
    .command("dev")
    .summary("run a cluster on this machine")
    .description(
      "Runs a cluster on this machine, with one process per node, until Ctrl-C. Its console, whose address it " +
        "prints, can kill, pause and start each node. A node that dies is reported but not restarted. The data stays " +
        "in --data, and the next run uses it again. " +
        `Client ports start at --port, peer ports ${PEER_PORT_OFFSET} above it; all listen on loopback only.`,
    )
    .option("--nodes <COUNT>", "nodes of a new cluster (default 3)", nodeCount)
    .option(
      "--coordinators <COUNT>",
      "additional coordinator-only nodes, which store no data; can differ between runs",
      nodeCount,
      0,
    )
    .option("--port <PORT>", "client port of the first node", portNumber, 7080)
    .option(
      "--data <DIR>",
      "directory of the cluster: data, logs (n1.log), process ids (n1.pid)",
      "./data",
    )
    .option("--verbose", "print the nodes' logs instead of keeping them in files")
    .examples(
      "kv dev",
      "kv dev --nodes 5 --port 9000 --data /tmp/five",
      "kv dev --coordinators 2",
      "KV_LOG_LEVEL=debug kv dev --verbose",
      "kv dev -o jsonl                            # prints one line for scripts when all nodes are ready",
    )
    .action(wrapAction((output, flags: DevFlags) => runCluster(flags, { output, shell })));
}

async function runCluster(
  flags: DevFlags,
  { output, shell }: { readonly output: Output; readonly shell: Shell },
): Promise<number> {
  const directory = new DevDirectory(flags.data);
  await directory.create();
  const nodes = await directory.nodeCount(flags.nodes);
  const { coordinators, port } = flags;
  if (port + PEER_PORT_OFFSET + nodes - 1 > PORT_MAX) {
    throw new CliError(
      EXIT.usage,
      `--port ${port} is too high: the peer ports would exceed ${PORT_MAX}`,
    );
  }
  const planned = planNodes(directory, { coordinators, nodes, port });
  const lock = await DevLock.acquire(directory.lockFile, planned.map(({ url }) => url).join(", "));
  try {
    const { mainFile, signal } = shell;
    await refuseOccupied(planned, { output, signal });
    const identity = await directory.identity(nodes);
    await writeConfigs(planned, directory, identity);
    const cluster = await DevCluster.start(planned, {
      mainFile,
      verbose: flags.verbose === true,
    });
    try {
      await cluster.ready(signal);
      const greet = async (): Promise<void> => {
        if (output.forPrograms) return printCluster(cluster, { identity, directory, output });
        const hasConsole = shell.env[variableOf("console")] !== "off";
        return output.data(welcome(cluster, { identity, directory, hasConsole, mainFile }));
      };
      // Start watching before the greeting: its reader may send a control request immediately.
      const [code] = await Promise.all([watch(cluster, output, shell), greet()]);
      return code;
    } finally {
      await stopAll(cluster, output);
    }
  } catch (error) {
    if (shell.signal.aborted) return EXIT.ok;
    throw error;
  } finally {
    await lock.release();
  }
}

function nodeCount(text: string): number {
  const value = wholeNumber(text);
  if (value > NODES_MAX) throw new InvalidArgumentError(`It must be at most ${NODES_MAX}.`);
  return value;
}

function portNumber(text: string): number {
  const value = wholeNumber(text);
  if (value > PORT_MAX) throw new InvalidArgumentError(`It must be at most ${PORT_MAX}.`);
  return value;
}

/** `-o json`: for a script that waits until the cluster is ready. Its JSON form is stable. */
async function printCluster(
  { nodes }: DevCluster,
  {
    identity: { clusterId },
    directory,
    output,
  }: { identity: { clusterId: string }; directory: DevDirectory; output: Output },
): Promise<void> {
  const rows = nodes.map(({ process: { pid }, about: { id, url, configFile } }) => ({
    id,
    url,
    pid,
    configFile,
  }));
  await output.json({ clusterId, data: directory.path, nodes: rows });
}

/** Reports node events. Returns on a signal, or when no node is left. */
async function watch(cluster: DevCluster, output: Output, shell: Shell): Promise<number> {
  const { signal, mainFile } = shell;
  const interrupted = new Promise<void>((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
  const noneLeft = cluster.watch(async (event) => {
    if (!signal.aborted) await report(event, { mainFile, output });
  });
  await Promise.race([interrupted, noneLeft]);
  if (signal.aborted) return EXIT.ok;
  await output.warn("no node is left");
  return EXIT.internal;
}

async function stopAll(cluster: DevCluster, output: Output): Promise<void> {
  if (cluster.nodes.some(({ state }) => state !== "ended"))
    await output.note("stopping the nodes…");
  const killed = await cluster.stop();
  if (killed.length > 0) await output.warn(`${killed.join(", ")} did not stop in time: killed`);
}
