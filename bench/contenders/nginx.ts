import { chmod, mkdtemp, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { nginxConfig } from "../../src/cli/proxy/nginx.ts";
import { settingsOf } from "../../src/cli/proxy/flags.ts";
import { parseAddress } from "../../src/core/address.ts";
import { isOk, Started } from "../started.ts";
import { folderPrefix } from "../../test/support/processes/leftovers.ts";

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

/** What `kv proxy-config` generates, or the `nginx.conf` of a former release with the edits that an operator would make. */
export function frontedConf(
  { port, hosts }: { port: number; hosts: readonly string[] },
  former?: string,
): string {
  const listen = `127.0.0.1:${port}`;
  const text =
    former
      ?.replace("listen 8080;", `listen ${listen};`)
      .replaceAll(
        /server kv(\d):7080 /g,
        (_, nth: string) => `server ${hosts[Number(nth) - 1]} `,
      ) ??
    nginxConfig({
      ...settingsOf("nginx", { listen, endpoints: "", output: "table" }, []),
      command: "kv proxy-config nginx",
      nodes: hosts.map((host) => ({ address: parseAddress(host) })),
    });
  return text.replace(/access_log \S+ kv_json/, "access_log access.log kv_json");
}
