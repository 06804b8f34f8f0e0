import { stat } from "node:fs/promises";
import { join } from "node:path";
import { hasErrno } from "./has-errno.ts";

/** The total size of the named files. Those that have been deleted meanwhile count as empty. */
export async function sizeOfFiles(directory: string, names: readonly string[]): Promise<number> {
  let bytes = 0;
  for (const name of names) {
    try {
      bytes += (await stat(join(directory, name))).size;
    } catch (error) {
      if (!hasErrno(error, "ENOENT")) throw error;
    }
  }
  return bytes;
}
