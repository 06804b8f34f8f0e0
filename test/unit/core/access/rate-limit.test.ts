// A token bucket. `take(cost, nowMs)` returns undefined if the request is admitted, and otherwise the
// time to wait in ms, which is at least 1,000. A request needs one token, and may overdraw the rest.

import { expect, test } from "vitest";
import { RateLimit } from "../../../../src/core/access/rate-limit.ts";
import { parseUsers } from "../../../../src/core/access/users.ts";

test("a limit of 2 requests/s admits a burst of only 2, even after a minute of inactivity", () => {
  const limit = new RateLimit(2);
  for (const now of [0, 60_000])
    expect([1, 1, 1].map((cost) => limit.take(cost, now))).toEqual([undefined, undefined, 1_000]);
});

test("a limit of 10 requests/s admits a batch of 59, then rejects requests for 5 s", () => {
  const limit = new RateLimit(10);
  // The batch leaves -49 tokens, and refilling to 1 takes 5 s.
  expect([limit.take(59, 0), limit.take(1, 0), limit.take(1, 5_000)]).toEqual([
    undefined,
    5_000,
    undefined,
  ]);
});

test("a flood of priority 2 leaves priority 0 two seconds of tokens, and together they get only the rate", () => {
  const limit = new RateLimit(10, { priorities: 3 });
  const admitted = (now: number, priority: number): number =>
    Array.from({ length: 100 }, () => limit.take(1, now, priority)).filter((ms) => ms === undefined)
      .length;
  expect([admitted(0, 2), admitted(0, 0)]).toEqual([10, 20]);
  expect([admitted(1_000, 2), admitted(1_000, 1), admitted(1_000, 0)]).toEqual([0, 0, 10]);
});

test("a surcharge delays the next request by at most one second of the rate", () => {
  const limit = new RateLimit(10);
  limit.take(1, 0);
  limit.surcharge(500, 0);
  expect([limit.take(1, 0), limit.take(1, 1_000)]).toEqual([1_000, undefined]);
});

test.each([0, -1, 1.5, "10", null])(
  "a users file with requestsPerSecond set to %j is rejected",
  (requestsPerSecond) => {
    const text = JSON.stringify({ users: { shop: { role: "reader", requestsPerSecond } } });
    expect(() => parseUsers(text)).toThrow(
      "requestsPerSecond of 'shop' must be a positive integer",
    );
  },
);
