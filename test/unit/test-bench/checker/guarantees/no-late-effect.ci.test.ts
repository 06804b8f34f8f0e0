// No attempt of a write takes effect after another attempt was acknowledged. Puts of one version are attempts of one write.
// Notation: put(version, callTime, endTime), likewise get and remove. A write without an end time has an unknown outcome.
// Defaults: key "k", client 0, N=3 R=W=2. `replicasHolding` takes each replica's final [version, timestamp].
import { describe, expect, test } from "vitest";
import { lostSiblings } from "../../../../../src/test-bench/checker/guarantees/lost-siblings.ts";
import { noLateEffect } from "../../../../../src/test-bench/checker/guarantees/no-late-effect.ts";
import type {
  Causality,
  Operation,
  Verdict,
} from "../../../../../src/test-bench/checker/history.ts";
import { get, history, put, remove, replicasHolding } from "../support/operations.ts";

const verdictOf = (...operations: readonly Operation[]): Verdict =>
  noLateEffect(history(operations)).verdict;

describe("in an lww bucket, the first attempt of a write whose retry was acknowledged", () => {
  const RETRIED = [put("a", 0), put("a", 2, 3, { timestamp: 10 })];
  const LATER = put("b", 4, 5, { timestamp: 20 });
  const CAME_BACK = get("a", 6, 7, { timestamp: 30 });

  test("must not replace a later write", () => {
    expect(verdictOf(...RETRIED, LATER, get("b", 6, 7, { timestamp: 20 }))).toBe("true");
    expect(verdictOf(...RETRIED, LATER, CAME_BACK)).toBe("false");
  });

  test("must not replace it on the replicas, even if no get shows that", () => {
    const final = replicasHolding(["a", 30]);
    expect(noLateEffect(history([...RETRIED, LATER], final)).verdict).toBe("false");
  });

  test("must not replace it as a delete, whose timestamp a get does not report", () => {
    const deletes = [remove("d", 0), remove("d", 2, 3, { timestamp: 10 })];
    expect(verdictOf(...deletes, LATER, get("d", 6, 7))).toBe("false");
  });

  test("may replace a write whose first attempt was called before the acknowledgement", () => {
    expect(verdictOf(...RETRIED, put("b", 1), LATER, CAME_BACK)).toBe("true");
  });

  test.each([{ r: 1, w: 2 }, { durability: "async" }] as const)(
    "may replace a later write with %j",
    (weak) => {
      const attempts = RETRIED.map((it) => ({ ...it, ...weak }));
      expect(verdictOf(...attempts, LATER, CAME_BACK)).toBe("true");
    },
  );
});

describe("in a siblings bucket, the first attempt of a write whose retry was acknowledged", () => {
  const blind = (fields: Partial<Causality> = {}): Partial<Operation> => ({
    causality: {
      blindWrites: "overwrite",
      siblingsMax: 32,
      sent: undefined,
      context: undefined,
      siblings: [],
      ...fields,
    },
  });
  const showing = (version: string, call: number, context?: string): Operation => {
    const sibling = {
      version,
      dot: `${call}`,
      timestamp: call,
      expiresAt: undefined,
      expired: false,
    };
    return get(undefined, call, call + 1, blind({ siblings: [sibling], context }));
  };
  const RETRIED = [put("a", 0, undefined, blind()), put("a", 1, 2, blind()), showing("a", 3, "A")];

  test.each([
    ["a blind write", undefined, "false"],
    ["a write that has seen it", "A", "false"],
    ["a write with another context", "B", "true"],
  ])("and that is shown after %s (%s) has the verdict %s", (_, sent, verdict) => {
    expect(verdictOf(...RETRIED, put("b", 5, 6, blind({ sent })), showing("a", 7))).toBe(verdict);
  });

  // The first attempt has the timestamp 1, and the acknowledged retry 3.
  test.each([
    ["the acknowledged version", "a read of the first attempt", "true", 3, 1],
    ["the acknowledged version", "a read of that version", "false", 3, 3],
    ["another version", "a read of the first attempt", "false", 9, 1],
  ])(
    "a get of %s after a write with the context of %s has the verdict %s",
    (_, __, verdict, shown, read) => {
      const version = (timestamp: number, call: number, context?: string): Operation => {
        const sibling = {
          version: "a",
          dot: `${timestamp}`,
          timestamp,
          expiresAt: undefined,
          expired: false,
        };
        return get(undefined, call, call + 1, blind({ siblings: [sibling], context }));
      };
      const retried = [
        put("a", 0, undefined, blind()),
        put("a", 2, 4, { ...blind(), timestamp: 3 }),
      ];
      const later = [
        version(read, 3, "A"),
        put("b", 5, 6, blind({ sent: "A" })),
        version(shown, 7),
      ];
      expect(verdictOf(...retried, ...later)).toBe(verdict);
      expect(verdictOf(...retried, put("b", 5, 6, blind()), version(shown, 7))).toBe("false");
    },
  );

  test("must not remove a later write", () => {
    const deletes = [remove("d", 0, undefined, blind()), remove("d", 1, 2, blind())];
    const operations = [...deletes, put("b", 3, 4, blind()), get(undefined, 5, 6, blind())];
    expect(lostSiblings(history(operations)).verdict).toBe("false");
  });
});
