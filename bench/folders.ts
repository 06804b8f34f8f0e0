import { cp, link, lstat, readdir } from "node:fs/promises";
import { join } from "node:path";

/**
 * Bytes in allocated blocks. etcd preallocates 64 MB for each log file, and these count
 * immediately.
 */
export async function bytesIn(folder: string): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(folder, { recursive: true })) {
    // A file may vanish meanwhile, because compaction replaces files.
    const file = await lstat(join(folder, name)).catch(() => undefined);
    if (file?.isFile() === true) bytes += file.blocks * 512;
  }
  return bytes;
}

/** Copies a data directory. */
export function copyData(from: string, to: string): Promise<void> {
  return cp(from, to, { recursive: true, filter: linkTable });
}

/** LevelDB never modifies a table, so a hard link is enough. @returns whether the entry still has to be copied */
async function linkTable(from: string, to: string): Promise<boolean> {
  if (!from.endsWith(".ldb")) return true;
  await link(from, to);
  return false;
}
