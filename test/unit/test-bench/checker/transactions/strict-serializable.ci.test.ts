import { describe, expect, test } from "vitest";
import { strictSerializable } from "../../../../../src/test-bench/checker/transactions/strict-serializable.ts";
import type { Step, Transaction } from "../../../../../src/test-bench/checker/transaction.ts";
import { isStrictlySerializable } from "./oracle.ts";
import { DEFECTS, toyHistory } from "./toy-store.ts";

const sentences = (history: readonly Transaction[]): string[] =>
  strictSerializable(history).violations.map(({ sentence }) => sentence);

const put = (key: string, value: string): Step => ({ key, write: { kind: "put", value } });
const add = (key: string, delta: number): Step => ({ key, write: { kind: "increment", delta } });
const saw = (key: string, value: string, writeId: string, timestamp: number): Step => ({
  key,
  read: { value, writeId, timestamp },
});

function request(call: number, steps: Step[], rest: Partial<Transaction> = {}): Transaction {
  return { client: 0, call, end: call + 5, outcome: "ok", steps, ...rest };
}

describe("toy stores", () => {
  test("a correct store passes: 20,000 requests of 16 clients on 10 keys, a tenth of unknown outcome", () => {
    const history = toyHistory({
      seed: 1,
      operations: 20_000,
      keys: 10,
      clients: 16,
      unknown: 0.1,
    });
    expect(strictSerializable(history)).toMatchObject({ verdict: "true", violations: [] });
  });

  test.each(DEFECTS)("a store with the defect '%s' fails on each of 5 seeds", (defect) => {
    for (let seed = 0; seed < 5; seed++) {
      const options = { seed, operations: 1000, keys: 5, clients: 8, unknown: 0.02, defect };
      expect(strictSerializable(toyHistory(options)).verdict, `seed ${seed}`).toBe("false");
    }
  });
});

describe("against the exhaustive oracle, on 2,000 histories of 8 requests", () => {
  function compare(unknown: number): { invalid: number; missed: number } {
    let [invalid, missed] = [0, 0];
    for (let seed = 0; seed < 2000; seed++) {
      const defect = DEFECTS[seed % (DEFECTS.length + 1)];
      const keys = 2 + (seed % 2);
      const history = toyHistory({ seed, operations: 8, keys, clients: 3, unknown, defect });
      const { verdict } = strictSerializable(history);
      const isValid = isStrictlySerializable(history);
      expect(isValid && verdict !== "true", `false alarm on seed ${seed}`).toBe(false);
      if (isValid) continue;
      invalid++;
      if (verdict !== "false") missed++;
    }
    expect(invalid).toBeGreaterThan(400);
    return { invalid, missed };
  }

  test("the verdicts agree if all outcomes are known", () => {
    expect(compare(0).missed).toBe(0);
  });

  test("with a quarter of outcomes unknown, it raises no false alarm and finds 85 % of the violations", () => {
    const { invalid, missed } = compare(0.25);
    expect(missed / invalid).toBeLessThan(0.15);
  });
});

describe("explanations", () => {
  test("write skew on two absent keys is a cycle of two", () => {
    const history = [
      request(0, [{ key: "a", check: "absent" }, put("b", "1")], { writeId: "x", timestamp: 1 }),
      request(1, [{ key: "b", check: "absent" }, put("a", "1")], { writeId: "y", timestamp: 2 }),
    ];
    expect(sentences(history)).toEqual([
      'The dependencies form a cycle: "x" by client 0 [0, 5] {"a" if absent, "b" put "1"} @1 saw "a" before the write of "y" by client 0 [1, 6] {"b" if absent, "a" put "1"} @2, which saw "b" before the write of "x" by client 0 [0, 5] {"a" if absent, "b" put "1"} @1.',
    ]);
  });

  test("a transaction of unknown outcome that one key shows must be in the other", () => {
    const history = [
      request(0, [put("a", "1"), put("b", "1")], { writeId: "x", outcome: "unknown" }),
      request(10, [saw("a", "1", "x", 7)]),
      request(20, [{ key: "b", read: "absent" }]),
    ];
    expect(sentences(history)).toEqual([expect.stringMatching(/"b" is absent.*"x"/)]);
    expect(
      sentences([...history.slice(0, 2), request(12, [{ key: "b", read: "absent" }])]),
    ).toEqual([]);
  });

  test("an increment that counted twice shows in a later value", () => {
    const history = [
      request(0, [add("a", 3), add("b", -3)], { writeId: "x", timestamp: 1 }),
      request(10, [add("a", 1)], { writeId: "y", timestamp: 3 }),
      request(20, [saw("a", "7", "y", 3)]),
    ];
    expect(sentences(history)).toEqual([expect.stringMatching(/^The writes make the value 4: /)]);
    const lost = request(0, [add("a", 3)], { writeId: "z", outcome: "unknown" });
    expect(sentences([...history, lost])).toEqual([]);
  });
});

describe("attempts of one write", () => {
  const attempt = (call: number, rest: Partial<Transaction>): Transaction =>
    request(call, [{ ...put("a", "1"), check: "absent" }], { writeId: "x", ...rest });

  test("a retry may report what the first attempt did", () => {
    const read = request(10, [saw("a", "1", "x", 1)]);
    const attempts = [attempt(0, { outcome: "unknown" }), attempt(20, { timestamp: 1 })];
    expect(sentences([...attempts, read])).toEqual([]);
  });

  test("two attempts may not report two timestamps, or a commit and then a rejection", () => {
    const first = attempt(0, { timestamp: 1 });
    expect(sentences([first, attempt(10, { timestamp: 2 })])[0]).toMatch(/two timestamps/);
    const rejected = attempt(10, { outcome: "rejected", failedIndex: 0 });
    expect(sentences([first, rejected])[0]).toMatch(/both committed and rejected/);
  });

  test("a delayed attempt may not commit after a retry was rejected", () => {
    const history = [
      attempt(0, { outcome: "unknown" }),
      attempt(10, { outcome: "rejected", failedIndex: 0 }),
      request(20, [saw("a", "1", "x", 1)]),
    ];
    expect(sentences(history)[0]).toMatch(/cannot have written it/);
  });
});
