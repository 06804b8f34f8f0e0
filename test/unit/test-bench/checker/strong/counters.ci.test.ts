// Checkers for counters in strong buckets. The first argument of each helper is the call time. `value` is the counter's
// value in the response, `token` a write's fencing token, and `found` the token of the version that a get returned.
// A write at time 10 has the token 10 and the write id "w10", so `writeId: "w10"` marks a retry of it.
import { describe, expect, test } from "vitest";
import type { CounterAttempt } from "../../../../../src/test-bench/checker/strong-attempt.ts";
import { counterOrder } from "../../../../../src/test-bench/checker/strong/counter-order.ts";
import { checkCounters } from "../../../../support/checkers/counters.ts";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";

type Overrides = Partial<CounterAttempt>;

/** An attempt in [at, at + 1]. A write's id and token default to its time. */
function attempt(kind: CounterAttempt["kind"], at: number, overrides: Overrides): CounterAttempt {
  const { outcome = "ok" } = overrides;
  const written = kind !== "get" && { writeId: `w${at}`, token: outcome === "ok" ? at : undefined };
  return { client: 0, key: "k", kind, call: at, end: at + 1, outcome, ...written, ...overrides };
}

const increment = (at: number, value: number, overrides: Overrides = {}): CounterAttempt =>
  attempt("increment", at, { delta: 1, value, ...overrides });
const unknownIncrement = (at: number, overrides: Overrides = {}): CounterAttempt =>
  attempt("increment", at, { delta: 1, outcome: "unknown", end: undefined, ...overrides });
const rejectedAtLimit = (at: number, value: number, overrides: Overrides): CounterAttempt =>
  increment(at, value, { outcome: "not-applied", ...overrides });
const get = (at: number, found: number, value: number): CounterAttempt =>
  attempt("get", at, { found, value });
const getAbsent = (at: number): CounterAttempt => attempt("get", at, { found: "absent" });
const remove = (at: number, overrides: Overrides = {}): CounterAttempt =>
  attempt("delete", at, overrides);

function failingCheckers(attempts: readonly CounterAttempt[]): readonly string[] {
  return checkCounters(attempts)
    .filter(({ verdict }) => verdict !== "true")
    .map(({ checker }) => checker);
}

describe("the counter checkers", () => {
  test.for<[string, CounterAttempt[]]>([
    ["sequential increments", [getAbsent(0), increment(10, 1), increment(20, 2), get(30, 20, 2)]],
    [
      "concurrent increments that apply in reverse order",
      [increment(10, 2, { token: 12, end: 20 }), increment(11, 1, { end: 30 })],
    ],
    [
      "an increment of unknown outcome that is applied",
      [unknownIncrement(10), increment(20, 2), get(30, 20, 2)],
    ],
    [
      "an increment of unknown outcome that is applied late",
      [unknownIncrement(10), increment(20, 1), get(90, 80, 2)],
    ],
    [
      "an increment of unknown outcome that is not applied",
      [unknownIncrement(10), increment(20, 1)],
    ],
    [
      "differences that only the second choice of unknown increments explains",
      [
        ...[2, 3].map((delta) => unknownIncrement(delta, { delta })),
        ...[4, 5, 6].map((at) => unknownIncrement(at, { delta: 4 })),
        unknownIncrement(7, { delta: 5 }),
        increment(10, 9),
        increment(20, 13),
      ],
    ],
    [
      "a retry that returns the original result",
      [unknownIncrement(10), increment(20, 2), increment(30, 1, { writeId: "w10", token: 10 })],
    ],
    [
      "a counter that restarts after a delete",
      [increment(10, 1), remove(20, { removed: true }), getAbsent(30), increment(40, 1)],
    ],
    [
      "a delete of unknown outcome",
      [increment(10, 1), remove(20, { outcome: "unknown" }), increment(30, 1)],
    ],
    [
      "a counter that restarts after it expires",
      [increment(10, 1, { ttlMs: 5 }), getAbsent(20), increment(30, 1, { ttlMs: 5 })],
    ],
    [
      "a TTL update that keeps the value",
      // A touch updates only the TTL.
      [increment(10, 1), attempt("touch", 20, {}), get(30, 20, 1), increment(40, 2)],
    ],
    [
      "an increment that is rejected at max",
      [increment(10, 1, { max: 1 }), rejectedAtLimit(20, 1, { max: 1 })],
    ],
    [
      "a decrement that leaves the value above max",
      [increment(10, 5, { delta: 5 }), increment(20, 4, { delta: -1, max: 1 })],
    ],
  ])("accept %s", ([, attempts]) => {
    expect(failingCheckers(attempts)).toEqual([]);
  });
});

describe("the counter-order checker", () => {
  test.for<[string, CounterAttempt[]]>([
    ["a lost increment", [increment(10, 1), increment(20, 1)]],
    ["a doubled increment", [increment(10, 1), increment(20, 3)]],
    [
      "a lost and a doubled increment that cancel out",
      [increment(10, 1), increment(20, 1), increment(30, 3)],
    ],
    ["a final value that is too high", [increment(10, 1), unknownIncrement(20), get(30, 25, 3)]],
    ["a final value that is too low", [increment(10, 1), increment(20, 2), get(30, 25, 1)]],
    ["a counter that disappears without a delete", [increment(10, 1), getAbsent(20)]],
    ["one version with two values", [increment(10, 1), get(20, 10, 2)]],
    [
      "an increment of unknown outcome that is applied twice",
      [unknownIncrement(10), increment(20, 2), increment(30, 4)],
    ],
    [
      "two attempts of one increment that are both applied",
      [unknownIncrement(10), unknownIncrement(20, { writeId: "w10" }), increment(30, 3)],
    ],
    ["a retry that is applied again", [unknownIncrement(10), increment(20, 2, { writeId: "w10" })]],
    [
      "a part of an increment of unknown outcome",
      [unknownIncrement(10, { delta: 7 }), increment(20, 4)],
    ],
    [
      "two differences that need the same increment of unknown outcome",
      [
        ...[2, 7].map((delta) => unknownIncrement(delta, { delta })),
        increment(10, 3),
        increment(20, 6),
      ],
    ],
    ["an increment that is applied before its call", [increment(10, 2), unknownIncrement(20)]],
    [
      "a refused increment that is applied",
      [unknownIncrement(10, { outcome: "not-applied" }), increment(20, 2)],
    ],
    ["a value that survives its delete", [increment(10, 1), remove(20), increment(30, 2)]],
    [
      "a TTL update that resurrects a deleted counter",
      [increment(10, 1), remove(20), attempt("touch", 30, {})],
    ],
    [
      "a TTL update that changes the value",
      [increment(10, 1), attempt("touch", 20, {}), get(30, 20, 0)],
    ],
    [
      "a delete that finds nothing although the counter exists",
      [increment(10, 1), remove(20, { removed: false })],
    ],
    [
      "a rejection based on a value that the counter never had",
      [increment(10, 1), rejectedAtLimit(20, 4, { max: 4 })],
    ],
    [
      "a delete of unknown outcome that is applied twice",
      [increment(10, 1), remove(20, { outcome: "unknown" }), increment(30, 1), increment(40, 1)],
    ],
  ])("reports %s", ([, attempts]) => {
    expect(failingCheckers(attempts)).toEqual(["counter-order"]);
  });
});

test.for<[string, string, CounterAttempt[]]>([
  [
    "counter-retries",
    "a retry with a different result",
    [increment(10, 1), increment(20, 2, { writeId: "w10" })],
  ],
  [
    "counter-retries",
    "a rejected retry of an acknowledged increment",
    [increment(10, 1, { max: 1 }), rejectedAtLimit(20, 1, { max: 1, writeId: "w10" })],
  ],
  [
    "counter-bounds",
    "a value above max",
    [increment(10, 1, { max: 1 }), increment(20, 2, { max: 1 })],
  ],
  ["counter-bounds", "a value below min", [increment(10, -1, { delta: -1, min: 0 })]],
  [
    "counter-bounds",
    "a refusal within the bounds",
    [increment(10, 1), rejectedAtLimit(20, 1, { max: 2 })],
  ],
  [
    "fencing-tokens",
    "tokens that contradict real-time order",
    [increment(10, 2), increment(20, 1, { token: 5 })],
  ],
  ["fencing-tokens", "a stale get", [increment(10, 1), increment(20, 2), get(30, 10, 1)]],
])("the %s checker reports %s", ([checker, , attempts]) => {
  expect(failingCheckers(attempts)).toEqual([checker]);
});

test("a counter-order violation names the two increments that contradict each other", () => {
  expect(counterOrder([increment(10, 1), increment(20, 3)]).violations[0]?.sentence).toContain(
    'increment "w20" by client 0 [20, 21, token 20, value 3] of 1 follows increment "w10"',
  );
});

test("counter-order is undecided if its search reaches the step limit", () => {
  const even = Array.from({ length: 40 }, (_, i) =>
    unknownIncrement(i, { delta: 2 * (1e9 + i ** 5) }),
  );
  expect(counterOrder([...even, get(100, 90, 4e10 + 1)]).verdict).toBe("unknown");
});

/** What overlapping clients see of a correct counter that loses some requests and some responses. */
function correctHistory(rng: SeededRng, length: number): CounterAttempt[] {
  let value: number | undefined;
  let token = 0;
  return Array.from({ length }, (_, i) => {
    const at = 10 * (i + 1);
    const times = { call: at - rng.below(50), end: at + 1 + rng.below(50) };
    // 20% gets, 10% deletes and 70% increments by -3 to 5.
    const kind = rng.fraction();
    if (kind < 0.2)
      return { ...(value === undefined ? getAbsent(at) : get(at, token, value)), ...times };
    const delta = kind < 0.3 ? undefined : rng.below(9) - 3;
    const isUnknown = rng.fraction() < 0.2;
    if (!isUnknown || rng.fraction() < 0.5) {
      value = delta === undefined ? undefined : (value ?? 0) + delta;
      token = at;
    }
    const result = isUnknown ? ({ outcome: "unknown" } as const) : { value };
    return attempt(delta === undefined ? "delete" : "increment", at, {
      delta,
      ...times,
      ...result,
    });
  });
}

test("the counter checkers accept random histories from a correct counter, with up to 3,000 attempts", () => {
  for (let seed = 0; seed <= 200; seed++) {
    const attempts = correctHistory(new SeededRng(String(seed)), seed === 0 ? 3_000 : 40);
    expect(failingCheckers(attempts), `seed ${seed}`).toEqual([]);
  }
});
