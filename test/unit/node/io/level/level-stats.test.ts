// The compaction backlog, from `leveldb.stats`. Level 0 counts once it has 4 tables, and level n above 10ⁿ MiB.
import { expect, test } from "vitest";
import { parseLevelStats } from "../../../../../src/node/io/level/level-stats.ts";

const MiB = 1024 * 1024;

test.each([
  [3, 50],
  [4, 250],
])(
  "with %i SSTables in level 0 and level 2 oversized by 50 MiB, the compaction backlog is %i MiB",
  (tables, backlog) => {
    const text = `Level  Files Size(MB) Time(sec) Read(MB) Write(MB)
--------------------------------------------------
  0        ${tables}      200         4        0       900
  2        5      150         9     1200      1200
  3       20      600        11     1500      1500
`;
    expect(parseLevelStats(text)).toEqual({
      level0Tables: tables,
      tableBytes: 950 * MiB,
      backlogBytes: backlog * MiB,
    });
  },
);
