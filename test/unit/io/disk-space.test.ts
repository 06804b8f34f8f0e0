import { expect, test } from "vitest";
import { spaceOf } from "../../../src/node/io/level/level-storage.ts";

/** A folder of the host as containers see it: blocks of 4 KiB, moved 1 MiB at a time. */
const SHARED = { type: 0, bsize: 1_048_576, blocks: 1_000, bfree: 600, bavail: 500, files: 0 };

test("free space is counted in the blocks of the file system, not in those that are best to move", () => {
  const space = spaceOf({ ...SHARED, frsize: 4_096, ffree: 0 });
  expect(space).toMatchObject({ freeBytes: 500 * 4_096, totalBytes: 1_000 * 4_096 });
});

test("a file system that makes inodes as it needs them has enough", () => {
  expect(spaceOf({ ...SHARED, ffree: 0 })).toMatchObject({
    freeFiles: Infinity,
    totalFiles: Infinity,
  });
  const full = spaceOf({ ...SHARED, files: 60, ffree: 0 });
  expect(full).toMatchObject({ freeFiles: 0, totalFiles: 60 });
});
