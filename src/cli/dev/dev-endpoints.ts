import { join } from "node:path";
import { DEV_DIRECTORY_DEFAULT, DevDirectory } from "./dev-directory.ts";
import { HOST } from "./dev-node.ts";
import { DevLock } from "./lock.ts";
import type { Env } from "../settings/effective.ts";
import { ENDPOINTS_DEFAULT } from "../settings/table.ts";

/**
 * The nodes of the `kv dev` that runs in the working directory, so that commands still work while its first node is
 * down. Only a cluster at the default endpoint counts: no file may redirect a command to another cluster or machine.
 */
export async function devEndpoints({ PWD }: Env): Promise<string | undefined> {
  if (PWD === undefined) return undefined;
  const urls = await DevLock.servedUrls(
    new DevDirectory(join(PWD, DEV_DIRECTORY_DEFAULT)).lockFile,
  );
  const firstPort = Number(new URL(ENDPOINTS_DEFAULT).port);
  const isAtDefault = urls?.every((url, at) => url === `http://${HOST}:${firstPort + at}`);
  return isAtDefault === true ? urls?.join(",") : undefined;
}
