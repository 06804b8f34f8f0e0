// Runs all checkers on anomalies known from other databases.
// Notation: put(version, callTime, endTime), likewise get. A put without an end time has an unknown outcome.
// Defaults: key "k", client 0, N=3 R=W=2. get(undefined, …) found nothing. `remove` is a delete, whose version names
// its tombstone. `refused` is a rejected put. `replicasHolding` takes each replica's final [version, timestamp].
// The verdict "true" is a pass, "false" a violation, and "unknown" undecided.
import { describe, expect, test } from "vitest";
import { checkAll, STRONG_CHECKERS } from "../../../../src/test-bench/checker/check-all.ts";
import type { History } from "../../../../src/test-bench/checker/history.ts";
import { get, history, replicasHolding, put, refused, remove } from "./support/operations.ts";

// The less familiar checkers: "regular" reports stale reads, "write-order" timestamps that contradict real time,
// "unwritten" values that nobody wrote, and "outcome-honesty" rejected writes that took effect.

/** The names of the checkers that report a violation. */
function failingCheckers(recorded: History): readonly string[] {
  return checkAll(recorded, STRONG_CHECKERS)
    .filter(({ verdict }) => verdict === "false")
    .map(({ checker }) => checker);
}

interface Anomaly {
  readonly name: string;
  readonly input: History;
  readonly reportedBy: readonly string[];
}

const LINEARIZABLE = "linearizable-register";

/** Most of these histories have a single client, so they violate session guarantees too. */
const KNOWN_ANOMALIES: readonly Anomaly[] = [
  {
    name: "lost update: a write with a slow clock's timestamp loses to an earlier acknowledged write",
    input: history(
      [
        put("a", 0, 1, { timestamp: 100 }),
        put("b", 2, 3, { timestamp: 50 }),
        get("a", 4, 5, { timestamp: 100 }),
      ],
      replicasHolding(["a", 100], ["a", 100], ["a", 100]),
    ),
    reportedBy: [
      "regular",
      "write-order",
      "durability",
      "read-your-writes",
      "monotonic-writes",
      LINEARIZABLE,
    ],
  },
  {
    name: "lost write: acknowledged from memory, gone after a power failure of all nodes",
    input: history(
      [put("a", 0, 1, { timestamp: 1 })],
      replicasHolding(undefined, undefined, undefined),
    ),
    reportedBy: ["durability"],
  },
  {
    name: "lost write: all replicas revert to the previous version",
    input: history(
      [put("a", 0, 1, { timestamp: 1 }), put("b", 2, 3, { timestamp: 2 })],
      replicasHolding(["a", 1], ["a", 1], ["a", 1]),
    ),
    reportedBy: ["write-order", "durability", "monotonic-writes"],
  },
  {
    name: "stale read: a get returns an overwritten version",
    input: history([put("a", 0, 1), put("b", 2, 3), get("a", 4, 5)]),
    reportedBy: ["regular", "read-your-writes", LINEARIZABLE],
  },
  {
    name: "stale read: the key is absent after an acknowledged write",
    input: history([put("a", 0, 1), get(undefined, 2, 3)]),
    reportedBy: ["regular", "read-your-writes", LINEARIZABLE],
  },
  {
    name: "stale read that only timestamps reveal: the older of two concurrent writes",
    input: history([
      put("a", 0, 3, { timestamp: 1 }),
      put("b", 0, 3, { timestamp: 2 }),
      get("a", 4, 5, { timestamp: 1 }),
    ]),
    reportedBy: ["regular", "read-your-writes"],
  },
  {
    name: "new-then-old read of an unacknowledged write (scylla #29387: read repair does not block)",
    input: history([put("a", 0, 1), put("b", 2), get("b", 3, 4), get("a", 5, 6)]),
    reportedBy: ["monotonic-reads", "session-monotonic-reads", "monotonic-writes", LINEARIZABLE],
  },
  {
    name: "new-then-old read: gets alternate between two unacknowledged writes",
    input: history([put("v", 0), put("z", 0), get("v", 1, 2), get("z", 3, 4), get("v", 5, 6)]),
    reportedBy: ["monotonic-reads", "session-monotonic-reads", LINEARIZABLE],
  },
  {
    name: "new-then-old read: two pairs of concurrent gets that disagree about the order",
    input: history([
      put("v", 0),
      put("z", 0),
      get("v", 1, 2, { client: 1 }),
      get("z", 1, 2, { client: 2 }),
      get("v", 3, 4, { client: 1 }),
      get("z", 3, 4, { client: 2 }),
    ]),
    reportedBy: ["monotonic-reads", LINEARIZABLE],
  },
  {
    name: "non-monotonic read: a get returns a value, and a later get finds nothing",
    input: history([put("a", 0), get("a", 1, 2), get(undefined, 3, 4)]),
    reportedBy: ["monotonic-reads", "session-monotonic-reads", LINEARIZABLE],
  },
  {
    name: "aborted read: a get returns a rejected write (Redis-Raft, Scylla LWT)",
    input: history([refused("a", 0, 1), get("a", 2, 3)]),
    reportedBy: ["outcome-honesty", LINEARIZABLE],
  },
  {
    name: "aborted write: the replicas store a rejected write (EIO reported as failed)",
    input: history([refused("a", 0, 1)], replicasHolding(["a", 1], ["a", 1], ["a", 1])),
    reportedBy: ["outcome-honesty"],
  },
  {
    name: "value out of thin air: nobody wrote it (bit rot)",
    input: history([put("a", 0, 1), get("4", 2, 3)]),
    reportedBy: ["unwritten", LINEARIZABLE],
  },
  {
    name: "value out of thin air: it was written under another key",
    input: history([put("a", 0, 1, { key: "other" }), get("a", 2, 3)]),
    reportedBy: ["unwritten", LINEARIZABLE],
  },
  {
    name: "value from the future: it is read before its put is called",
    input: history([get("a", 0, 1), put("a", 2, 3)]),
    reportedBy: ["unwritten", LINEARIZABLE],
  },
  {
    name: "resurrection: an unacknowledged write is read again after it was overwritten",
    input: history([put("u", 0), get("u", 1, 2), put("a", 3, 4), get("a", 5, 6), get("u", 7, 8)]),
    reportedBy: ["monotonic-reads", "session-monotonic-reads", "writes-follow-reads", LINEARIZABLE],
  },
  {
    name: "resurrection: a deleted key returns (a late hint, a short tombstone grace)",
    input: history([put("a", 0, 1), remove("d", 2, 3), get("d", 4, 5), get("a", 6, 7)]),
    reportedBy: [
      "regular",
      "monotonic-reads",
      "no-resurrection",
      "read-your-writes",
      "session-monotonic-reads",
      "monotonic-writes",
      LINEARIZABLE,
    ],
  },
  {
    name: "lost write: an old tombstone hides the value written after it (riak_kv #1094)",
    input: history(
      [
        put("a", 0, 1, { timestamp: 1 }),
        remove("d", 2, 3, { timestamp: 2 }),
        put("b", 4, 5, { timestamp: 3 }),
        get("d", 6, 7, { timestamp: 2 }),
      ],
      replicasHolding(["d", 2], ["d", 2], ["d", 2]),
    ),
    reportedBy: [
      "regular",
      "write-order",
      "durability",
      "read-your-writes",
      "monotonic-writes",
      LINEARIZABLE,
    ],
  },
  {
    name: "one version is seen with two timestamps",
    input: history([put("v", 0, 9, { timestamp: 7 }), get("v", 1, 2, { timestamp: 3 })]),
    reportedBy: ["write-order"],
  },
  {
    name: "equal timestamps without a tie-break: each replica keeps the write that arrived first",
    input: history(
      [put("a", 0, 1, { timestamp: 5 }), put("b", 0, 1, { timestamp: 5 })],
      replicasHolding(["a", 5], ["a", 5], ["b", 5]),
    ),
    reportedBy: ["convergence"],
  },
  {
    name: "a replica that never got the write",
    input: history(
      [put("a", 0, 1, { timestamp: 5 })],
      replicasHolding(["a", 5], ["a", 5], undefined),
    ),
    reportedBy: ["convergence"],
  },
  {
    name: "replicas store different bytes for one version (a digest that omits the tombstone flag)",
    input: history(
      [put("a", 0, 1, { timestamp: 5 })],
      [
        ...replicasHolding(["a", 5], ["a", 5]),
        {
          node: "n3",
          records: new Map([
            ["k", { version: "a", timestamp: 5, tombstone: true, digest: "other" }],
          ]),
        },
      ],
    ),
    reportedBy: ["convergence"],
  },
];

describe("each published anomaly is reported by exactly the relevant checkers", () => {
  test.each(KNOWN_ANOMALIES)("$name", ({ input, reportedBy }) => {
    expect(failingCheckers(input)).toEqual(reportedBy);
  });
});

const CONVERGED_REPLICAS = replicasHolding(["a", 1], ["a", 1], ["a", 1]);

const ALLOWED: readonly Omit<Anomaly, "reportedBy">[] = [
  { name: "an empty history", input: history([]) },
  {
    name: "a write of unknown outcome takes effect long after it was overwritten",
    input: history([put("u", 0), put("a", 1, 2), get("a", 3, 4), get("u", 90, 91)]),
  },
  {
    name: "a get that overlaps a write returns the previous version",
    input: history([put("a", 0, 1), put("b", 2, 9), get("a", 3, 4), get("b", 5, 6)]),
  },
  {
    name: "an operation that starts at the instant another ends is concurrent with it",
    input: history([put("a", 0, 1), put("b", 1, 2), get("a", 2, 3), get("b", 3, 4)]),
  },
  {
    name: "a refused write, and a get that finds nothing",
    input: history([refused("a", 0, 1), get(undefined, 2, 3)]),
  },
  {
    name: "gets after a delete return its tombstone",
    input: history([put("a", 0, 1), remove("d", 2, 3), get("d", 4, 5), get("d", 6, 7)]),
  },
  {
    name: "the final state is a write of unknown outcome that superseded an acknowledged one",
    input: history(
      [put("a", 0), put("b", 1, 2, { timestamp: 1 })],
      replicasHolding(["a", 9], ["a", 9], ["a", 9]),
    ),
  },
  {
    name: "all replicas keep the same one of two writes with equal timestamps",
    input: history(
      [put("a", 0, 1, { timestamp: 1 }), put("b", 0, 1, { timestamp: 1 })],
      CONVERGED_REPLICAS,
    ),
  },
];

describe("surprising but legal histories pass", () => {
  test.each(ALLOWED)("$name", ({ input }) => {
    expect(failingCheckers(input)).toEqual([]);
  });
});
