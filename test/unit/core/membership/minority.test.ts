// A node is in a minority if most members are unreachable and might still be running without it.

import { expect, test } from "vitest";
import { isInMinority, type Reachability } from "../../../../src/core/membership/minority.ts";

const MAJORITY_QUORUMS = { n: 3, r: 2, w: 2 };

/** One letter per peer: r is reachable, e has ended (its process stopped), l is lost (unreachable). */
function reachabilityOf(text: string): readonly Reachability[] {
  const states = { r: "reached", e: "ended", l: "lost" } as const;
  return Array.from(text, (letter) => states[letter as keyof typeof states]);
}

test.each([
  ["a single node", "", false],
  ["2 members, 1 unreachable", "l", false],
  ["3 members, 1 unreachable", "rl", false],
  ["3 members, 2 unreachable", "ll", true],
  ["3 members, 2 stopped", "ee", false],
  ["3 members, 1 stopped and 1 unreachable", "el", false],
  ["4 members, 2 unreachable", "rll", false],
  ["5 members, 3 unreachable", "rlll", true],
  ["5 members, 2 unreachable", "rrll", false],
  ["5 members, 3 stopped", "reee", false],
])("with %s (peer states '%s'), isInMinority returns %s", (_, states, expected) => {
  expect(isInMinority(reachabilityOf(states), [MAJORITY_QUORUMS])).toBe(expected);
});

test("a partitioned node is not treated as a minority if every bucket has R=W=1", () => {
  const quorumsOfOne = { n: 3, r: 1, w: 1 };
  expect(isInMinority(reachabilityOf("ll"), [quorumsOfOne])).toBe(false);
  expect(isInMinority(reachabilityOf("ll"), [quorumsOfOne, MAJORITY_QUORUMS])).toBe(true);
});

test("with the cluster's users, weak quorums do not keep a partitioned node in service", () => {
  const weak = [{ n: 3, r: 1, w: 1 }];
  expect(isInMinority(["lost", "lost"], weak)).toBe(false);
  expect(isInMinority(["lost", "lost"], weak, { hasUsers: true })).toBe(true);
  expect(isInMinority(["ended", "ended"], weak, { hasUsers: true })).toBe(false);
});
