// Checks counter and lock histories in the format that `kv test run` records. The first argument of each helper is the
// call time. Leases have a TTL of 1,000, of which the first 90 % must be exclusive.
import { expect, test } from "vitest";
import { checkAll } from "../../../../../src/test-bench/checker/check-all.ts";
import { checkersFor } from "../../../../../src/test-bench/checker/checkers-for.ts";
import { parseHistory } from "../../../../../src/test-bench/checker/lines/history-lines.ts";

/** An operation from `call` to `call + 5`. */
function line(call: number, fields: object): string {
  const common = { process: call, key: "k", type: "ok", node: null, error: null };
  return JSON.stringify({ ...common, call, return: call + 5, ...fields });
}

const UNKNOWN = { type: "info", return: null };
const increment = (call: number, result: number): string =>
  line(call, { op: "add", value: 1, result });
const unknownIncrement = (call: number): string => line(call, { op: "add", value: 1, ...UNKNOWN });
const acquire = (call: number, value: string, token: number): string =>
  line(call, { op: "acquire", value, token, ttl: 1_000 });
const unknownAcquire = (call: number): string =>
  line(call, { op: "acquire", value: `u${call}`, ttl: 9, ...UNKNOWN });
const unknownRelease = (call: number, value: string): string =>
  line(call, { op: "release", value, ...UNKNOWN });
const release = (call: number, value: string): string => line(call, { op: "release", value });
const rejectedRelease = (call: number, error: string): string =>
  line(call, { op: "release", value: "a", type: "fail", error });
const rejectedAcquire = (call: number): string =>
  line(call, { op: "acquire", value: "x", ttl: 1_000, type: "fail", error: "lock-held" });

/** The parse errors, or "CHECKER VERDICT" for each checker that finds a violation (false) or is undecided (unknown). */
function failuresOf(lines: readonly string[]): readonly string[] {
  const parsed = parseHistory(lines);
  if (parsed.kind === "malformed") return parsed.lines.map(({ problem }) => problem);
  return checkAll(parsed.history, checkersFor(parsed.history))
    .filter(({ verdict }) => verdict !== "true")
    .map(({ checker, verdict }) => `${checker} ${verdict}`);
}

const COUNTER_VIOLATION = ["atomic-counter false"];
const EXCLUSION_VIOLATION = ["mutual-exclusion false"];
const REJECTION_VIOLATION = ["lock-refusals false"];
const ACQUIRE_A = acquire(0, "a", 1);
const REJECTED_AROUND_A_HOLDER = [
  rejectedAcquire(10),
  acquire(20, "a", 1),
  release(30, "a"),
  rejectedAcquire(40),
];

const CASES: readonly [name: string, history: string[], failures: string[]][] = [
  ["concurrent increments in either order", [increment(0, 2), increment(1, 1)], []],
  [
    "concurrent increments with the same result",
    [increment(0, 1), increment(1, 1)],
    COUNTER_VIOLATION,
  ],
  [
    "results that contradict real-time order",
    [increment(0, 2), increment(10, 1)],
    COUNTER_VIOLATION,
  ],
  [
    "a skipped counter value after an unacknowledged increment",
    [unknownIncrement(0), increment(10, 1), increment(20, 3)],
    [],
  ],
  [
    "a skipped counter value before an unacknowledged increment",
    [increment(0, 2), unknownIncrement(10)],
    COUNTER_VIOLATION,
  ],
  [
    "two skipped counter values and only one unacknowledged increment",
    [unknownIncrement(0), increment(10, 2), increment(20, 4)],
    COUNTER_VIOLATION,
  ],
  [
    "a second holder in the first 90 % of a lease",
    [acquire(0, "a", 1), acquire(890, "b", 2)],
    EXCLUSION_VIOLATION,
  ],
  ["a second holder in the last 10 % of a lease", [acquire(0, "a", 1), acquire(900, "b", 2)], []],
  [
    "a second holder after a release of unknown outcome",
    [acquire(0, "a", 1), unknownRelease(10, "a"), acquire(20, "b", 2)],
    [],
  ],
  [
    "a second holder after another owner's release",
    [acquire(0, "a", 1), unknownRelease(10, "c"), acquire(20, "b", 2)],
    EXCLUSION_VIOLATION,
  ],
  [
    "a second holder after a rejected release",
    [ACQUIRE_A, rejectedRelease(10, "busy"), acquire(20, "b", 2)],
    EXCLUSION_VIOLATION,
  ],
  [
    "a lease reported as lost in the first 90 % of its TTL",
    [ACQUIRE_A, rejectedRelease(10, "lease-lost")],
    REJECTION_VIOLATION,
  ],
  [
    "a lease reported as lost in the last 10 % of its TTL",
    [ACQUIRE_A, rejectedRelease(895, "lease-lost")],
    [],
  ],
  [
    "a lease reported as lost after its holder's unacknowledged release",
    [ACQUIRE_A, unknownRelease(10, "a"), rejectedRelease(20, "lease-lost")],
    [],
  ],
  [
    "a rejected acquire after the release",
    [ACQUIRE_A, release(10, "a"), rejectedAcquire(16)],
    REJECTION_VIOLATION,
  ],
  ["a rejected acquire during the release", [ACQUIRE_A, release(10, "a"), rejectedAcquire(15)], []],
  [
    "a rejected acquire after an unacknowledged release",
    [ACQUIRE_A, unknownRelease(10, "a"), rejectedAcquire(20)],
    [],
  ],
  [
    "a rejected acquire after the TTL, which a failover may restart",
    [ACQUIRE_A, rejectedAcquire(5_000)],
    [],
  ],
  [
    "a rejected acquire during the next acquire",
    [ACQUIRE_A, release(10, "a"), rejectedAcquire(20), acquire(25, "b", 2)],
    [],
  ],
  [
    "a rejected acquire after an expiry and a release",
    [ACQUIRE_A, acquire(2_000, "b", 2), release(2_010, "b"), rejectedAcquire(2_020)],
    REJECTION_VIOLATION,
  ],
  [
    "a rejected acquire while an unacknowledged acquire may hold the lock",
    [
      line(1, { op: "acquire", value: "c", ttl: 9, ...UNKNOWN }),
      acquire(10, "a", 1),
      release(20, "a"),
      rejectedAcquire(30),
    ],
    [],
  ],
  [
    "two rejected acquires that one unacknowledged acquire explains",
    [unknownAcquire(0), rejectedAcquire(10), rejectedAcquire(20), acquire(30, "a", 1)],
    [],
  ],
  [
    "rejected acquires before and after a holder, and one unacknowledged acquire",
    [unknownAcquire(0), ...REJECTED_AROUND_A_HOLDER],
    REJECTION_VIOLATION,
  ],
  [
    "rejected acquires before and after a holder, and two unacknowledged acquires",
    [unknownAcquire(0), unknownAcquire(1), ...REJECTED_AROUND_A_HOLDER],
    [],
  ],
  [
    "a rejected acquire before anyone acquired the lock",
    [rejectedAcquire(0), acquire(10, "a", 1)],
    REJECTION_VIOLATION,
  ],
  [
    "a decrement, which leaves the order of results undecided",
    [increment(0, 1), line(10, { op: "add", value: -1, result: 0 })],
    ["atomic-counter unknown"],
  ],
  [
    "a reused token after an expiry",
    [acquire(0, "a", 1), acquire(2_000, "b", 1)],
    ["fencing-tokens false"],
  ],
  [
    "no acknowledged acquire, which leaves it undecided",
    [line(0, { op: "acquire", value: "a", ttl: 9, ...UNKNOWN })],
    ["mutual-exclusion unknown"],
  ],
  [
    "an acquire without its token",
    [line(0, { op: "acquire", value: "a", ttl: 9 })],
    ["an acquire has a token if and only if its type is ok"],
  ],
  [
    "a result without a response",
    [line(0, { op: "add", value: 1, result: 1, ...UNKNOWN })],
    ["result needs type ok"],
  ],
];
const PASSING = CASES.filter(([, , failures]) => failures.length === 0);
const FAILING = CASES.filter(([, , failures]) => failures.length > 0);

test.each(PASSING)("a counter or lock history passes the check with %s", (_, lines) => {
  expect(failuresOf(lines)).toEqual([]);
});

test.each(FAILING)(
  "a counter or lock history does not pass the check with %s",
  (_, lines, expected) => {
    expect(failuresOf(lines)).toEqual(expected);
  },
);

test("two increments with the same result are reported as one violation that lists both", () => {
  const parsed = parseHistory([increment(0, 1), increment(10, 1)]);
  if (parsed.kind !== "history") throw new Error("expected a well-formed history");
  const findings = checkAll(parsed.history, checkersFor(parsed.history));
  expect(findings.flatMap(({ violations }) => violations)).toMatchObject([
    { operations: parsed.history.collections },
  ]);
});
