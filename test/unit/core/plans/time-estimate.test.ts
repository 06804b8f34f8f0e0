import { expect, test } from "vitest";
import { remainingMs } from "../../../../src/core/plans/time-estimate.ts";

const EVERY_SECOND = [1_000, 2_000, 3_000, 4_000, 5_000];

test("what is left takes as long as the latest copies (one a second, 60 left)", () => {
  expect(remainingMs(EVERY_SECOND, { left: 60, now: 5_000 })).toBe(60_000);
  expect(remainingMs(EVERY_SECOND, { left: 0, now: 99_000 })).toBe(0);
});

test("while the next copy is late the estimate grows, and then it is unknown", () => {
  expect(remainingMs(EVERY_SECOND, { left: 60, now: 9_000 })).toBe(120_000);
  expect(remainingMs(EVERY_SECOND, { left: 60, now: 9_001 })).toBeUndefined();
});

test("a few copies say nothing yet", () => {
  expect(remainingMs([], { left: 60, now: 1_000 })).toBeUndefined();
  expect(remainingMs(EVERY_SECOND.slice(2), { left: 60, now: 5_000 })).toBeUndefined();
});
