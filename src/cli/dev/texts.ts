import { dirname, join } from "node:path";
import process from "node:process";
import type { Output } from "../output/output.ts";
import { shellWord, typedPath } from "../output/quoting.ts";
import type { DevCluster } from "./dev-cluster.ts";
import type { DevEvent } from "./dev-control.ts";
import type { DevDirectory, DevIdentity } from "./dev-directory.ts";
import type { DevNode } from "./dev-node.ts";

interface Welcome {
  readonly identity: DevIdentity;
  readonly directory: DevDirectory;
  /** Whether the nodes serve the console. */
  readonly hasConsole: boolean;
  readonly mainFile: string;
}

/** What `kv dev` prints when all nodes are ready. */
export function welcome(
  { nodes }: Pick<DevCluster, "nodes">,
  { identity, directory, hasConsole, mainFile }: Welcome,
): string {
  const all = nodes.map(({ about }) => about);
  const [first] = all;
  const last = all.findLast(({ member }) => member !== undefined);
  if (first === undefined || last === undefined) return "";
  const key = "/v1/kv/default/greeting";
  return [
    ...(hasConsole
      ? [`Open ${first.url}/ in a browser: store keys, kill nodes, and see what happens.`, ""]
      : []),
    `Cluster ${identity.clusterId} is ready, its data is in ${directory.path}`,
    ...nodes.map(({ about, process: { pid } }) => `  ${about.id}  ${about.url}  process ${pid}`),
    "",
    "Try it from another terminal:",
    `  curl -X PUT -H 'Content-Type: text/plain' --data-binary 'hello' ${first.url}${key}`,
    `  curl -w '\\n' ${first.url}${key}`,
    `  curl -w '\\n' ${last.url}${key}`,
    `  ${launcher(mainFile)} status -e ${all.map(({ url }) => url).join(",")}`,
    "",
    `Kill a node and watch: kill -9 $(cat ${shellWord(typedPath(last.pidFile, process.cwd()))})`,
    `Start it again:        ${serveCommand(last, mainFile)}`,
    "Ctrl-C stops all nodes.",
    "",
  ].join("\n");
}

/** Prints a node event to the terminal. */
export async function report(
  event: DevEvent,
  { mainFile, output }: { readonly mainFile: string; readonly output: Output },
): Promise<void> {
  const { about, process: own } = event.node;
  const { id } = about;
  const again = `from another terminal: ${serveCommand(about, mainFile)}`;
  switch (event.kind) {
    case "ended": {
      const lines = await own.lastLines();
      const logTail = lines.length === 0 ? [] : ["its log ends with:", ...lines];
      const message = [`${id} ${event.ending}`, ...logTail, `start it again ${again}`];
      return output.warn(message.join("\n  "));
    }
    case "kill":
      return output.warn(`${id} was killed in the console\n  start it again there, or ${again}`);
    case "pause":
      return output.note(`${id} was paused in the console`);
    case "resume":
      return output.note(`${id} was resumed in the console`);
    case "start":
      return output.note(`${id} was started in the console, as process ${own.pid}`);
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
