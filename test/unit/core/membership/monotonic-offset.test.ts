import { expect, test } from "vitest";
import { nextMonotonicOffsetMs } from "../../../../src/core/membership/monotonic-offset.ts";

test.for([
  ["the first heartbeat errs on the early side", undefined, 1_101, 102, 999],
  ["a response that is read 5 s late changes nothing", 999, 1_101, 5_100, 999],
  ["a request that is read 5 s late changes nothing", 999, 6_099, 5_100, 999],
  ["a clock that jumps ahead is followed", 999, 9_101, 102, 8_999],
  ["a restarted clock is followed", 999, 11, 102, -89],
] as const)("%s", ([, previousMs, reading, respondedAt, expectedMs]) => {
  expect(nextMonotonicOffsetMs(previousMs, { reading, sentAt: 100, respondedAt })).toBe(expectedMs);
});
