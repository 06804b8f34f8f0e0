import { dirname, join } from "node:path";
import process from "node:process";
import { devNetworkText } from "../../core/membership/dev-network.ts";
import type { Output } from "../output/output.ts";
import { shellWord, typedPath } from "../output/quoting.ts";
import { ENDPOINTS_DEFAULT } from "../settings/table.ts";
import type { DevCluster } from "./dev-cluster.ts";
import type { DevEvent } from "./dev-control.ts";
import type { DevDirectory, DevIdentity } from "./dev-directory.ts";
import type { DevNode } from "./dev-node.ts";
import type { DevSite } from "./dev-site.ts";

interface Welcome {
  readonly identity: DevIdentity;
  readonly directory: DevDirectory;
  readonly proxy?: DevSite["proxy"];
  /** Whether the nodes serve the console. */
  readonly hasConsole: boolean;
  readonly mainFile: string;
}

export function welcome(
  { nodes }: Pick<DevCluster, "nodes">,
  { identity, directory, proxy, hasConsole, mainFile }: Welcome,
): string {
  const all = nodes.map(({ about }) => about);
  const [first] = all;
  const last = all.findLast(({ member }) => member !== undefined);
  if (first === undefined || last === undefined) return "";
  const dev = `${launcher(mainFile)} dev`;
  const at = first.url === ENDPOINTS_DEFAULT ? "" : ` -e ${first.url}`;
  // A cluster of one node ends with it.
  const faults = [
    `Kill a node and watch: kill -9 $(cat ${shellWord(typedPath(last.pidFile, process.cwd()))})`,
    `Start it again:        ${dev} start ${last.id}${at}`,
    `Partition the network: ${dev} isolate ${last.id}${at}`,
    `Heal it:               ${dev} heal${at}`,
  ];
  const key = "/v1/kv/default/greeting";
  return [
    ...(hasConsole
      ? [
          `Open ${first.url}/ in a browser: store keys, kill or isolate nodes, and see what happens.`,
          "",
        ]
      : []),
    `Cluster ${identity.clusterId} is ready, its data is in ${directory.path}`,
    ...processLines(nodes, proxy),
    "",
    "Try it from another terminal:",
    `  curl -X PUT -H 'Content-Type: text/plain' --data-binary 'hello' ${proxy?.about.url ?? first.url}${key}`,
    `  curl -w '\\n' ${first.url}${key}`,
    `  curl -w '\\n' ${last.url}${key}`,
    `  ${launcher(mainFile)} status -e ${all.map(({ url }) => url).join(",")}`,
    "",
    ...(first === last ? [] : faults),
    "Ctrl-C stops all nodes.",
    "",
  ].join("\n");
}

/** What `kv dev --sites 2` prints when all nodes are ready. */
export function twoSitesWelcome(
  a: DevSite,
  b: DevSite,
  { hasConsole, mainFile }: Pick<Welcome, "hasConsole" | "mainFile">,
): string {
  const kv = launcher(mainFile);
  const urls = ({ cluster }: DevSite): string =>
    cluster.nodes.map(({ about }) => about.url).join(",");
  return [
    ...[a, b].flatMap(({ cluster, directory, options, proxy }) => [
      `Site ${options.name} is ready, its data is in ${directory.path}`,
      ...processLines(cluster.nodes, proxy),
    ]),
    ...(hasConsole ? ["Open any of these URLs in a browser for the console of its site."] : []),
    "",
    "Mirror a bucket from another terminal:",
    `  A=${urls(a)}`,
    `  B=${urls(b)}`,
    `  ${kv} put greeting hello -e $A`,
    `  ${kv} mirror add default --to $B -e $A`,
    `  ${kv} mirror add default --from $A --wait -e $B`,
    `  ${kv} get greeting -e $B`,
    "",
    `Kill site a:    kill -9 $(cat ${typedDirectory(a)}/*.pid)`,
    `Start it again: ${devCommand(a, mainFile)}`,
    "Ctrl-C stops all nodes that were started here.",
    "",
  ].join("\n");
}

export function siteDown(site: DevSite, mainFile: string): string {
  return `site ${site.options.name} is down\n  start it again from another terminal: ${devCommand(site, mainFile)}`;
}

function processLines(nodes: DevCluster["nodes"], proxy: DevSite["proxy"]): readonly string[] {
  return [
    ...nodes.map(({ id, url, pid }) => `  ${id}  ${url}  process ${pid}`),
    ...(proxy
      ? [`  ${proxy.about.name} is in front of them: ${proxy.about.url}  process ${proxy.pid}`]
      : []),
  ];
}

function devCommand(site: DevSite, mainFile: string): string {
  const { coordinators, port, proxy, proxyPort } = site.options;
  return [
    `${launcher(mainFile)} dev --data ${typedDirectory(site)} --port ${port}`,
    ...(coordinators === 0 ? [] : [`--coordinators ${coordinators}`]),
    ...(proxy === undefined ? [] : [`--proxy ${proxy}`]),
    ...(proxyPort === undefined ? [] : [`--proxy-port ${proxyPort}`]),
  ].join(" ");
}

function typedDirectory({ directory }: DevSite): string {
  return shellWord(typedPath(directory.path, process.cwd()));
}

export async function report(
  event: DevEvent,
  {
    mainFile,
    output,
    site,
  }: { readonly mainFile: string; readonly output: Output; readonly site?: string | undefined },
): Promise<void> {
  if (event.kind === "network") {
    const which = site === undefined ? "network" : `network of site ${site}`;
    return output.note(`${which}: ${devNetworkText(event.network, event.ids)}`);
  }
  const { about, process: own } = event.node;
  const id = site === undefined ? about.id : `${about.id} of site ${site}`;
  const again = `start it again in the console, or from another terminal: ${serveCommand(about, mainFile)}`;
  switch (event.kind) {
    case "ended": {
      const lines = await own.lastLines();
      const logTail = lines.length === 0 ? [] : ["its log ends with:", ...lines];
      const message = [`${id} ${event.ending}`, ...logTail, again];
      return output.warn(message.join("\n  "));
    }
    case "kill":
      return output.warn(`${id} was killed on request\n  ${again}`);
    case "pause":
      return output.note(`${id} was paused on request`);
    case "resume":
      return output.note(`${id} was resumed on request`);
    case "start":
      return output.note(`${id} was started on request, as process ${event.node.pid}`);
  }
}

/** As it can be typed in the directory where `kv dev` was started. */
function serveCommand({ configFile }: DevNode, mainFile: string): string {
  return `${launcher(mainFile)} serve --config ${shellWord(typedPath(configFile, process.cwd()))}`;
}

/** The script `kv` at the top of the project, seen from the bundle in dist/kv. */
function launcher(mainFile: string): string {
  const path = typedPath(join(dirname(mainFile), "..", "..", "kv"), process.cwd());
  return shellWord(path.includes("/") ? path : `./${path}`);
}
