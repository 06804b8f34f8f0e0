import { join } from "node:path";
import { InvalidArgumentError, Option } from "commander";
import { variableOf } from "../../core/config/config.ts";
import { parseWorkers, WORKERS_MAX } from "../../core/config/workers.ts";
import { DEV_DIRECTORY_DEFAULT } from "../dev/dev-directory.ts";
import { NODES_MAX, PEER_PORT_OFFSET } from "../dev/dev-node.ts";
import {
  PORT_MAX,
  SITE_PORT_OFFSET,
  startSite,
  type DevSite,
  type SiteOptions,
} from "../dev/dev-site.ts";
import { PROXY_PORT_OFFSET } from "../dev/proxy-plan.ts";
import { report, siteDown, twoSitesWelcome, welcome } from "../dev/texts.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { wholeNumber } from "../key-options.ts";
import type { Output } from "../output/output.ts";
import type { KvCommand } from "../kv-command.ts";
import { GENERATORS } from "../proxy/programs.ts";
import type { Shell } from "../shell.ts";
import { addDevFaults } from "./dev-faults.ts";

interface DevFlags extends SiteOptions {
  readonly sites: number;
}

export function addDev(program: KvCommand, shell: Shell): void {
  const dev = program
    .command("dev")
    .summary("run a cluster on this machine")
    .description(
      "Runs a cluster of separate processes on this machine, until Ctrl-C or until none is left. Its console, " +
        "whose address it prints, and the commands below kill, pause, start and partition nodes. A node that dies is reported but not " +
        "restarted. The data stays in --data, and the next run uses it again. " +
        `Client ports start at --port, peer ports ${PEER_PORT_OFFSET} above it; all listen on loopback only. ` +
        "With the default --data and --port, other commands in this directory use all its nodes as their default endpoints.",
    )
    .option("--nodes <COUNT>", "nodes of a new cluster (default 3)", nodeCount)
    .option(
      "--coordinators <COUNT>",
      "additional coordinator-only nodes, which store no data; can differ between runs",
      nodeCount,
      0,
    )
    .option(
      "--workers <COUNT|auto>",
      "worker processes of each member, as for kv serve",
      workerCount,
    )
    .option(
      "--sites <COUNT>",
      `2 runs two independent clusters for mirrors, in DIR/a and DIR/b; the ports of b are ${SITE_PORT_OFFSET} higher`,
      siteCount,
      1,
    )
    .option(
      "--port <PORT>",
      "client port of the first node; 0 chooses free ports",
      portNumber,
      7080,
    )
    .option(
      "--data <DIR>",
      "directory of the cluster: data, logs (n1.log), process ids (n1.pid)",
      DEV_DIRECTORY_DEFAULT,
    )
    .addOption(
      new Option("--proxy <PROXY>", "also run this installed proxy in front of the nodes").choices(
        Object.keys(GENERATORS),
      ),
    )
    .option(
      "--proxy-port <PORT>",
      `port of the proxy (default: ${PROXY_PORT_OFFSET} above --port, so 8080)`,
      wholeNumber,
    )
    .option("--verbose", "print the logs instead of keeping them in files")
    .examples(
      "kv dev",
      "kv dev --nodes 5 --port 9000 --data /tmp/five",
      "kv dev --proxy nginx                       # one address for all nodes: http://127.0.0.1:8080",
      "kv dev --coordinators 2",
      "kv dev --sites 2                           # prints the commands that mirror a bucket",
      "KV_LOG_LEVEL=debug kv dev --verbose",
      "kv dev -o jsonl                            # prints one line for scripts when all nodes are ready",
      "kv dev --port 0 --data /tmp/test -o jsonl  # on free ports; that line has the URLs",
    )
    .run((output, flags: DevFlags) => runSites(flags, output, shell));
  addDevFaults(dev);
}

async function runSites(flags: DevFlags, output: Output, shell: Shell): Promise<number> {
  if (flags.proxyPort !== undefined && flags.proxy === undefined) {
    throw new CliError(EXIT.usage, "--proxy-port needs --proxy nginx or --proxy haproxy");
  }
  const sites: DevSite[] = [];
  try {
    for (const options of siteOptions(flags)) sites.push(await startSite(options, output, shell));
    for (const { cluster } of sites) await cluster.ready(shell.signal);
    for (const { proxy } of sites) await proxy?.start(shell.signal);
    // Start watching before the greeting: its reader may send a control request immediately.
    const [code] = await Promise.all([watch(sites, output, shell), greet(sites, output, shell)]);
    return code;
  } catch (error) {
    if (shell.signal.aborted) return EXIT.ok;
    throw error;
  } finally {
    await stopAll(sites, output);
  }
}

function siteOptions(flags: DevFlags): readonly SiteOptions[] {
  if (flags.sites === 1) return [flags];
  const port = flags.port === 0 ? 0 : flags.port + SITE_PORT_OFFSET;
  const proxy =
    flags.proxyPort === undefined ? {} : { proxyPort: flags.proxyPort + SITE_PORT_OFFSET };
  return [
    { ...flags, name: "a", data: join(flags.data, "a") },
    { ...flags, name: "b", data: join(flags.data, "b"), port, ...proxy },
  ];
}

function workerCount(text: string): string {
  try {
    return String(parseWorkers(text));
  } catch {
    throw new InvalidArgumentError(`It must be auto, or from 0 to ${WORKERS_MAX}.`);
  }
}

function siteCount(text: string): number {
  if (text !== "1" && text !== "2") throw new InvalidArgumentError("It must be 1 or 2.");
  return Number(text);
}

function nodeCount(text: string): number {
  const value = wholeNumber(text);
  if (value > NODES_MAX) throw new InvalidArgumentError(`It must be at most ${NODES_MAX}.`);
  return value;
}

function portNumber(text: string): number {
  const value = text === "0" ? 0 : wholeNumber(text);
  if (value > PORT_MAX) throw new InvalidArgumentError(`It must be at most ${PORT_MAX}.`);
  return value;
}

async function greet(
  [a, b]: readonly DevSite[],
  output: Output,
  { env, mainFile }: Shell,
): Promise<void> {
  if (a === undefined) return;
  if (output.forPrograms)
    return output.json(b ? { sites: [siteJson(a), siteJson(b)] } : siteJson(a));
  const context = { hasConsole: env[variableOf("console")] !== "off", mainFile };
  return output.data(b ? twoSitesWelcome(a, b, context) : welcome(a.cluster, { ...a, ...context }));
}

/** `-o json`: for a script that waits until the cluster is ready. Its JSON form is stable. */
function siteJson({
  cluster: { nodes },
  identity: { clusterId },
  directory,
  proxy,
}: DevSite): object {
  const rows = nodes.map(({ pid, about: { id, url, configFile } }) => ({
    id,
    url,
    pid,
    configFile,
  }));
  const site = { clusterId, data: directory.path, nodes: rows };
  if (proxy === undefined) return site;
  const { name, url, configFile } = proxy.about;
  return { ...site, proxy: { name, url, pid: proxy.pid, configFile } };
}

/** Reports node events. Returns on a signal, or when no node is left. */
async function watch(sites: readonly DevSite[], output: Output, shell: Shell): Promise<number> {
  const { signal, mainFile } = shell;
  const interrupted = new Promise<void>((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
  const ends = sites.map(async (site) => {
    const { name } = site.options;
    await site.cluster.watch(async (event) => {
      if (!signal.aborted) await report(event, { mainFile, output, site: name });
    });
    await site.close();
    if (name !== undefined && !signal.aborted) await output.warn(siteDown(site, mainFile));
  });
  const proxyEnds = sites.map(async ({ proxy }) => proxy?.watch((text) => output.warn(text)));
  await Promise.race([interrupted, Promise.all([...ends, ...proxyEnds])]);
  if (signal.aborted) return EXIT.ok;
  await output.warn("no node is left");
  return EXIT.internal;
}

async function stopAll(sites: readonly DevSite[], output: Output): Promise<void> {
  if (sites.flatMap(({ cluster }) => cluster.nodes).some(({ state }) => state !== "ended"))
    await output.note("stopping the nodes…");
  const killed = (await Promise.all(sites.map((site) => site.close()))).flat();
  if (killed.length > 0) await output.warn(`${killed.join(", ")} did not stop in time: killed`);
}
