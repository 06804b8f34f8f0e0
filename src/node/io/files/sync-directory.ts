import { open } from "node:fs/promises";
import { hasErrno } from "./has-errno.ts";

/** The directory cannot be opened (it is write-only, or this is Windows), or its file system has no fsync for it. */
const UNSUPPORTED = ["EACCES", "EPERM", "EISDIR", "EINVAL", "ENOTSUP"];

/**
 * Makes the entries of a directory durable. An fsync of a file does not cover its name, so a file that was just created
 * or renamed can vanish in a power cut until its directory is fsynced too.
 */
export async function syncDirectory(path: string): Promise<void> {
  try {
    const directory = await open(path, "r");
    try {
      await directory.sync();
    } finally {
      await directory.close();
    }
  } catch (error) {
    if (!UNSUPPORTED.some((code) => hasErrno(error, code))) throw error;
  }
}
