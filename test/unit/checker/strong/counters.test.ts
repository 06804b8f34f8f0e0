// Checkers for counters in strong buckets. The first argument of each helper is the call time. `value` is the counter's
// value in the response, `token` a write's fencing token, and `found` the token of the version that a get returned.
import { describe, expect, test } from "vitest";
import type { CounterAttempt } from "../../../../src/checker/strong-attempt.ts";
import { counterOrder } from "../../../../src/checker/strong/counter-order.ts";
import { checkCounters } from "../../../../src/checker/strong/counters.ts";
import { SeededRng } from "../../../../src/testing/seeded-rng.ts";

type Facts = Partial<CounterAttempt>;

/** An attempt in [at, at + 1]. A write's id and token default to its time. */
function attempt(kind: CounterAttempt["kind"], at: number, facts: Facts): CounterAttempt {
  const { outcome = "ok" } = facts;
  const written = kind !== "get" && { writeId: `w${at}`, token: outcome === "ok" ? at : undefined };
  return { client: 0, key: "k", kind, call: at, end: at + 1, outcome, ...written, ...facts };
}

const add = (at: number, value: number, facts: Facts = {}): CounterAttempt =>
  attempt("increment", at, { delta: 1, value, ...facts });
const unknown = (at: number, facts: Facts = {}): CounterAttempt =>
  attempt("increment", at, { delta: 1, outcome: "unknown", end: undefined, ...facts });
const limited = (at: number, value: number, facts: Facts): CounterAttempt =>
  add(at, value, { outcome: "not-applied", ...facts });
const get = (at: number, found: number, value: number): CounterAttempt =>
  attempt("get", at, { found, value });
const absent = (at: number): CounterAttempt => attempt("get", at, { found: "absent" });
const remove = (at: number, facts: Facts = {}): CounterAttempt => attempt("delete", at, facts);

function violated(attempts: readonly CounterAttempt[]): readonly string[] {
  return checkCounters(attempts)
    .filter(({ verdict }) => verdict !== "true")
    .map(({ checker }) => checker);
}

describe("the counter checkers", () => {
  test.for<[string, CounterAttempt[]]>([
    ["sequential increments", [absent(0), add(10, 1), add(20, 2), get(30, 20, 2)]],
    ["responses in another order", [add(10, 2, { token: 12, end: 20 }), add(11, 1, { end: 30 })]],
    ["an unknown increment that counts", [unknown(10), add(20, 2), get(30, 20, 2)]],
    ["an unknown increment that counts late", [unknown(10), add(20, 1), get(90, 80, 2)]],
    ["an unknown increment that does not count", [unknown(10), add(20, 1)]],
    ["a retry", [unknown(10), add(20, 2), add(30, 1, { writeId: "w10", token: 10 })]],
    ["a delete", [add(10, 1), remove(20, { removed: true }), absent(30), add(40, 1)]],
    ["an unknown delete", [add(10, 1), remove(20, { outcome: "unknown" }), add(30, 1)]],
    ["an expiry", [add(10, 1, { ttlMs: 5 }), absent(20), add(30, 1, { ttlMs: 5 })]],
    ["a touch", [add(10, 1), attempt("touch", 20, {}), get(30, 20, 1), add(40, 2)]],
    ["a bound", [add(10, 1, { max: 1 }), limited(20, 1, { max: 1 })]],
    [
      "a decrement that leaves the value above max",
      [add(10, 5, { delta: 5 }), add(20, 4, { delta: -1, max: 1 })],
    ],
  ])("accept %s", ([, attempts]) => {
    expect(violated(attempts)).toEqual([]);
  });
});

describe("the counter-order checker", () => {
  test.for<[string, CounterAttempt[]]>([
    ["a lost increment", [add(10, 1), add(20, 1)]],
    ["a doubled increment", [add(10, 1), add(20, 3)]],
    ["a lost and a doubled one that cancel out", [add(10, 1), add(20, 1), add(30, 3)]],
    ["a final value that is too high", [add(10, 1), unknown(20), get(30, 25, 3)]],
    ["a final value that is too low", [add(10, 1), add(20, 2), get(30, 25, 1)]],
    ["a final value that is gone", [add(10, 1), absent(20)]],
    ["one version with two values", [add(10, 1), get(20, 10, 2)]],
    ["an unknown increment that counts twice", [unknown(10), add(20, 2), add(30, 4)]],
    ["two attempts that both count", [unknown(10), unknown(20, { writeId: "w10" }), add(30, 3)]],
    ["a retry that counts again", [unknown(10), add(20, 2, { writeId: "w10" })]],
    ["an increment that counts before its call", [add(10, 2), unknown(20)]],
    ["a refused increment that counts", [unknown(10, { outcome: "not-applied" }), add(20, 2)]],
    ["a value that survives its delete", [add(10, 1), remove(20), add(30, 2)]],
    ["a touch that resurrects", [add(10, 1), remove(20), attempt("touch", 30, {})]],
    ["a touch that changes the value", [add(10, 1), attempt("touch", 20, {}), get(30, 20, 0)]],
    ["a delete that overlooks the value", [add(10, 1), remove(20, { removed: false })]],
    [
      "a rejection based on a value that the counter never had",
      [add(10, 1), limited(20, 4, { max: 4 })],
    ],
    [
      "an unknown delete that counts twice",
      [add(10, 1), remove(20, { outcome: "unknown" }), add(30, 1), add(40, 1)],
    ],
  ])("reports %s", ([, attempts]) => {
    expect(violated(attempts)).toEqual(["counter-order"]);
  });
});

test.for<[string, string, CounterAttempt[]]>([
  [
    "counter-retries",
    "a retry with a different result",
    [add(10, 1), add(20, 2, { writeId: "w10" })],
  ],
  [
    "counter-retries",
    "a rejected retry of an acknowledged increment",
    [add(10, 1, { max: 1 }), limited(20, 1, { max: 1, writeId: "w10" })],
  ],
  ["counter-bounds", "a value above max", [add(10, 1, { max: 1 }), add(20, 2, { max: 1 })]],
  ["counter-bounds", "a value below min", [add(10, -1, { delta: -1, min: 0 })]],
  ["counter-bounds", "a refusal within the bounds", [add(10, 1), limited(20, 1, { max: 2 })]],
  [
    "fencing-tokens",
    "tokens that contradict real-time order",
    [add(10, 2), add(20, 1, { token: 5 })],
  ],
  ["fencing-tokens", "a stale get", [add(10, 1), add(20, 2), get(30, 10, 1)]],
])("the %s checker reports %s", ([checker, , attempts]) => {
  expect(violated(attempts)).toEqual([checker]);
});

test("a violation names the results that contradict each other", () => {
  expect(counterOrder([add(10, 1), add(20, 3)]).violations[0]?.sentence).toContain(
    'increment "w20" by client 0 [20, 21, token 20, value 3] of 1 follows increment "w10"',
  );
});

/** What overlapping clients see of a correct counter that loses some requests and some responses. */
function correctHistory(rng: SeededRng, length: number): CounterAttempt[] {
  let value: number | undefined;
  let token = 0;
  return Array.from({ length }, (_, i) => {
    const at = 10 * (i + 1);
    const times = { call: at - rng.below(50), end: at + 1 + rng.below(50) };
    const kind = rng.fraction();
    if (kind < 0.2)
      return { ...(value === undefined ? absent(at) : get(at, token, value)), ...times };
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

test("200 random histories of a correct counter pass, and so does one of 3,000 attempts", () => {
  for (let seed = 0; seed <= 200; seed++) {
    const attempts = correctHistory(new SeededRng(String(seed)), seed === 0 ? 3_000 : 40);
    expect(violated(attempts), `seed ${seed}`).toEqual([]);
  }
});
