import { expect, test } from "vitest";
import { isInMinority } from "../../../../src/core/membership/minority.ts";
import type { Reachability } from "../../../../src/core/membership/minority.ts";

const USUAL = { n: 3, r: 2, w: 2 };

function sightsOf(text: string): readonly Reachability[] {
  const sights = { r: "reached", e: "ended", l: "lost" } as const;
  return Array.from(text, (letter) => sights[letter as keyof typeof sights]);
}

test.each([
  ["alone in its cluster", "", false],
  ["of two, the other is lost", "l", false],
  ["of three, one is lost", "rl", false],
  ["of three, both others are lost", "ll", true],
  ["of three, both others have ended", "ee", false],
  ["of three, one has ended and one is lost", "el", false],
  ["of four, cut in the middle", "rll", false],
  ["of five, on the side of two", "rlll", true],
  ["of five, on the side of three", "rrll", false],
  ["of five, three have ended", "reee", false],
])("%s (%s): %s", (_, sights, expected) => {
  expect(isInMinority(sightsOf(sights), [USUAL])).toBe(expected);
});

test("a node that loses no quorum with the others is not outnumbered (R=W=1)", () => {
  const ofOne = { n: 3, r: 1, w: 1 };
  expect(isInMinority(sightsOf("ll"), [ofOne])).toBe(false);
  expect(isInMinority(sightsOf("ll"), [ofOne, USUAL])).toBe(true);
});
