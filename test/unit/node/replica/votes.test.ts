import { expect, test } from "vitest";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { parseActorId } from "../../../../src/core/ids.ts";
import type { Vote, VoteRequest } from "../../../../src/core/messages/vote.ts";
import type { GroupResponse } from "../../../../src/core/response.ts";
import { ballotOf } from "../../../../src/core/version/strong/ballot.ts";
import type { Span } from "../../../../src/ports/tracing.ts";
import { ReplicaHarness, storageKeyOf } from "../support.ts";

function promiseAt(key: string, ms: number): VoteRequest {
  const ballot = ballotOf({ timestamp: timestampOfMs(ms), actor: parseActorId("1".repeat(24)) });
  return { kind: "promise", key: storageKeyOf(key), ballot, purpose: "client" };
}

test("a group of votes is answered in the order of its keys, and its commit is traced once", async () => {
  const harness = await ReplicaHarness.open();
  const phases: string[] = [];
  const span: Span = {
    traceId: "a".repeat(32),
    spanId: "b".repeat(16),
    child: () => span,
    record: (name) => void phases.push(name),
    set: () => {},
    end: () => {},
  };
  Object.assign(harness.telemetry, { tracer: {} });
  const responses: GroupResponse<Vote>[] = [];
  // The commit queue responds to both votes for "a" before the one for "b".
  const requests = [promiseAt("a", 9), promiseAt("b", 9), promiseAt("a", 8)];
  harness.replica.voteMany(requests, 1_000, (response) => void responses.push(response), span);
  await harness.settle();
  const votes = ["granted", "granted", "outbid"].map((kind) => ({ value: { kind } }));
  expect(responses).toMatchObject([{ kind: "ok", value: votes }]);
  expect(phases).toEqual(["commit queue", "fsync"]);
});
