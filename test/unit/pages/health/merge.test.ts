// The console adds up the nodes' traffic in common time slots. `trafficOf` takes the reads per 10 s interval, and the
// time at which the last interval ended.
import fc from "fast-check";
import { expect, test } from "vitest";
import { total } from "../../../../src/health/traffic/histogram.ts";
import { merge } from "../../../../src/pages/console/health/traffic/merge.ts";
import type { Traffic } from "../../../../src/pages/console/node/nodes-response.ts";
import { INTERVAL_MS, NOW, trafficOf } from "./traffic.ts";

function mergedReads(
  traffics: readonly Traffic[],
  length: number,
): readonly (number | undefined)[] {
  const { slots = [] } = merge(traffics, length) ?? {};
  return slots.map((slot) => slot && Math.round(1e6 * total(slot.reads)) / 1e6);
}

test("samples that end together are added up", () => {
  expect(mergedReads([trafficOf([1, 2, 3]), trafficOf([10, 20, 30])], 3)).toEqual([11, 22, 33]);
});

test("a sample is split between time slots in proportion to its overlap", () => {
  // The last sample ends 4 s after the last 10 s slot.
  expect(mergedReads([trafficOf([10, 20, 30], NOW + 4_000)], 3)).toEqual([6, 16, 26]);
});

test("the time slots do not change when only one node reports a newer sample", () => {
  const slow = trafficOf([10, 20, 30, 40], NOW + 3_000);
  const before = mergedReads([slow, trafficOf([1, 2, 3, 4], NOW + 1_000)], 2);
  const after = mergedReads([slow, trafficOf([2, 3, 4, 5], NOW + 1_000 + INTERVAL_MS)], 2);
  expect(after).toEqual(before);
});

test("merging two nodes' samples preserves the request count at any time offset", () => {
  const counts = fc.array(fc.nat(1_000), { minLength: 1, maxLength: 5 });
  const node = fc.record({ counts, lateMs: fc.nat(INTERVAL_MS - 1) });
  fc.assert(
    fc.property(node, node, (one, other) => {
      const traffics = [one, other].map(({ counts: reads, lateMs }) =>
        // End with idle samples, so that all requests fall in slots that both nodes have reported.
        trafficOf([...reads, 0, 0], NOW + lateMs),
      );
      const sum = mergedReads(traffics, 9).reduce<number>((all, reads = 0) => all + reads, 0);
      expect(sum).toBeCloseTo([...one.counts, ...other.counts].reduce((a, b) => a + b));
    }),
  );
});

test("a node that is down does not hold back newer slots, and its earlier samples still count", () => {
  const down = trafficOf([5, 5], NOW - 3 * INTERVAL_MS);
  expect(mergedReads([trafficOf([1, 1, 1, 1, 1]), down], 6)).toEqual([undefined, 6, 6, 1, 1, 1]);
});

test("a time slot without any sample is undefined", () => {
  expect(mergedReads([trafficOf([7])], 3)).toEqual([undefined, undefined, 7]);
  expect(merge([], 3)).toBeUndefined();
});
