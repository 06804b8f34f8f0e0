// Siblings and strong writes are forwarded to one replica, the sequencer. The verdict is "met" when
// its response is final, and "unreachable" when this sequencer cannot provide one.

import { describe, expect, test } from "vitest";
import type { ReplicaResponse } from "../../../../src/core/response.ts";
import { NOTHING_SEEN } from "../../../../src/core/causal/causal-context.ts";
import { KvError } from "../../../../src/core/errors.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import type { SequencerResponse } from "../../../../src/core/messages/sequencer.ts";
import { SequencerQuorum } from "../../../../src/core/quorum/sequencer-quorum.ts";
import { nodeIds } from "../support/arbitraries.ts";

const REFUSED: ReplicaResponse<SequencerResponse> = { kind: "refused", reason: "not-sent" };
const LOST: ReplicaResponse<SequencerResponse> = { kind: "unknown", reason: "connection-lost" };
const SILENT = undefined;
const WRITTEN: ReplicaResponse<SequencerResponse> = {
  kind: "ok",
  value: { kind: "written", timestamp: 5 as HlcTimestamp, acked: 2, context: NOTHING_SEEN },
};

function failed(error: KvError): ReplicaResponse<SequencerResponse> {
  return { kind: "ok", value: { kind: "failed", error } };
}

const UNAVAILABLE = failed(new KvError("write-unavailable", "too few"));
const TOO_MANY = failed(new KvError("too-many-siblings", "32"));
const UNKNOWN = failed(new KvError("write-unknown", "in doubt"));

/** The quorum after one request and this response; undefined means no response yet. */
function quorumOf(response: ReplicaResponse<SequencerResponse> | undefined): SequencerQuorum {
  const quorum = new SequencerQuorum();
  const [node] = nodeIds(1);
  quorum.send();
  if (response !== undefined && node !== undefined) quorum.add(node, quorum.classify(response));
  return quorum;
}

describe("a write forwarded to a sequencer", () => {
  test.each([
    ["is complete when the sequencer has written it", WRITTEN, "met"],
    ["may fail over when the request is refused", REFUSED, "unreachable"],
    ["may fail over when the sequencer has no quorum", UNAVAILABLE, "unreachable"],
    ["ends on an error that any sequencer would return", TOO_MANY, "met"],
    ["ends on an unknown outcome, since failover could duplicate it", UNKNOWN, "met"],
    ["stops waiting when the connection is lost", LOST, "unreachable"],
    ["stays pending until the sequencer responds", SILENT, "pending"],
  ] as const)("%s", (_, response, verdict) => {
    expect(quorumOf(response).verdict()).toBe(verdict);
  });

  test.each([
    ["not-applied when the request is refused", REFUSED, "not-applied"],
    ["not-applied when the sequencer has no quorum", UNAVAILABLE, "not-applied"],
    ["unknown when the response is lost", LOST, "unknown"],
    ["unknown when there is no response", SILENT, "unknown"],
  ] as const)("reports its outcome as %s", (_, response, outcome) => {
    expect(quorumOf(response).failedOutcome()).toBe(outcome);
  });

  test("is not-applied if it was never sent", () => {
    expect(new SequencerQuorum().failedOutcome()).toBe("not-applied");
  });

  test("keeps the sequencer's error for the client", () => {
    expect(quorumOf(UNAVAILABLE).refusal?.message).toBe("too few");
    expect(quorumOf(REFUSED).refusal).toBeUndefined();
  });
});
