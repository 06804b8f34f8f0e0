import fc from "fast-check";
import { expect, test } from "vitest";
import { LogMarks } from "../../../../src/core/changes/log-marks.ts";
import { NO_TIMESTAMP } from "../../../../src/core/hlc.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import { SeededRng } from "../../../../src/testing/seeded-rng.ts";
import { forAll } from "../support/for-all.ts";

/** Stamps rise by and large, while some writes come late. */
function drawn(seed: number, entries: number): readonly HlcTimestamp[] {
  const rng = new SeededRng(`${seed}`);
  return Array.from(
    { length: entries },
    (_, at) => (1 + 10 * at + rng.below(5_000)) as HlcTimestamp,
  );
}

test("whoever begins behind a mark misses nothing above its fence", () => {
  forAll(
    [fc.nat(), fc.integer({ min: 1, max: 5_000 }), fc.nat({ max: 60_000 })],
    (seed, entries, drawnFence) => {
      const timestamps = drawn(seed, entries);
      const marks = new LogMarks([], NO_TIMESTAMP);
      for (const [at, stamp] of timestamps.entries()) marks.add(at + 1, stamp);
      for (const fence of [drawnFence as HlcTimestamp, ...marks.all.map(([, stamp]) => stamp)]) {
        const through = marks.before(fence) ?? 0;
        expect(Math.max(0, ...timestamps.slice(0, through))).toBeLessThanOrEqual(fence);
      }
      const number = 1 + (drawnFence % entries);
      const highest = Math.max(...timestamps.slice(0, number));
      expect(marks.highestUpTo(number)).toBeGreaterThanOrEqual(highest);
    },
    50,
  );
});

test("a long log has few marks, and those of lately are the closest", () => {
  const timestamps = drawn(1, 300_000);
  const marks = new LogMarks([], NO_TIMESTAMP);
  for (const [at, stamp] of timestamps.entries()) marks.add(at + 1, stamp);
  expect(marks.all.length).toBeLessThanOrEqual(256);
  const fence = 10 * 290_000;
  const first = timestamps.findIndex((stamp) => stamp > fence);
  expect(marks.before(fence as HlcTimestamp)).toBeGreaterThan(first - 1_024);
});
