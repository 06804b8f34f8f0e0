import { readdir } from "node:fs/promises";
import { sizeOfFiles } from "../files/size-of-files.ts";
import { COMPACTION_BUFFERS, TABLE_OR_LOG, WRITE_BUFFER_BYTES_MIN } from "./level-options.ts";
import { diskUsageAt } from "./level-storage.ts";

// Estimates the free disk space that the salvage of a damaged database needs (`database.ts`). A salvage copies the
// readable records to a new database. If there is no room for a full copy, it frees each old table once it is copied.

const MiB = 1024 * 1024;
/** A salvage keeps the old tables if this multiple of their size is free: a copy, and room for its compactions. */
export const COPY_SPACE_FACTOR = 1.5;
/**
 * How many old files cannot be freed yet, although they are partly copied. The 12 tables of level 0 and the 2 logs span
 * all keys, so they stay to the end. Each other level adds two tables: the one with the metadata, and the one with the
 * key that is being copied.
 */
const UNFREED_FILES = 24;
/** A compaction and two logs of the new database. */
const WORKING_BYTES = (COMPACTION_BUFFERS + 2) * WRITE_BUFFER_BYTES_MIN;
/** The new database's write buffers grow with the free space, and then use up to an eighth of it. */
const MARGIN = 1.15;

/** After a salvage has failed on a full disk, tells the operator how much space it needs. */
export async function spaceAdvice(damaged: string): Promise<string> {
  const names = (await readdir(damaged)).filter((name) => TABLE_OR_LOG.test(name));
  const sizes = await Promise.all(names.map((name) => sizeOfFiles(damaged, [name])));
  const { freeBytes } = await diskUsageAt(damaged);
  const needed = Math.ceil(neededBytes(sizes, freeBytes) / MiB);
  return `the salvage needs ${needed} MiB of free space, and the disk has ${Math.floor(freeBytes / MiB)} MiB; free up or add space, check any quota, and start the node again`;
}

/** @param sizes of the tables and logs that have not been freed */
export function neededBytes(sizes: readonly number[], freeBytes: number): number {
  const sum = (some: readonly number[]): number => some.reduce((a, b) => a + b, 0);
  const largest = sizes.toSorted((a, b) => b - a).slice(0, UNFREED_FILES);
  const typicalBytes = MARGIN * (sum(largest) + WORKING_BYTES);
  // If that much was not enough, many tables are damaged, and those are never freed.
  return typicalBytes > freeBytes ? typicalBytes : COPY_SPACE_FACTOR * (sum(sizes) + WORKING_BYTES);
}
