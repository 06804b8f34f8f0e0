import { access, constants, stat } from "node:fs/promises";
import { resolve } from "node:path";
import { haproxyConfig } from "./haproxy.ts";
import { nginxConfig } from "./nginx.ts";
import type { ProxyName } from "./settings.ts";

export const GENERATORS = { nginx: nginxConfig, haproxy: haproxyConfig } as const;

/** Debian installs the proxies in a directory that only root's PATH includes. */
const SYSTEM_DIRECTORIES = ["/usr/local/sbin", "/usr/sbin"];

/** The absolute path of the installed proxy, given the value of PATH. */
export async function findProxy(name: ProxyName, path = ""): Promise<string | undefined> {
  for (const directory of [...path.split(":").filter(Boolean), ...SYSTEM_DIRECTORIES]) {
    const file = resolve(directory, name);
    const found = await access(file, constants.X_OK).then(
      () => stat(file),
      () => undefined,
    );
    if (found?.isFile() === true) return file;
  }
  return undefined;
}
