import { chmod, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { makeFolder } from "./make-folder.ts";

const OWNER = 0o700;
const OTHERS = 0o007;
const SET_GROUP_ID = 0o2000;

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
