import { describe, expect, test, vi } from "vitest";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { TreeBuilder } from "../../../../src/node/maintenance/repair/tree-builder.ts";
import { TreeCheck } from "../../../../src/node/maintenance/repair/tree-check.ts";
import { QuotaCounter } from "../../../../src/node/maintenance/usage/quota-counter.ts";
import { ReplicaHarness } from "../support.ts";

const HOUR_MS = 3_600_000;

function startTreeBuilder({ store, telemetry, time }: ReplicaHarness): TreeBuilder {
  const modules = { clock: time.clock(), store, telemetry };
  const builder = new TreeBuilder({
    ...modules,
    clientLoad: { checkBusy: () => false },
    isCopying: () => false,
    onRebuilt: () => {},
  });
  store.trees.invalidate(0);
  builder.start();
  return builder;
}

function startTreeCheck({ store, telemetry, time }: ReplicaHarness): TreeCheck {
  const check = new TreeCheck(
    { antiEntropyKeysPerSecond: 1_000, antiEntropyEveryMs: HOUR_MS },
    { clock: time.clock(), store, telemetry },
  );
  check.start();
  return check;
}

function startQuotaCounter({ store, telemetry, time }: ReplicaHarness): QuotaCounter {
  const config = firstClusterConfig(parsePeers("n1=h:1"));
  const buckets = new Map(
    [...config.buckets].map(([name, bucket]) => [name, { ...bucket, quotaBytes: 1_000 }]),
  );
  const counter = new QuotaCounter({
    self: parseNodeId("n1"),
    clock: time.clock(),
    clusterConfig: () => ({ ...config, buckets }),
    isInSync: () => true,
    store,
    telemetry,
  });
  counter.onConfig();
  return counter;
}

// Three background tasks that scan the storage. Each begins its first scan after `startMs`.
describe.each([
  { name: "the Merkle tree builder", start: startTreeBuilder, startMs: 100, retryMs: 5_100 },
  {
    name: "the periodic Merkle tree check",
    start: startTreeCheck,
    startMs: HOUR_MS,
    retryMs: HOUR_MS,
  },
  { name: "the quota usage counter", start: startQuotaCounter, startMs: 0, retryMs: 5_000 },
])("$name", ({ start, startMs, retryMs }) => {
  test(`retries a failed scan after ${retryMs} ms`, async () => {
    const harness = await ReplicaHarness.open();
    const scan = vi.spyOn(harness.store.storage, "scanMetadata");
    scan.mockRejectedValueOnce(new Error("read failed"));
    start(harness);
    await harness.time.advance(startMs + retryMs - 1);
    expect(scan).toHaveBeenCalledTimes(1);
    await harness.time.advance(1);
    expect(scan.mock.calls.length).toBeGreaterThan(1);
  });

  test("close() waits for the disk read in progress", async () => {
    const harness = await ReplicaHarness.open();
    const unblockReads = harness.blockDisk("getMany");
    const task = start(harness);
    await harness.time.advance(startMs);
    let isClosed = false;
    void task.close().then(() => (isClosed = true));
    await harness.settle();
    expect(isClosed).toBe(false);
    unblockReads();
    await harness.settle();
    expect(isClosed).toBe(true);
  });
});
