import { open, type FileHandle } from "node:fs/promises";
import { hasErrno } from "./has-errno.ts";

/** The directory cannot be opened (it is write-only, or this is Windows), or its file system has no fsync for it. */
const UNSUPPORTED = ["EACCES", "EPERM", "EISDIR", "EINVAL", "ENOTSUP"];

/**
 * Makes the entries of a directory durable. An fsync of a file does not cover its name, so a file that was just created
 * or renamed can vanish in a power cut until its directory is fsynced too.
 *
 * @param opened a handle of the directory, for callers that must not fail for lack of a file descriptor
 */
export async function syncDirectory(path: string, opened?: FileHandle): Promise<void> {
  try {
    const directory = opened ?? (await open(path, "r"));
    try {
      await directory.sync();
    } finally {
      if (opened === undefined) await directory.close();
    }
  } catch (error) {
    if (!UNSUPPORTED.some((code) => hasErrno(error, code))) throw error;
  }
}
