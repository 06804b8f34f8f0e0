// A read of a strong (Paxos) key returns directly if a majority has the same state ("met"). Otherwise
// the verdict is "unreachable", and the read needs a Paxos round.

import { describe, expect, test } from "vitest";
import { majority } from "../../../../src/core/buckets/bucket.ts";
import type { ReplicaResponse } from "../../../../src/core/response.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { parseActorId, parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import type { DigestResponse, ReadResponse } from "../../../../src/core/messages/response.ts";
import { RegisterQuorum } from "../../../../src/core/quorum/register-quorum.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import { ballotOf } from "../../../../src/core/version/strong/ballot.ts";
import { digestOf } from "../../../../src/core/version/record.ts";
import { encodeStrong } from "../../../../src/core/version/strong/strong-record.ts";
import { newLwwRecord, nodeIds } from "../support/arbitraries.ts";

const KEY = recordKey(parseBucketName("b"), parseKey(utf8("k")));
const ACTOR = parseActorId("0123456789abcdef01234567");

// A replica's state after it accepted a value under the ballot `ms` and promised the ballot `promisedMs`.
function acceptedAt(ms: number, promisedMs = ms) {
  const [ballot, promised] = [ms, promisedMs].map((at) =>
    ballotOf({ timestamp: timestampOfMs(at), actor: ACTOR }),
  );
  if (ballot === undefined || promised === undefined) throw new Error("expected two ballots");
  const content = { value: utf8(`v${ms}`), contentType: undefined, contentEncoding: undefined };
  const dot = { timestamp: timestampOfMs(ms), actor: ACTOR };
  const registerValue = newLwwRecord(KEY, {
    ...dot,
    writeId: "w" as never,
    content,
    expiresAt: undefined,
  });
  return encodeStrong(KEY, { intents: [], promised, accepted: ballot, registerValue });
}

const clock = timestampOfMs(9);
// A replica responds either with its full record or with only a digest of it.
const full = (
  record: ReturnType<typeof acceptedAt> | undefined,
): ReplicaResponse<ReadResponse> => ({
  kind: "ok",
  value: { record, clock },
});
const digest = (
  record: ReturnType<typeof acceptedAt> | undefined,
): ReplicaResponse<DigestResponse> => ({
  kind: "ok",
  value: { digest: digestOf(record), clock },
});
const DOWN = { kind: "unknown", reason: "connection-lost" } as const;

/** The verdict after each response, when a majority of N replicas must agree. */
function verdicts(
  responses: readonly ReplicaResponse<ReadResponse | DigestResponse>[],
  n = 3,
  earlier?: RegisterQuorum,
) {
  const replicas = nodeIds(n);
  const quorum = new RegisterQuorum({ replicas, needed: majority(n) }, earlier);
  const after = responses.map((response, at) => {
    const node = replicas[at] ?? ("" as never);
    quorum.add(node, quorum.classify(response, 0, node));
    return quorum.verdict();
  });
  return { quorum, after };
}

const [a, b, c] = [acceptedAt(1), acceptedAt(2), acceptedAt(3)];

describe("a linearizable read (N=3)", () => {
  // Columns: the case, the responses in order, the verdict after each, and the record returned.
  test.each([
    ["two replicas accepted the same ballot", [full(a), digest(a)], ["pending", "met"], a],
    [
      "one replica has promised a higher ballot and the other two agree",
      [full(a), digest(acceptedAt(1, 5)), full(a)],
      ["pending", "pending", "met"],
      a,
    ],
    [
      "a write in flight has reached two replicas",
      [full(b), digest(a), full(b)],
      ["pending", "pending", "met"],
      b,
    ],
    [
      "a write in flight has reached only one replica",
      [full(b), digest(a), full(a)],
      ["pending", "pending", "met"],
      a,
    ],
    ["no replica has the key", [full(undefined), digest(undefined)], ["pending", "met"], undefined],
    [
      "one replica is down and the other two agree",
      [DOWN, full(a), full(a)],
      ["pending", "pending", "met"],
      a,
    ],
  ] as const)("returns without a Paxos round when %s", (_name, responses, after, record) => {
    const { quorum, after: found } = verdicts(responses);
    expect(found).toEqual(after);
    expect(quorum.decided).toEqual({ record, acked: 2 });
  });

  test.each([
    ["all replicas differ", [full(a), digest(b), full(c)]],
    ["two replicas differ and the third is down", [full(a), digest(b), DOWN]],
    ["the two replicas that agree sent digests but not the value", [full(a), digest(b), digest(b)]],
  ] as const)("needs a Paxos round when %s", (_name, responses) => {
    const { quorum, after } = verdicts(responses);
    expect(after.at(-1)).toBe("unreachable");
    expect(quorum.responded).toBeGreaterThanOrEqual(2);
  });

  test("waits for a majority to respond even when agreement is no longer possible (N=5)", () => {
    const responses = [full(a), digest(b), DOWN, DOWN, full(c)];
    const { quorum, after } = verdicts(responses, 5);
    expect(after).toEqual(["pending", "pending", "pending", "pending", "unreachable"]);
    expect(quorum.responded).toBe(3);
  });
});

describe("the second query of a read whose replicas all differed", () => {
  const first = () => verdicts([full(a), digest(b), full(c)]).quorum;

  test.each([b, c])("ends when one replica has what another reported before (%#)", (record) => {
    const { quorum, after } = verdicts([full(record)], 3, first());
    expect(after).toEqual(["met"]);
    expect([quorum.decided, quorum.responded]).toEqual([{ record, acked: 2 }, 2]);
  });

  test("counts a replica once that reports the same again", () => {
    const { after } = verdicts([full(a), digest(b), full(c)], 3, first());
    expect(after).toEqual(["pending", "pending", "unreachable"]);
  });

  test("notices a large record, for which replicas send only digests", () => {
    expect(verdicts([digest(b)], 3, first()).quorum.lacksRecord).toBe(true);
  });

  test("asks a fourth replica if three have responded, but only two agree", () => {
    const earlier = verdicts([full(a), digest(b), digest(b), full(c)], 4).quorum;
    const { quorum } = verdicts([full(a), digest(b)], 4, earlier);
    expect(quorum.classify(digest(b), 0, nodeIds(4)[2] ?? ("" as never)).kind).toBe("refused");
  });

  test("keeps the clock readings of the first, by which the value may have expired", () => {
    const behind = { kind: "ok", value: { record: b, clock: timestampOfMs(4) } } as const;
    expect(verdicts([behind], 3, first()).quorum.clock).toBe(clock);
  });
});
