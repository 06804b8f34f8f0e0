import { expect, test } from "vitest";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import type { ConfigChange } from "../../../../src/core/layout/config-change.ts";
import { InboundTransfers } from "../../../../src/node/transfer/inbound-transfers.ts";
import { additionOf, clusterConfigOf } from "../../../../src/simulation/founders.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";

const id = parseNodeId("n4");

test("a copy that began before the node was taken back and added again counts for nothing", async () => {
  let document = clusterConfigOf(["n1", "n2", "n3"].map(parseNodeId));
  const change = (next: ConfigChange): void => {
    document = changedConfig(document, next);
  };
  const move = (): void => {
    change(additionOf({ id }));
    change({ kind: "advance", epoch: document.layout.epoch.number });
  };
  move();
  const storage = await new MemoryDisk().open();
  let now = 0;
  const arrivals = await InboundTransfers.open(id, {
    clock: { now: () => now },
    document: () => document,
    isSpread: () => true,
    put: (write) => storage.batch([write], { sync: true }),
    storage,
    telemetry: new RecordingTelemetry(),
  });
  const { generation } = arrivals;
  const toCopy = arrivals.checkToCopy();
  const [partition = -1] = toCopy;

  change({ kind: "remove-member", id });
  move();
  arrivals.onConfig();
  await arrivals.copied(partition, generation);
  expect(arrivals.checkToCopy()).toEqual(toCopy);
  await arrivals.copied(partition, arrivals.generation);
  expect(arrivals.checkToCopy()).toEqual(toCopy.slice(1));
  const { left } = arrivals;
  expect(arrivals.leftMs).toBeUndefined();
  for (const next of toCopy.slice(1, 5)) {
    now += 100;
    await arrivals.copied(next, arrivals.generation);
  }
  expect(arrivals.leftMs).toBe((left - 4) * 100);
});
