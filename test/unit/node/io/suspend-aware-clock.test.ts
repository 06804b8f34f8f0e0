import { expect, test } from "vitest";
import { suspendAwareClock } from "../../../../src/node/io/suspend-aware-clock.ts";
import { systemClock } from "../../../../src/node/io/system-clock.ts";

test("the monotonic clock includes time in system suspend, but ignores small or backward wall-clock steps", () => {
  const system = { now: 100, wallMs: 1_000_000 };
  const clock = suspendAwareClock({
    ...systemClock,
    now: () => system.now,
    wallMs: () => system.wallMs,
  });
  // Advances the system's monotonic clock by `ms` and its wall clock by `wallMs`.
  const advance = (ms: number, wallMs = ms): number => {
    system.now += ms;
    system.wallMs += wallMs;
    return clock.now();
  };
  expect(advance(50)).toBe(150);
  // The machine was suspended for a minute.
  expect(advance(10, 60_010)).toBe(60_160);
  // A wall-clock step of up to 1 s, or backwards, is an adjustment: only the 10 ms count.
  expect(advance(10, 500)).toBe(60_170);
  expect(advance(10, -5_000)).toBe(60_180);
  expect(advance(10)).toBe(60_190);
});
