import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";

/**
 * Bytes in allocated blocks. etcd preallocates 64 MB for each log file, and these count
 * immediately.
 */
export async function bytesIn(folder: string): Promise<number> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  let bytes = 0;
  for (const entry of entries.filter((one) => one.isFile())) {
    // A file may vanish meanwhile, because compaction replaces files.
    const file = await stat(join(entry.parentPath, entry.name)).catch(() => undefined);
    bytes += (file?.blocks ?? 0) * 512;
  }
  return bytes;
}
