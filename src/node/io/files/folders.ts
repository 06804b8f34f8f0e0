import { chmod, mkdir, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { syncDirectory } from "./sync-directory.ts";

const OWNER = 0o700;
const OTHERS = 0o007;
const SET_GROUP_ID = 0o2000;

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

/**
 * Creates a directory that only its owner can access. Missing parents get default permissions, as they may be shared.
 */
export async function makePrivateFolder(path: string): Promise<void> {
  await makeFolder(dirname(path));
  await makeFolder(path, OWNER);
}

/**
 * Removes access for other accounts if the directory is world-accessible, which is unlikely to be deliberate. A setgid
 * directory keeps its group access, as on a Kubernetes volume with `fsGroup`.
 */
export async function closeToOthers(path: string): Promise<void> {
  const { mode } = await stat(path);
  if ((mode & OTHERS) === 0) return;
  const isOfGroup = (mode & SET_GROUP_ID) !== 0;
  await chmod(path, mode & (isOfGroup ? 0o7770 : 0o7700));
}
