// Siblings and strong writes are forwarded to one replica, the sequencer. It orders and replicates
// them. `SequencerQuorum` interprets that replica's response for the coordinator.

import { describe, expect, test } from "vitest";
import type { ReplicaResponse } from "../../../../src/core/response.ts";
import { NOTHING_SEEN } from "../../../../src/core/causal/vector-clock.ts";
import { KvError } from "../../../../src/core/errors.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import type { SequencerResponse } from "../../../../src/core/messages/sequencer.ts";
import { SequencerQuorum } from "../../../../src/core/quorum/sequencer-quorum.ts";
import { nodeIds } from "../support/arbitraries.ts";

/** The verdict when the replica's response, success or error, is the result of the write. */
const FINAL = "met";
/** The verdict when this replica will not provide a result. */
const GIVE_UP_ON_REPLICA = "unreachable";

const NOT_SENT: ReplicaResponse<SequencerResponse> = { kind: "refused", reason: "not-sent" };
const CONNECTION_LOST: ReplicaResponse<SequencerResponse> = {
  kind: "unknown",
  reason: "connection-lost",
};
const NO_RESPONSE = undefined;
const WRITTEN: ReplicaResponse<SequencerResponse> = {
  kind: "ok",
  value: { kind: "written", timestamp: 5 as HlcTimestamp, acked: 2, context: NOTHING_SEEN },
};

// The replica's response arrives ("ok"), and reports that the write failed.
function failed(error: KvError): ReplicaResponse<SequencerResponse> {
  return { kind: "ok", value: { kind: "failed", error } };
}

const NO_QUORUM_ERROR = failed(new KvError("write-unavailable", "too few"));
const TOO_MANY_SIBLINGS_ERROR = failed(new KvError("too-many-siblings", "32"));
const OUTCOME_UNKNOWN_ERROR = failed(new KvError("write-unknown", "in doubt"));

/** The quorum after one request and this response; undefined means no response yet. */
function quorumOf(response: ReplicaResponse<SequencerResponse> | undefined): SequencerQuorum {
  const quorum = new SequencerQuorum();
  const [node] = nodeIds(1);
  quorum.send();
  if (response !== undefined && node !== undefined) quorum.add(node, quorum.classify(response));
  return quorum;
}

describe("a write that the coordinator forwards to one replica", () => {
  test.each([
    ["has a final result when the replica reports success", WRITTEN, FINAL],
    ["gives up on the replica if the request could not be sent", NOT_SENT, GIVE_UP_ON_REPLICA],
    ["gives up on the replica if the replica has no quorum", NO_QUORUM_ERROR, GIVE_UP_ON_REPLICA],
    [
      "does not fail over after an error that every replica would return",
      TOO_MANY_SIBLINGS_ERROR,
      FINAL,
    ],
    [
      "does not fail over if the replica reports an unknown outcome, to avoid writing twice",
      OUTCOME_UNKNOWN_ERROR,
      FINAL,
    ],
    ["gives up on the replica if the connection is lost", CONNECTION_LOST, GIVE_UP_ON_REPLICA],
    ["stays pending until the replica responds", NO_RESPONSE, "pending"],
  ] as const)("%s", (_, response, verdict) => {
    expect(quorumOf(response).verdict()).toBe(verdict);
  });

  test.each([
    ["not-applied when the request could not be sent", NOT_SENT, "not-applied"],
    ["not-applied when the replica has no quorum", NO_QUORUM_ERROR, "not-applied"],
    ["unknown when the response is lost", CONNECTION_LOST, "unknown"],
    ["unknown when there is no response", NO_RESPONSE, "unknown"],
  ] as const)("reports its outcome as %s", (_, response, outcome) => {
    expect(quorumOf(response).failedOutcome()).toBe(outcome);
  });

  test("is not-applied if it was never sent", () => {
    expect(new SequencerQuorum().failedOutcome()).toBe("not-applied");
  });

  test("keeps the replica's error message for the client", () => {
    expect(quorumOf(NO_QUORUM_ERROR).refusal?.message).toBe("too few");
    expect(quorumOf(NOT_SENT).refusal).toBeUndefined();
  });
});
