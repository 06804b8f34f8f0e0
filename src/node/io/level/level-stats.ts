import type { Telemetry } from "../../../ports/telemetry.ts";

// What LevelDB reports about its levels, for the metrics and for deciding whether compactions have fallen behind.

const MiB = 1024 * 1024;
/** LevelDB compacts level 0 once it has this many tables, and level n once it exceeds 10ⁿ MiB. */
const LEVEL_0_COMPACTION_TABLES = 4;
/** Level, tables, MiB, and the seconds, MiB read and MiB written of the compactions into that level. */
const ROW = /^ *(\d) +(\d+) +(\d+) +\d+ +\d+ +\d+$/gm;

export interface LevelStats {
  readonly level0Tables: number;
  readonly tableBytes: number;
  /** The bytes by which the levels exceed their target sizes. */
  readonly backlogBytes: number;
}

/** Parses the property `leveldb.stats`, which rounds sizes to MiB. */
export function parseLevelStats(text: string): LevelStats {
  const stats = { level0Tables: 0, tableBytes: 0, backlogBytes: 0 };
  for (const row of text.matchAll(ROW)) {
    const [level, tables, bytes] = [Number(row[1]), Number(row[2]), Number(row[3]) * MiB];
    stats.tableBytes += bytes;
    if (level === 0) stats.level0Tables = tables;
    if (level > 0) stats.backlogBytes += Math.max(0, bytes - 10 ** level * MiB);
    else if (tables >= LEVEL_0_COMPACTION_TABLES) stats.backlogBytes += bytes;
  }
  return stats;
}

export function showLevelStats(stats: LevelStats, { metrics }: Telemetry): void {
  metrics.tableBytes.with().set(stats.tableBytes);
  metrics.level0Tables.with().set(stats.level0Tables);
  metrics.compactionBacklog.with().set(stats.backlogBytes);
}
