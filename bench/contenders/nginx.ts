import { chmod, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { ROOT } from "../root.ts";
import { isOk, Started } from "../started.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import { folderPrefix } from "../../test/support/processes/leftovers.ts";
import type { Contender } from "./contender.ts";
import { quorateTarget, type Cluster } from "./quorate.ts";

/** nginx with the project's own nginx.conf, in front of all nodes of a cluster that runs already. */
export async function startFronted(cluster: Cluster): Promise<Contender> {
  const [port = 0] = await freePorts(1);
  const text = await readFile(join(ROOT, "nginx.conf"), "utf8");
  const hosts = cluster.urls.map((url) => new URL(url).host);
  const url = `http://127.0.0.1:${port}`;
  const nginx = await startNginx(frontedConf(text, { port, hosts }), url);
  return {
    name: "Quorate, nginx",
    promise:
      "the same three nodes, each asked in turn by nginx, which adds a write id and a log line",
    pids: [...cluster.pids, nginx.pid],
    folders: cluster.folders,
    ownStorage: false,
    target: (service) => quorateTarget(url, service),
    stop: nginx.stop,
  };
}

export interface RunningNginx {
  readonly pid: number;
  readonly stop: () => Promise<void>;
}

/** Runs nginx in its own directory. Resolves when it responds at `url`. */
export async function startNginx(text: string, url: string): Promise<RunningNginx> {
  const directory = await mkdtemp(folderPrefix("test"));
  await chmod(directory, 0o755); // workers of a root master run as nobody
  const conf = join(directory, "nginx.conf");
  await writeFile(conf, text);
  const args = ["-p", `${directory}/`, "-c", conf, "-e", "stderr", "-g", "daemon off;"];
  const nginx = await Started.spawn("nginx", args);
  const stop = async (): Promise<void> => {
    await nginx.stop();
    await rm(directory, { recursive: true, force: true });
  };
  try {
    await nginx.ready(() => isOk(`${url}/healthz`));
  } catch (error) {
    await stop();
    throw error;
  }
  return { pid: nginx.pid, stop };
}

/** Makes the edits that an operator would make. If a line is missing, the file has changed since this was written. */
export function frontedConf(
  text: string,
  { port, hosts }: { port: number; hosts: readonly string[] },
): string {
  const edits = [
    ["listen 8080;", `listen 127.0.0.1:${port};`],
    ["access_log /dev/stdout ", "access_log access.log "],
    ...hosts.map((host, index) => [`server kv${index + 1}:7080 `, `server ${host} `] as const),
  ] as const;
  return edits.reduce((edited, [from, to]) => {
    if (!edited.includes(from)) throw new Error(`nginx.conf has no '${from}'`);
    return edited.replaceAll(from, to);
  }, text);
}
