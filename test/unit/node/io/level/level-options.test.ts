import { expect, test } from "vitest";
import {
  HEADROOM_BUFFERS,
  hasOutgrown,
  levelOptions,
} from "../../../../../src/node/io/level/level-options.ts";

const MiB = 1024 * 1024;
const GiB = 1024 * MiB;

// The write buffer is as large as the storage memory allows (64 MiB by default), but at most 1/64 of the disk
// space that is kept free (by default a share of the disk). It always stays between 4 and 128 MiB.
test.each([
  [{}, 100, 64],
  [{}, 10, 16],
  [{}, 0, 4],
  [{ storageMemoryBytes: 64 * MiB }, 100, 16],
  [{ storageMemoryBytes: 16 * GiB }, 1_000, 128],
  [{ diskFreeBytesMin: 512 * MiB }, 100, 8],
  [{ diskFreeBytesMin: 0 }, 100, 64],
])(
  "with the options %j and a %i GiB disk, LevelDB's write buffer is %i MiB",
  (limits, disk, buffer) => {
    const empty = { totalBytes: disk * GiB, freeBytes: disk * GiB, databaseBytes: 0 };
    expect(levelOptions(limits, empty).writeBufferSize).toBe(buffer * MiB);
  },
);

test.each([300, 1_000, 4_000])(
  "a large database with only %i MiB free gets write buffers that fit in the free space",
  (free) => {
    const disk = { totalBytes: 100 * GiB, freeBytes: free * MiB, databaseBytes: 90 * GiB };
    // A node keeps disk space free for `HEADROOM_BUFFERS` write buffers.
    expect(HEADROOM_BUFFERS * levelOptions({}, disk).writeBufferSize).toBeLessThan(disk.freeBytes);
  },
);

// An SSTable is 1/500 of the database, but at least 8 MiB and at most half of the 64 MiB write buffer.
test.each([
  [0, 8],
  [8_000, 16],
  [100_000, 32],
])("a LevelDB database of %i MiB uses SSTables of %i MiB", (database, table) => {
  const disk = { totalBytes: 500 * GiB, freeBytes: 300 * GiB, databaseBytes: database * MiB };
  expect(levelOptions({}, disk).maxFileSize).toBe(table * MiB);
});

test.each([
  [8, 5_999, false],
  [8, 6_000, true],
  [27, 15_000, false],
  [27, 16_000, true],
  [32, 100_000, false],
])("with SSTables of %i MiB, a database of %i MiB is reopened: %s", (table, database, expected) => {
  const options = { maxFileSize: table * MiB, writeBufferSize: 64 * MiB };
  expect(hasOutgrown(options, database * MiB)).toBe(expected);
});
