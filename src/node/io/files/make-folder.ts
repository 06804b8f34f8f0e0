import { mkdir, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { syncDirectory } from "./sync-directory.ts";

/**
 * Durably creates a directory and its missing parents, one at a time. Node.js's recursive `mkdir` loops forever under a
 * directory that exists but allows no subdirectories, such as /proc.
 * @param mode the mode of the new directories
 */
export async function makeFolder(path: string, mode?: number): Promise<void> {
  if (await isFolder(path)) return;
  const parent = dirname(path);
  if (parent !== path) await makeFolder(parent, mode);
  try {
    await mkdir(path, mode);
  } catch (error) {
    // Another process may have created it first.
    if (!(await isFolder(path))) throw error;
  }
  await syncDirectory(parent);
}

export async function isFolder(path: string): Promise<boolean> {
  return stat(path).then(
    (found) => found.isDirectory(),
    () => false,
  );
}
