import { expect, test } from "vitest";
import { isEarlier, isRelease } from "../../../../src/core/releases/release.ts";

test("releases compare numerically, not lexicographically", () => {
  const inOrder = ["0.1.0", "0.2.0", "0.2.1", "0.10.0", "1.0.0", "10.0.0"];
  for (const [i, one] of inOrder.entries())
    for (const [j, other] of inOrder.entries()) expect(isEarlier(one, other)).toBe(i < j);
});

test("a release candidate does not count as earlier than its release", () => {
  expect(isEarlier("0.2.0-rc.1", "0.2.0")).toBe(false);
});

test("a release is three numbers with an optional suffix", () => {
  expect(["0.2.0", "1.2.3-rc.1"].every(isRelease)).toBe(true);
  expect(["0.2", "v0.2.0", "", "0.2.0\n", 2, undefined].some(isRelease)).toBe(false);
});
