import { expect, test } from "vitest";
import { Deadline } from "../../../../src/coordinator/rounds/deadline.ts";
import { GroupRound } from "../../../../src/coordinator/rounds/group-round.ts";
import { Hedging } from "../../../../src/coordinator/rounds/hedging.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import type { Replicas } from "../../../../src/ports/replicas.ts";
import { ReplicaHarness } from "../../node/support.ts";

const NODE = parseNodeId("n1");

// A `GroupRound` sends the keys of a batch to their replicas and waits for each key's quorum.
test.each([
  { cause: "its deadline has already passed", elapsedMs: 200, expected: "deadline" },
  { cause: "its only replica rejects it synchronously", elapsedMs: 0, expected: "unreachable" },
])("a batched quorum request ends immediately if $cause", async ({ elapsedMs, expected }) => {
  const { replica, telemetry, time } = await ReplicaHarness.open();
  const clock = time.clock();
  const replicas: Replicas = {
    self: NODE,
    of: () => replica,
    isConnected: () => true,
    isPrompt: () => true,
    canSequence: () => true,
    isCongested: () => false,
    isDistant: () => false,
    whileSuspect: () => () => {},
    witnessesSilence: () => false,
    cost: () => 0,
  };
  const hedging = new Hedging({ spareDelayMs: 10, spareDelayMinMs: 1 });
  const deadline = new Deadline(clock, 100);
  await time.advance(elapsedMs);
  const ends: string[] = [];
  const round = new GroupRound(
    {
      name: "write",
      deadline,
      // One key on one replica. The stub verdict says that its quorum can no longer be reached.
      quorums: [
        {
          items: ["k"],
          replicas: [NODE],
          first: 1,
          add: () => {},
          verdict: () => "unreachable" as const,
        },
      ],
      send: (_replica, _items, respond) => respond({ kind: "refused", reason: "overloaded" }),
      onEnded: (ended) => void ends.push(...ended.map(({ end }) => end)),
    },
    { buggify: () => false, clock, hedging, replicas, telemetry },
  );
  await time.settled(round.run(), { withinMs: 1 });
  expect(ends).toEqual([expected]);
});
