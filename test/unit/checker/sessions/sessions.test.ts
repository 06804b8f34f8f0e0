import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { asIfStrict } from "../../../../src/checker/collections/as-if-strict.ts";
import { checkAll, SESSION_CHECKERS } from "../../../../src/checker/check-all.ts";
import { Evidence } from "../../../../src/checker/evidence.ts";
import { checkDependentWrites } from "../../../../src/checker/searches/dependent-writes.ts";
import type { Known } from "../../../../src/checker/searches/dependent-writes.ts";
import type { Checker, History, Operation } from "../../../../src/checker/history.ts";
import { KeyHistory } from "../../../../src/checker/indexed/key-history.ts";
import { monotonicWrites } from "../../../../src/checker/sessions/monotonic-writes.ts";
import { readYourWrites } from "../../../../src/checker/sessions/read-your-writes.ts";
import { sessionMonotonicReads } from "../../../../src/checker/sessions/session-monotonic-reads.ts";
import { writesFollowReads } from "../../../../src/checker/sessions/writes-follow-reads.ts";
import { forAll } from "../../core/support/for-all.ts";
import { isBefore, isMonotonic, pairs } from "../support/brute-force.ts";
import { get, history, holding, put } from "../support/operations.ts";
import {
  anyHistory,
  atomicHistory,
  shuffledStamps,
  withOneReadChanged,
  withoutStamps,
} from "../support/register-histories.ts";
import { forgetsReads, inSessions, missesOwnWrite, reordersWrites } from "../support/sessions.ts";

const TINY = { operationsMax: 7, keys: 1 };
const tiny = fc
  .oneof(anyHistory(TINY), withOneReadChanged(TINY))
  .map((seen) => inSessions({ ...seen, replicas: [] }));

/** The names of the session checkers that find the history false. */
function objecting(seen: History): readonly string[] {
  return checkAll(seen, SESSION_CHECKERS)
    .filter(({ verdict }) => verdict === "false")
    .map(({ checker }) => checker);
}

const by = (client: number, stamp?: number): Partial<Operation> => ({ client, stamp });

test("the sessions of a correct register pass, with stamps and without", () => {
  forAll([atomicHistory({ operationsMax: 60, keys: 2 }).map(inSessions)], (seen) => {
    expect(objecting(seen)).toEqual([]);
    expect(objecting(withoutStamps(seen))).toEqual([]);
  });
});

describe("without stamps, at most 7 operations, against the definitions spelt out", () => {
  const DEFINITIONS: readonly (readonly [string, Checker, (seen: History) => boolean])[] = [
    ["read-your-writes", readYourWrites, missesOwnWrite],
    ["monotonic-writes", monotonicWrites, reordersWrites],
    ["writes-follow-reads", writesFollowReads, forgetsReads],
  ];

  test.each(DEFINITIONS)("%s", (_name, checker, isBroken) => {
    const said = new Map<boolean, number>();
    forAll(
      [tiny],
      (seen) => {
        const broken = isBroken(seen);
        said.set(broken, (said.get(broken) ?? 0) + 1);
        expect(checker(withoutStamps(seen)).verdict).toBe(broken ? "false" : "true");
      },
      2_000,
    );
    expect(Math.min(said.get(true) ?? 0, said.get(false) ?? 0)).toBeGreaterThan(0);
  });

  test("session-monotonic-reads: what it calls false, no order of the versions explains", () => {
    let caught = 0;
    forAll(
      [tiny],
      (seen) => {
        const { verdict } = sessionMonotonicReads(withoutStamps(seen));
        const clients = new Set(seen.operations.map(({ client }) => client));
        // Of the gets of one process, with the writes of all.
        const explained = [...clients].every((client) =>
          isMonotonic(seen.operations.filter((it) => it.kind !== "get" || it.client === client)),
        );
        if (verdict === "false") caught += 1;
        expect(verdict === "false" && explained).toBe(false);
      },
      1_000,
    );
    expect(caught).toBeGreaterThan(0);
  });
});

describe("with stamps, whatever gets show", () => {
  const shuffled = shuffledStamps({ operationsMax: 9, keys: 1 }).map(inSessions);
  const isStamped = ({ stamp }: Operation): boolean => stamp !== undefined;
  const breaks = (seen: History, known: (it: Operation) => boolean): boolean => {
    const told = seen.operations.filter((it) => it.outcome === "ok" && isStamped(it));
    const writes = told.filter(({ kind }) => kind !== "get");
    const isEarly = (it: Operation): boolean =>
      seen.operations.some(
        (write) => write.kind !== "get" && write.version === it.version && isBefore(it, write),
      );
    return pairs(told).some(
      ([a, b]) =>
        known(a) &&
        !isEarly(a) &&
        writes.includes(b) &&
        a.client === b.client &&
        isBefore(a, b) &&
        (a.stamp ?? 0) > (b.stamp ?? 0),
    );
  };

  test.each([
    ["monotonic-writes", monotonicWrites, ({ kind }: Operation) => kind !== "get"],
    ["writes-follow-reads", writesFollowReads, ({ kind }: Operation) => kind === "get"],
  ] as const)("%s finds every write below what its process knew", (_name, checker, known) => {
    let caught = 0;
    forAll([shuffled], (seen) => {
      if (!breaks(seen, known)) return;
      caught += 1;
      expect(checker(seen).verdict).toBe("false");
    });
    expect(caught).toBeGreaterThan(0);
  });
});

describe("each guarantee, N=3 R=W=2, processes 1 and 2", () => {
  test("read your writes: others' writes are not held against a get", () => {
    const own = [put("a", 0, 1, by(1)), put("b", 2, 3, by(1)), get("a", 4, 5, by(1))];
    expect(objecting(history(own))).toEqual(["read-your-writes"]);
    const others = [put("a", 0, 1, by(1)), put("b", 2, 3, by(2)), get("a", 4, 5, by(1))];
    expect(objecting(history(others))).toEqual([]);
  });

  test("monotonic reads: what two processes read may go back between them", () => {
    const writes = [put("a", 0, 1, by(3)), put("b", 2, undefined, by(4))];
    const back = [get("b", 3, 4, by(1)), get("a", 5, 6, by(1))];
    expect(objecting(history([...writes, ...back]))).toEqual(["session-monotonic-reads"]);
    const between = [get("b", 3, 4, by(1)), get("a", 5, 6, by(2))];
    expect(objecting(history([...writes, ...between]))).toEqual([]);
  });

  test("monotonic writes: by stamps, by gets, and by what is left in the end", () => {
    const stamped = [put("a", 0, 1, by(1, 9)), put("b", 2, 3, by(1, 5))];
    expect(objecting(history(stamped))).toEqual(["monotonic-writes"]);
    const writes = [put("a", 0, 1, by(1)), put("b", 2, 3, by(1))];
    const seen = [...writes, get("b", 4, 5, by(2)), get("a", 6, 7, by(3))];
    expect(objecting(history(seen))).toEqual(["monotonic-writes"]);
    const left = holding(["a", 9], ["a", 9], ["a", 9]);
    expect(objecting(history(writes, left))).toEqual(["monotonic-writes"]);
  });

  test("writes follow reads: of a write that was never acknowledged, too", () => {
    const stamped = [
      put("a", 0, undefined, by(2)),
      get("a", 1, 2, by(1, 9)),
      put("b", 3, 4, by(1, 5)),
    ];
    expect(objecting(history(stamped))).toEqual(["writes-follow-reads"]);
    const seen = [
      put("a", 0, undefined, by(2)),
      get("a", 1, 2, by(1)),
      put("b", 3, 4, by(1)),
      get("b", 5, 6, by(3)),
      get("a", 7, 8, by(4)),
    ];
    expect(objecting(history(seen))).toEqual(["writes-follow-reads"]);
  });
});

test("only writes that were called after something was known are examined", () => {
  const seen = history([put("a", 0, 1, by(1)), put("b", 2, 3, by(1)), get("b", 4, 5, by(1))]);
  expect(monotonicWrites(seen).examined).toBe(1);
  expect(writesFollowReads(seen).examined).toBe(0);
});

describe("what is not promised is not held against anybody", () => {
  test("R=1 and W=1 of N=3 miss each other; as if they were majorities they may not", () => {
    const weak = { r: 1, w: 1, client: 1 };
    const seen = history([
      put("a", 0, 1, weak),
      put("b", 2, 3, weak),
      get("b", 4, 5, weak),
      get("a", 6, 7, weak),
    ]);
    expect(objecting(seen)).toEqual([]);
    expect(objecting(asIfStrict(seen))).toEqual([
      "read-your-writes",
      "session-monotonic-reads",
      "monotonic-writes",
    ]);
  });

  test("a get of R=1 shows what a learn round of R=W=2 may miss", () => {
    const read = get("a", 1, 2, { ...by(1, 9), r: 1 });
    const seen = [put("a", 0, undefined, by(2)), read, put("b", 3, 4, by(1, 5))];
    expect(objecting(history(seen))).toEqual([]);
  });

  test("a retry is as old as its first attempt, whatever its process has read since", () => {
    const seen = [
      put("a", 0, undefined, by(1)),
      put("b", 1, 2, by(2, 9)),
      get("b", 3, 4, by(1, 9)),
      put("a", 5, 6, by(1, 5)),
    ];
    expect(objecting(history(seen))).toEqual([]);
  });

  test("power loss may have taken what renounced durability", () => {
    const lax = { ...by(1), durability: "async" } as const;
    const seen = [put("a", 0, 1, lax), get("a", 2, 3, by(1)), get(undefined, 4, 5, by(1))];
    expect(objecting(history(seen))).toEqual([]);
    expect(objecting(asIfStrict(history(seen)))).toEqual([
      "read-your-writes",
      "session-monotonic-reads",
    ]);
  });
});

test("a process that does several things at a time: none comes before what it overlaps", () => {
  const operations = [
    put("a", 0, 1),
    put("b", 4, 50),
    get("b", 5, 100, by(1)),
    get("a", 6, 7, by(1)),
    put("c", 10, 20, by(1)),
    get("c", 21, 22, by(2)),
    get("b", 60, 61, by(2)),
  ];
  expect(objecting(history(operations))).toEqual([]);
});

test("one process may have been acknowledged more writes than a call takes arguments", () => {
  const key = new KeyHistory("k");
  const [acknowledged, later] = [put("a", 0, 1), put("b", 2, 3)];
  for (const operation of [acknowledged, later]) key.add(operation);
  const known = Array<Known>(200_000).fill({
    version: key.version("a"),
    by: acknowledged,
    reach: 2,
  });
  const evidence = new Evidence("followers");
  checkDependentWrites(key, { known, wrote: [key.version("b")] }, evidence);
  expect(evidence.finding()).toMatchObject({ verdict: "true", examined: 1 });
});
