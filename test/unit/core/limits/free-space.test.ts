// A node becomes read-only when its free disk space falls below a watermark. `measured` reports a
// disk measurement, and `spent` the bytes written since then.

import { describe, expect, test } from "vitest";
import { FreeSpace } from "../../../../src/core/limits/free-space.ts";

const MiB = 1024 * 1024;
const GiB = 1024 * MiB;

function spaceOf(freeBytes: number, opts: { min?: number; totalBytes?: number } = {}): FreeSpace {
  const space = new FreeSpace({ diskFreeBytesMin: opts.min });
  space.measured(disk(freeBytes, opts.totalBytes ?? 100 * GiB));
  return space;
}

function disk(freeBytes: number, totalBytes: number, freeFiles = Infinity, totalFiles = Infinity) {
  return { freeBytes, totalBytes, freeFiles, totalFiles };
}

describe("free space", () => {
  // The default threshold (watermark) is 256 MiB or the space that compaction needs, whichever is
  // larger, but at most a tenth of the disk.
  test.each([
    [100 * GiB, 256 * MiB],
    [1 * GiB, 0.1 * GiB],
    [64 * MiB, 6.4 * MiB],
  ])(
    "by default, a node with a disk of %i bytes becomes read-only below %i free bytes",
    (totalBytes, watermark) => {
      expect(spaceOf(watermark + 1, { totalBytes }).readOnly).toBe(false);
      expect(spaceOf(watermark - 1, { totalBytes }).readOnly).toBe(true);
    },
  );

  test.each([
    [100 * GiB, 1 * MiB, 256 * MiB],
    [100 * GiB, 4 * GiB, 4 * GiB],
    [10 * GiB, 4 * GiB, 1 * GiB],
  ])(
    "with a disk of %i bytes and %i needed for compaction, a node becomes read-only below %i free bytes",
    (total, headroomBytes, watermark) => {
      const space = new FreeSpace({ diskFreeBytesMin: undefined });
      space.measured({ ...disk(watermark + 1, total), headroomBytes });
      expect(space.readOnly).toBe(false);
      space.spent(1);
      expect(space.readOnly).toBe(true);
    },
  );

  test("diskFreeBytesMin sets the read-only threshold, and 0 disables it", () => {
    expect(spaceOf(999, { min: 1_000, totalBytes: 2_000 }).readOnly).toBe(true);
    expect(spaceOf(1_000, { min: 1_000, totalBytes: 2_000 }).readOnly).toBe(false);
    const unlimited = spaceOf(0, { min: 0 });
    expect([unlimited.admits("client"), unlimited.admits("repair")]).toEqual([true, true]);
  });

  test("repair writes are accepted down to a quarter of the read-only threshold", () => {
    for (const [free, client, repair] of [
      [1_000, true, true],
      [999, false, true],
      [250, false, true],
      [249, false, false],
    ] as const) {
      const space = spaceOf(free, { min: 1_000 });
      expect([free, space.admits("client"), space.admits("repair")]).toEqual([
        free,
        client,
        repair,
      ]);
    }
  });

  test("deletes are accepted down to an eighth of the read-only threshold, and leases as far as repairs", () => {
    const admitted = (free: number): readonly boolean[] =>
      (["lease", "delete", "upkeep"] as const).map((write) =>
        spaceOf(free, { min: 1_000 }).admits(write),
      );
    expect(admitted(250)).toEqual([true, true, true]);
    expect(admitted(125)).toEqual([false, true, true]);
    expect(admitted(124)).toEqual([false, false, true]);
  });

  test("on a small disk, neither clients nor repairs take the space that a compaction needs", () => {
    const space = new FreeSpace({ diskFreeBytesMin: undefined });
    const admitted = (free: number): readonly boolean[] => {
      space.measured({ ...disk(free * MiB, 256 * MiB), compactionBytes: 60 * MiB });
      return [space.admits("client"), space.admits("repair")];
    };
    expect([90, 89, 78].map(admitted)).toEqual([
      [true, true],
      [false, true],
      [false, false],
    ]);
  });

  test.each([89, 65])(
    "on a small disk with %i MiB free, deletes stop while a compaction still fits, and resume after it",
    (initial) => {
      const space = new FreeSpace({ diskFreeBytesMin: undefined });
      const measure = (free: number): void =>
        space.measured({ ...disk(free * MiB, 256 * MiB), compactionBytes: 60 * MiB });
      let free = initial;
      for (measure(free); space.admits("delete"); measure(free)) {
        space.spent(MiB / 8);
        free -= 1 / 8;
      }
      expect(free).toBeGreaterThan(60);
      expect(space.urgentGarbageBytes).toBeLessThan((initial - free) * MiB);
      measure(70);
      expect([space.admits("delete"), space.urgentGarbageBytes]).toEqual([true, Infinity]);
    },
  );

  test("large records leave room for a compaction, and for the tombstones that follow them", () => {
    const space = new FreeSpace({ diskFreeBytesMin: undefined });
    space.measured({ ...disk(89 * MiB, 256 * MiB), compactionBytes: 60 * MiB });
    const bytes = space.largeBytesMax;
    expect(89 * MiB - 2 * bytes).toBe(63.75 * MiB);
    space.spent(bytes, bytes);
    expect([space.largeBytesMax, space.admits("delete")]).toEqual([0, true]);
  });

  test("a storage is reopened once a compaction fits", () => {
    const space = new FreeSpace({ diskFreeBytesMin: undefined });
    const mayReopen = (free: number): boolean => {
      space.measured({ ...disk(free * MiB, 256 * MiB), compactionBytes: 60 * MiB });
      return space.mayReopen;
    };
    expect([59, 60].map(mayReopen)).toEqual([false, true]);
  });

  test("between disk measurements, each byte written lowers the estimate by two bytes", () => {
    const space = spaceOf(1_100, { min: 1_000 });
    // The storage writes each byte twice: to its log and to a table.
    space.spent(50);
    expect(space.readOnly).toBe(false);
    space.spent(1);
    expect(space.readOnly).toBe(true);
    space.spent(400);
    expect(space.admits("repair")).toBe(false);
    space.measured(disk(1_040, 10_000));
    expect(space.admits("repair")).toBe(true);
  });

  test("read-only mode ends only at 25% above the threshold at which it began, to avoid flapping", () => {
    const space = spaceOf(999, { min: 1_000 });
    for (const freeBytes of [1_000, 1_249, 999, 1_249]) {
      space.measured(disk(freeBytes, 10_000));
      expect([space.readOnly, space.mayResumeWrites]).toEqual([true, false]);
    }
    space.measured(disk(1_250, 10_000));
    expect([space.readOnly, space.mayResumeWrites]).toEqual([false, true]);
    space.measured(disk(1_001, 10_000));
    expect(space.readOnly).toBe(false);
  });

  test.each([
    // Total inodes, and the free inodes required: 128, but at most a tenth of the total.
    ["a large disk", 1_000_000, 128],
    ["a disk with 600 inodes", 600, 60],
  ])("running out of inodes is treated like running out of space: %s", (_, total, enough) => {
    const space = spaceOf(100 * GiB);
    space.measured(disk(100 * GiB, 100 * GiB, enough, total));
    expect(space.readOnly).toBe(false);
    space.measured(disk(100 * GiB, 100 * GiB, enough - 1, total));
    expect([space.readOnly, space.scarcest, space.admits("repair")]).toEqual([true, "files", true]);
    space.measured(disk(100 * GiB, 100 * GiB, 0, total));
    expect(space.admits("repair")).toBe(false);
    space.measured(disk(0, 100 * GiB, enough * 2, total));
    expect(space.scarcest).toBe("space");
  });
});
