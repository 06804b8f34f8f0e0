import { describe, expect, test } from "vitest";
import { parseNodeId } from "../../../../src/core/ids.ts";
import type { NodeId } from "../../../../src/core/ids.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import type { ConfigChange } from "../../../../src/core/layout/config-change.ts";
import type { HeartbeatResponse } from "../../../../src/core/messages/heartbeat.ts";
import { Stage } from "../../../../src/node/transfer/stage.ts";
import { Transfers } from "../../../../src/node/transfer/transfers.ts";
import { additionOf, clusterConfigOf } from "../../../../src/simulation/founders.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/testing/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const [N1, N2, N3, N4] = ["n1", "n2", "n3", "n4"].map(parseNodeId) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
/** A directory that the others remember to have come before. */
const ELDER = "a".repeat(16);
const directoryOf = (id: NodeId): string => id.slice(1).repeat(16);

/** What n1 sees, among members that a majority's document names. Who is not in `up` does not answer. */
class Seen {
  readonly time = new VirtualTime({ drain });
  clusterConfig = {
    ...clusterConfigOf([N1, N2, N3]),
    voters: new Map([N1, N2, N3].map((id) => [id, directoryOf(id)])),
  };
  readonly up = new Set<NodeId>([N2, N4]);
  readonly busy = new Set<NodeId>();
  isInEffect = true;
  isSequencer = true;
  readonly stage: Stage;
  readonly transfers: Transfers;

  constructor() {
    const [documentNow, checkInEffect, isSequencer] = [
      () => this.clusterConfig,
      () => this.isInEffect,
      () => this.isSequencer,
    ];
    const configManager = {
      get current() {
        return documentNow();
      },
      isBehind: false,
    };
    this.stage = new Stage({
      self: N1,
      configManager,
      ownership: { isTransferring: false, resync: { isFullyInSync: true } },
      membership: {
        responseOf: (peer) => this.#responseOf(peer),
        propagation: { checkInEffect },
      },
    });
    this.transfers = new Transfers({
      clock: this.time.clock(),
      changes: {
        inOrder: (change) => Promise.resolve(this.change(change)),
        get isSequencer() {
          return isSequencer();
        },
      },
      configManager,
      isUp: (id) => id === N1 || this.up.has(id),
      remembered: (id) => ({
        directoryId: directoryOf(id),
        startEpoch: 1,
        position: 1,
        succeeded: [ELDER],
      }),
      stage: this.stage,
      telemetry: new RecordingTelemetry(),
      wakeOwnership: () => {},
    });
    this.transfers.start();
  }

  #responseOf(peer: NodeId): HeartbeatResponse | undefined {
    if (!this.up.has(peer)) return undefined;
    const said = {
      documentVersion: this.clusterConfig.version,
      resynchronising: false,
      transferring: this.busy.has(peer),
    };
    return said as Partial<HeartbeatResponse> as HeartbeatResponse;
  }

  change(change: ConfigChange): Seen["clusterConfig"] {
    this.clusterConfig = changedConfig(this.clusterConfig, change) as Seen["clusterConfig"];
    return this.clusterConfig;
  }

  get stageName(): string | undefined {
    return this.clusterConfig.layout.transfer?.stage;
  }
}

describe("a member that is away", () => {
  test("holds nothing up if it gains nothing, though this node hears from nobody", async () => {
    const seen = new Seen();
    seen.change(additionOf({ id: N4 }));
    expect(seen.stage.awaited).toEqual([]);
    await seen.time.advance(5_000);
    expect(seen.clusterConfig.layout.members).toHaveLength(4);
    expect(seen.clusterConfig.layout.transfer).toBeUndefined();
    seen.transfers.stop();
  });

  test("holds up each stage in which it has a part, and is named", async () => {
    const seen = new Seen();
    seen.up.delete(N4);
    seen.change(additionOf({ id: N4 }));
    await seen.time.advance(60_000);
    expect([seen.stageName, seen.stage.awaited]).toEqual([
      "planned",
      [{ node: N4, why: "unreachable" }],
    ]);
    seen.up.add(N4);
    seen.busy.add(N4);
    await seen.time.advance(60_000);
    expect([seen.stageName, seen.stage.awaited]).toEqual([
      "planned",
      [{ node: N4, why: "dropping" }],
    ]);
    seen.busy.clear();
    seen.transfers.wake();
    seen.busy.add(N4);
    await seen.time.advance(60_000);
    expect([seen.stageName, seen.stage.awaited]).toEqual([
      "moving",
      [{ node: N4, why: "copying" }],
    ]);
    seen.transfers.stop();
  });
});

test("no stage begins while somebody may act by the one before", async () => {
  const seen = new Seen();
  seen.isInEffect = false;
  seen.change(additionOf({ id: N4 }));
  await seen.time.advance(60_000);
  expect(seen.stageName).toBe("planned");
  seen.transfers.stop();
});

test("another member begins the next stage if the first one does not", async () => {
  const seen = new Seen();
  seen.isSequencer = false;
  seen.change(additionOf({ id: N4 }));
  await seen.time.advance(10_000);
  expect(seen.stageName).toBe("planned");
  await seen.time.advance(10_000);
  expect(seen.stageName).toBe("moving");
  seen.transfers.stop();
});

test("the directories of who has left never count again", async () => {
  const seen = new Seen();
  seen.change(additionOf({ id: N4 }));
  await seen.time.advance(5_000);
  seen.change({ kind: "remove-member", id: N2 });
  seen.up.delete(N2);
  seen.up.add(N3);
  await seen.time.advance(5_000);
  expect(seen.clusterConfig.layout.fullMembers.map(({ id }) => id)).toEqual([N1, N3, N4]);
  expect([...(seen.clusterConfig.gone ?? [])].toSorted()).toEqual([directoryOf(N2), ELDER]);
  seen.transfers.stop();
});

test("a member that leaves votes until nothing else is left to do", async () => {
  const seen = new Seen();
  seen.up.add(N3);
  seen.change(additionOf({ id: N4 }));
  await seen.time.advance(5_000);
  seen.change({ kind: "remove-member", id: N2 });
  await seen.time.runUntil(() => seen.stageName === "moving");
  seen.busy.add(N4);
  await seen.time.advance(5_000);
  expect([...seen.clusterConfig.voters.keys()]).toEqual([N1, N2, N3]);
  seen.busy.clear();
  await seen.time.advance(5_000);
  expect([seen.stageName, [...seen.clusterConfig.voters.keys()]]).toEqual([undefined, [N1, N3]]);
  seen.transfers.stop();
});
