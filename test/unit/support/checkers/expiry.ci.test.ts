// The TTL checker. A ClockRange is the lowest and highest offset of one node's clock, in ms.
// Notation: put(version, callTime, endTime), likewise get. A put without an end time has an unknown outcome.
// Defaults: key "k", client 0, N=3 R=W=2. get(undefined, …) found nothing. `remove` is a delete, whose version names
// its tombstone.
// The verdict "true" is a pass, "false" a violation, and "unknown" undecided.
import { describe, expect, test } from "vitest";
import { checkAll } from "../../../../src/test-bench/checker/check-all.ts";
import { expiry, type ClockRange } from "../../../support/checkers/expiry.ts";
import { linearizableRegister } from "../../../../src/test-bench/checker/linearizable/linearizable-register.ts";
import { monotonicReads } from "../../../../src/test-bench/checker/guarantees/monotonic-reads.ts";
import { regular } from "../../../../src/test-bench/checker/guarantees/regular.ts";
import type { Operation } from "../../../../src/test-bench/checker/history.ts";
import { get, history, put, remove } from "../../test-bench/checker/support/operations.ts";

const ACCURATE: ClockRange = { least: 0, greatest: 0 };
const AHEAD: ClockRange = { least: 0, greatest: 500 };
const BEHIND: ClockRange = { least: -500, greatest: 0 };

/** Checks these gets against a version that expires at 1000. `clocks` has one entry per node. */
function verdict(clocks: readonly ClockRange[], ...gets: readonly Operation[]): string {
  const recorded = history([put("a", 0, 10, { timestamp: 1, expiresAt: 1_000 }), ...gets]);
  return expiry(clocks)(recorded).verdict;
}

function liveRead(call: number, r = 2): Operation {
  return get("a", call, call + 10, { timestamp: 1, expiresAt: 1_000, r });
}

function expiredRead(call: number): Operation {
  return get("a", call, call + 10, { timestamp: 1, expired: true });
}

describe("the expiry checker", () => {
  const accurateClocks = [ACCURATE, ACCURATE, ACCURATE];

  test("accepts a version that is live before its expiry time and expired after it", () => {
    expect(verdict(accurateClocks, liveRead(900), expiredRead(1_000))).toBe("true");
    // The version expires while the gets are in flight.
    expect(verdict(accurateClocks, expiredRead(995), liveRead(995))).toBe("true");
  });

  test("reports two expiry times for one version, unless its write was retried", () => {
    const other = get("a", 20, 30, { timestamp: 1, expiresAt: 1_001 });
    expect(verdict(accurateClocks, other)).toBe("false");
    expect(verdict(accurateClocks, put("a", 11, 12, { timestamp: 1 }), other)).toBe("true");
  });

  test("holds each version of a retried write to its own expiry time", () => {
    const retry = put("a", 11, 12, { timestamp: 1, expiresAt: 2_000 });
    const ofRetry = (call: number): Operation => ({ ...liveRead(call), expiresAt: 2_000 });
    expect(verdict(accurateClocks, retry, liveRead(900), ofRetry(1_900))).toBe("true");
    expect(verdict(accurateClocks, retry, liveRead(1_100))).toBe("false");
    expect(verdict(accurateClocks, retry, ofRetry(2_100))).toBe("false");
  });

  test("reports an early expiry, unless a fast clock explains it", () => {
    expect(verdict(accurateClocks, expiredRead(900))).toBe("false");
    expect(verdict([ACCURATE, ACCURATE, AHEAD], expiredRead(900))).toBe("true");
    expect(verdict([ACCURATE, ACCURATE, AHEAD], expiredRead(400))).toBe("false");
  });

  // A lease may outlive its expiry time (1000) by a margin, or until the nodes' lease timers end (second column).
  test.each([
    [
      "accepts a read of an expired lease within the 1 s grace period",
      0,
      [liveRead(1_990)],
      "true",
    ],
    [
      "reports a read of an expired lease after the 1 s grace period",
      0,
      [liveRead(2_001)],
      "false",
    ],
    [
      "accepts a read of an expired lease while a node's timer runs",
      3_000,
      [liveRead(2_999)],
      "true",
    ],
    [
      "reports a read of an expired lease after all timers have ended",
      3_000,
      [liveRead(3_000)],
      "false",
    ],
    [
      "reports a lease that is live again after it was read as expired",
      3_000,
      [expiredRead(1_100), liveRead(1_200)],
      "false",
    ],
  ])("%s", (_, timersEndAt, gets, expected) => {
    const checker = expiry(accurateClocks, {
      leaseLimitsOf: () => ({ marginMs: 1_000, timersEndAt }),
    });
    const recorded = history([put("a", 0, 10, { timestamp: 1, expiresAt: 1_000 }), ...gets]);
    expect(checker(recorded).verdict).toBe(expected);
  });

  test("reports a version that is returned after its expiry time", () => {
    expect(verdict(accurateClocks, liveRead(1_100))).toBe("false");
  });

  test("accepts an R=2 read of an expired value if two clocks are slow, but not if only one is", () => {
    expect(verdict([BEHIND, ACCURATE, ACCURATE], liveRead(1_100))).toBe("false");
    expect(verdict([BEHIND, ACCURATE, ACCURATE], liveRead(1_100, 1))).toBe("true");
    expect(verdict([BEHIND, BEHIND, ACCURATE], liveRead(1_100))).toBe("true");
    // By now even a clock that is 500 ms behind has passed the expiry time.
    expect(verdict([BEHIND, BEHIND, ACCURATE], liveRead(1_502))).toBe("false");
  });

  test("accepts a read of an expired value if one clock is too slow for the allowed clock correction", () => {
    const recorded = history([
      put("a", 0, 10, { timestamp: 1, expiresAt: 1_000 }),
      liveRead(1_300),
    ]);
    const verdictWith = (clockOffsetMaxMs: number): string =>
      expiry([BEHIND, ACCURATE, ACCURATE], { clockOffsetMaxMs })(recorded).verdict;
    // At 1,300 the slow clock shows 800. Corrected by 100 it is still before the expiry, but by 400 it is past it.
    expect([100, 400].map(verdictWith)).toEqual(["true", "false"]);
  });

  test("a non-replica coordinator decides expiry by its own clock and those of R replicas", () => {
    const recorded = history([put("a", 0, 10, { timestamp: 1, expiresAt: 1_000 }), liveRead(900)]);
    const verdictWith = (coordinator: ClockRange, ...replicas: readonly ClockRange[]): string =>
      expiry([], { decidingOn: () => ({ coordinator, replicas }) })(recorded).verdict;
    // At the read's time of 900, this clock is already past the expiry time.
    const alwaysAhead: ClockRange = { least: 500, greatest: 500 };
    expect(verdictWith(ACCURATE, ACCURATE, ACCURATE, alwaysAhead)).toBe("true");
    expect(verdictWith(BEHIND, ACCURATE, alwaysAhead, alwaysAhead)).toBe("false");
    expect(verdictWith(alwaysAhead, ACCURATE, ACCURATE, ACCURATE)).toBe("false");
  });

  test("reports a version that is read as expired and later as live, unless clock skew explains it", () => {
    const read = { timestamp: 1 };
    const verdictOfReadAt = (call: number): string =>
      expiry([BEHIND, BEHIND, ACCURATE])(
        history([
          // The put has a TTL, but its expiry time is unknown.
          put("a", 0, 10, { expires: true }),
          get("a", 20, 30, { ...read, expired: true }),
          get("a", call, call + 1, read),
        ]),
      ).verdict;
    // The version was expired by time 30, and clocks differ by at most 500.
    expect(verdictOfReadAt(500)).toBe("true");
    expect(verdictOfReadAt(540)).toBe("false");
  });

  test("reports the expiry of a version written without a TTL", () => {
    const gets = [get("a", 20, 30, { timestamp: 1, expired: true })];
    expect(expiry(accurateClocks)(history([put("a", 0, 10), ...gets])).verdict).toBe("false");
    expect(
      expiry(accurateClocks)(history([put("a", 0, 10, { expires: true }), ...gets])).verdict,
    ).toBe("true");
  });

  test("requires one expiry time per version, but lets a rewrite have its own", () => {
    const other = get("a", 20, 30, { timestamp: 1, expiresAt: 1_001 });
    expect(verdict(accurateClocks, liveRead(20), other)).toBe("false");
    // A second write creates a new version with its own expiry time.
    const again = put("a", 40, 50, { timestamp: 2, expiresAt: 2_000 });
    expect(
      verdict(accurateClocks, again, get("a", 1_500, 1_510, { timestamp: 2, expiresAt: 2_000 })),
    ).toBe("true");
  });

  test("does not examine versions without a TTL", () => {
    const recorded = history([put("a", 0, 1, { timestamp: 1 }), get("a", 2, 3, { timestamp: 1 })]);
    expect(expiry(accurateClocks)(recorded)).toMatchObject({ verdict: "true", examined: 0 });
  });
});

test("a get that reports a version as expired counts as a read of that version", () => {
  const [first, second] = [put("a", 0, 1, { timestamp: 1 }), put("b", 2, 3, { timestamp: 2 })];
  const stale = history([first, second, get("a", 4, 5, { timestamp: 1, expired: true })]);
  // `regular` is the checker for stale reads.
  expect(regular(stale).verdict).toBe("false");
  const newThenOld = [
    get("b", 4, 5, { timestamp: 2, expired: true }),
    get("a", 6, 7, { timestamp: 1 }),
  ];
  expect(monotonicReads(history([first, second, ...newThenOld])).verdict).toBe("false");
  const fresh = history([first, second, get("b", 4, 5, { timestamp: 2, expired: true })]);
  expect(regular(fresh).verdict).toBe("true");
});

test("the checkers accept a get that finds nothing after the value's expiry time, but not before", () => {
  const verdicts = (...gets: readonly Operation[]): readonly string[] =>
    checkAll(history([put("a", 0, 10, { expiresAt: 1_000 }), ...gets]), [
      regular,
      monotonicReads,
      linearizableRegister,
    ]).map(({ verdict: result }) => result);
  const [before, after] = [get(undefined, 900, 910), get(undefined, 1_000, 1_010)];
  expect(verdicts(get("a", 20, 30), after)).toEqual(["true", "true", "true"]);
  expect(verdicts(get("a", 20, 30), before)).toEqual(["false", "false", "false"]);
});

test("an overwritten value's expiry excuses an empty read only if reads cannot tell expired from missing", () => {
  const operations = [
    put("a", 0, 10, { timestamp: 1, expiresAt: 1_000 }),
    put("b", 2_000, 2_010, { timestamp: 2 }),
    get(undefined, 5_000, 5_010),
  ];
  // Over HTTP, an expired key looks like a missing one. `identifiesExpired` says that this history tells them apart.
  expect(regular(history(operations)).verdict).toBe("true");
  expect(regular({ ...history(operations), identifiesExpired: true }).verdict).toBe("false");
});

test("a lock cannot be acquired again within its TTL, unless clock skew or a release explains it", () => {
  // The condition "if absent".
  const free = { version: undefined, timestamp: undefined };
  const verdictOfSecondAcquire = (clockAhead: number, ...between: readonly Operation[]): string => {
    const first = put("a", 0, 5, { expires: true, expiresAt: 3_000, condition: free });
    const second = put("b", 10, 15, { expires: true, expiresAt: 3_010, condition: free });
    return linearizableRegister(history([first, ...between, second]), { clockAhead }).verdict;
  };
  expect(verdictOfSecondAcquire(0)).toBe("false");
  expect(verdictOfSecondAcquire(3_000)).toBe("true");
  // A delete of unknown outcome may have released the lock.
  expect(verdictOfSecondAcquire(0, remove("d", 7))).toBe("true");
});
