// The idempotency checker: a retried write takes effect once. Puts of the same version are attempts of one write.
// Notation: put(version, callTime, endTime), likewise get. A put without an end time has an unknown outcome.
// Defaults: key "k", client 0, N=3 R=W=2. `replicasHolding` takes each replica's final [version, timestamp].
// The verdict "true" is a pass, "false" a violation, and "unknown" undecided.
import { describe, expect, test } from "vitest";
import type { Operation, Verdict } from "../../../../../src/test-bench/checker/history.ts";
import { oneEffect } from "../../../../../src/test-bench/checker/guarantees/one-effect.ts";
import { writeOrder } from "../../../../../src/test-bench/checker/guarantees/write-order.ts";
import { get, history, replicasHolding, put } from "../support/operations.ts";

const verdictOf = (...operations: readonly Operation[]): Verdict =>
  oneEffect(history(operations)).verdict;

const FIRST_ATTEMPT = put("a", 0, 1, { timestamp: 100 });

describe("the retry of an acknowledged write", () => {
  test("must be acknowledged with the original timestamp", () => {
    expect(oneEffect(history([FIRST_ATTEMPT, put("a", 2, 3, { timestamp: 100 })]))).toMatchObject({
      verdict: "true",
      examined: 1,
    });
    const again = oneEffect(history([FIRST_ATTEMPT, put("a", 2, 3, { timestamp: 101 })]));
    expect(again.violations[0]?.sentence).toBe(
      '"a" took effect again, with timestamp 101, by put of "a" by client 0 [2, 3, timestamp 101], although it had been ' +
        'acknowledged: put of "a" by client 0 [0, 1, timestamp 100], put of "a" by client 0 [2, 3, timestamp 101].',
    );
  });

  test("must not create a second version, even if its outcome is unknown", () => {
    const lost = put("a", 2);
    expect(verdictOf(FIRST_ATTEMPT, lost)).toBe("true");
    expect(verdictOf(FIRST_ATTEMPT, lost, get("a", 4, 5, { timestamp: 100 }))).toBe("true");
    expect(verdictOf(FIRST_ATTEMPT, lost, get("a", 4, 5, { timestamp: 101 }))).toBe("false");
    expect(oneEffect(history([FIRST_ATTEMPT, lost], replicasHolding(["a", 101]))).verdict).toBe(
      "false",
    );
  });

  test("may return a new timestamp if another attempt was already in flight before the acknowledgement", () => {
    const early = put("a", 0);
    expect(verdictOf(early, FIRST_ATTEMPT, put("a", 2), get("a", 4, 5, { timestamp: 101 }))).toBe(
      "true",
    );
    expect(verdictOf(early, FIRST_ATTEMPT, put("a", 2, 3, { timestamp: 101 }))).toBe("true");
  });

  test("may return the timestamp of either of two concurrent attempts", () => {
    const second = put("a", 0, 1, { timestamp: 105 });
    expect(verdictOf(FIRST_ATTEMPT, second, put("a", 2, 3, { timestamp: 105 }))).toBe("true");
  });
});

describe("deduplication of retries", () => {
  test.each([
    { what: "concurrent with the first attempt", retry: { call: 1 }, isRequired: false },
    { what: "called after the first attempt ended", retry: { call: 2 }, isRequired: true },
    {
      what: "whose quorum may miss the first attempt",
      retry: { call: 2, r: 1, w: 2 },
      isRequired: false,
    },
    { what: "of a write acknowledged without an fsync", first: "async", isRequired: false },
    { what: "of a write that one replica acknowledged", w: 1, isRequired: false },
  ] as const)("for a retry $what: required=$isRequired", ({ retry, first, w = 2, isRequired }) => {
    const acknowledged: Operation = { ...FIRST_ATTEMPT, durability: first ?? "sync", w };
    const again = put("a", 2, 3, { timestamp: 101, ...retry });
    expect(verdictOf(acknowledged, again)).toBe(isRequired ? "false" : "true");
  });

  test("a retry must be deduplicated after any number of newer writes", () => {
    const others = Array.from({ length: 100 }, (_, i) =>
      put(`other ${i}`, 2, 3, { timestamp: 200 + i }),
    );
    expect(verdictOf(FIRST_ATTEMPT, ...others, put("a", 4, 5, { timestamp: 999 }))).toBe("false");
  });
});

test("in a strong bucket, a write whose first response was lost has one timestamp", () => {
  const mode = "strong";
  const retried = (timestamp: number): readonly Operation[] => [
    put("a", 0, undefined, { mode }),
    get("a", 1, 2, { mode, timestamp: 100 }),
    put("a", 3, 4, { mode, timestamp }),
  ];
  expect(verdictOf(...retried(100))).toBe("true");
  expect(verdictOf(...retried(101))).toBe("false");
});

test("a write with two attempts of unknown outcome may be read with two timestamps, but not with three", () => {
  const attempts = [put("a", 0), put("a", 1)];
  const gets = [5, 6, 7].map((timestamp, i) => get("a", 2 + 2 * i, 3 + 2 * i, { timestamp }));
  expect(writeOrder(history([...attempts, ...gets.slice(0, 2)])).verdict).toBe("true");
  expect(writeOrder(history([...attempts, ...gets])).violations[0]?.sentence).toMatch(
    /^"a" has more timestamps than attempts: 5, 6, 7 besides those of put of "a"/,
  );
});
