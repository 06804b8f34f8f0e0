import type { StatsFs } from "node:fs";
import type { StorageSpace } from "../../../ports/storage.ts";

/** Converts the result of `statfs` to free and total bytes and inodes. */
export function spaceOf(disk: StatsFs & { readonly frsize?: number }): StorageSpace {
  const { bavail, blocks, bsize, files, ffree } = disk;
  // Blocks are counted in frsize, which only recent Node.js versions report. The fallback, bsize, is much larger on
  // some container file systems.
  const blockBytes = disk.frsize ?? bsize;
  // Btrfs and others allocate inodes on demand, and report a total of 0.
  const inodes = files === 0 ? { total: Infinity, free: Infinity } : { total: files, free: ffree };
  return {
    freeBytes: bavail * blockBytes,
    totalBytes: blocks * blockBytes,
    freeFiles: inodes.free,
    totalFiles: inodes.total,
  };
}
