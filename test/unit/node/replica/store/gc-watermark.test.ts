// Tombstones at or below the GC watermark may be removed. The write fence rejects client writes old
// enough to resurrect a removed key. The third argument of `writeOf` is the timestamp in ms.
// A request to the harness returns an array that later receives the response. `settle()` runs
// pending work without advancing time.

import { describe, expect, test } from "vitest";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { isCollectable } from "../../../../../src/core/version/gc-eligibility.ts";
import { storageKeyOf, APPLIED, refused, ReplicaHarness, writeOf } from "../../support.ts";

/** A replica with its local GC watermark at 10 ms and its write fence at 20 ms. */
async function harnessWithFence(): Promise<ReplicaHarness> {
  const harness = await ReplicaHarness.open();
  await harness.time.settled(
    harness.put(
      harness.store.watermark.raise({ local: timestampOfMs(10), fence: timestampOfMs(20) }),
    ),
  );
  return harness;
}

describe("a replica's minimum write timestamp (the write fence)", () => {
  test("rejects client writes at or below it, and is reported as the timestamp of an absent key", async () => {
    const harness = await harnessWithFence();
    const responses = [harness.write(writeOf("k", "v", 20)), harness.write(writeOf("l", "v", 21))];
    const queried = harness.queryTimestamp("k");
    await harness.settle();
    expect(responses).toEqual([refused("expired"), APPLIED]);
    expect(queried).toEqual([{ kind: "ok", value: timestampOfMs(20) }]);
  });

  test("lets an old client write succeed as a no-op if a newer version is stored", async () => {
    const harness = await harnessWithFence();
    harness.write(writeOf("k", "newer", 25));
    await harness.settle();
    const responses = harness.write(writeOf("k", "v", 15));
    await harness.settle();
    expect([responses, harness.stored("k")]).toEqual([APPLIED, "newer"]);
  });

  test("does not apply to repair writes", async () => {
    const harness = await harnessWithFence();
    harness.write(writeOf("k", "v", 5), { purpose: "repair" });
    await harness.settle();
    expect(harness.stored("k")).toBe("v");
  });

  test("survives a power loss, as does the local GC watermark", async () => {
    const { disk } = await harnessWithFence();
    disk.losePower();
    const harness = await ReplicaHarness.open({}, disk);
    expect([harness.store.watermark.fence, harness.store.watermark.local]).toEqual([
      timestampOfMs(20),
      timestampOfMs(10),
    ]);
  });
});

describe("tombstone GC", () => {
  const clusterWatermark = timestampOfMs(10);

  test("collects only tombstones at or below the cluster GC watermark", () => {
    // An undefined value is a tombstone.
    const collectable = (value: string | undefined, at: number): boolean =>
      isCollectable(writeOf("k", value, at).record, clusterWatermark);
    expect([collectable(undefined, 10), collectable(undefined, 11)]).toEqual([true, false]);
    expect(collectable("v", 5)).toBe(false);
  });

  test("rechecks a record at commit time, and keeps a key that was rewritten", async () => {
    const harness = await ReplicaHarness.open();
    harness.write(writeOf("k", undefined, 5));
    harness.write(writeOf("l", undefined, 5));
    await harness.settle();
    harness.write(writeOf("l", "new", 15));
    for (const key of ["k", "l"]) {
      void harness.store.commits.maintain({
        kind: "purge",
        key: storageKeyOf(key),
        canPurge: (record) => isCollectable(record, clusterWatermark),
      });
    }
    await harness.settle();
    expect(harness.disk.get(storageKeyOf("k"))).toBeUndefined();
    expect(harness.stored("l")).toBe("new");
  });
});
