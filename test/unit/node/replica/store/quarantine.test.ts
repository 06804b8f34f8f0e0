// A replica quarantines a corrupt record: it accepts writes of the key, but fails reads until the
// record is repaired from its peers.
// A request to the harness returns an array that later receives the response. `settle()` runs
// pending work without advancing time. The third argument of `writeOf` is the timestamp in ms.

import { describe, expect, test } from "vitest";
import type { ReplicaResponse } from "../../../../../src/core/response.ts";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { EMPTY_BYTES, equalBytes } from "../../../../../src/core/encoding/bytes.ts";
import type { ListResponse } from "../../../../../src/core/messages/list.ts";
import { partitionOfRecordKey } from "../../../../../src/core/record-key.ts";
import type { KvRecord } from "../../../../../src/core/version/record.ts";
import { storageKeyOf, APPLIED, refused, ReplicaHarness, textOf, writeOf } from "../../support.ts";

const DAMAGED = refused("damaged-record");

/** A harness on which the key `bad` is corrupt and quarantined. */
async function harnessWithCorruptKey(): Promise<ReplicaHarness> {
  const harness = await ReplicaHarness.open();
  harness.write(writeOf("bad", "lost", 5));
  await harness.settle();
  harness.corruptRecord("bad");
  const read = harness.read("bad");
  await harness.settle();
  expect(read).toEqual(DAMAGED);
  return harness;
}

async function valueOf(harness: ReplicaHarness, key: string): Promise<unknown> {
  const responses = harness.read(key);
  await harness.settle();
  const [response] = responses;
  return response?.kind === "ok" ? textOf(response.value) : responses;
}

const recordOf = (value: string | undefined, at: number): KvRecord =>
  writeOf("bad", value, at).record;

describe("a corrupt record", () => {
  test("accepts writes, but still fails reads and timestamp queries", async () => {
    const harness = await harnessWithCorruptKey();
    const responses = [
      harness.write(writeOf("bad", "new", 3)),
      harness.write(writeOf("good", "v")),
    ];
    await harness.settle();
    expect(responses).toEqual([APPLIED, APPLIED]);
    const [read, query] = [harness.read("bad"), harness.queryTimestamp("bad")];
    await harness.settle();
    expect([read, query]).toEqual([DAMAGED, DAMAGED]);
    expect(await valueOf(harness, "good")).toBe("v");
  });

  test("is quarantined (unreadable until repaired) by the write that detects it, and that write succeeds", async () => {
    const harness = await ReplicaHarness.open();
    // The record of another key counts as corrupt.
    harness.disk.overwrite(storageKeyOf("a"), writeOf("b", "v").record.bytes);
    const responses = harness.write(writeOf("a", "newer", 9));
    await harness.settle();
    expect(responses).toEqual(APPLIED);
    expect(await valueOf(harness, "a")).toEqual(DAMAGED);
    expect(harness.telemetry.gauge("quarantinedRecords")).toBe(1);
  });

  test.each([["kill"], ["losePower"]] as const)(
    "stays quarantined after a restart (%s), and keeps the writes made since",
    async (crash) => {
      const harness = await harnessWithCorruptKey();
      harness.write(writeOf("bad", "new", 3));
      await harness.settle();
      harness.disk[crash]();
      const next = await ReplicaHarness.open({}, harness.disk);
      expect(await valueOf(next, "bad")).toEqual(DAMAGED);
      // "unconfirmed" marks a record that was written during a quarantine and is not yet repaired.
      expect(next.telemetry.count("damagedRecords", "unconfirmed")).toBe(1);
      next.repairFromQuorum("bad", recordOf("older", 2));
      expect(await valueOf(next, "bad")).toBe("new");
    },
  );

  test("merges writes that arrive out of order", async () => {
    const harness = await harnessWithCorruptKey();
    for (const at of [3, 8, 4]) {
      harness.write(writeOf("bad", `at ${at}`, at));
      await harness.settle();
    }
    harness.repairFromQuorum("bad", recordOf("peers", 6));
    expect(await valueOf(harness, "bad")).toBe("at 8");
  });

  test("stays quarantined even if its block becomes readable again", async () => {
    const harness = await ReplicaHarness.open();
    harness.write(writeOf("bad", "lost", 5));
    await harness.settle();
    harness.disk.breakBlock(storageKeyOf("bad"));
    expect(await valueOf(harness, "bad")).toEqual(DAMAGED);
    harness.disk.overwrite(storageKeyOf("bad"), recordOf("older", 1).bytes);
    expect(await valueOf(harness, "bad")).toEqual(DAMAGED);
    harness.repairFromQuorum("bad", recordOf("peers", 6));
    expect(await valueOf(harness, "bad")).toBe("peers");
  });

  test("is logged once, without its key", async () => {
    const harness = await harnessWithCorruptKey();
    harness.write(writeOf("bad", "new", 8));
    await valueOf(harness, "bad");
    await valueOf(harness, "bad");
    const lines = harness.telemetry.lines.filter(({ level }) => level === "error");
    expect(lines).toHaveLength(1);
    expect(lines[0]?.fields).toMatchObject({ reason: "checksum", bucket: "default" });
    expect(JSON.stringify(lines)).not.toContain("bad");
    expect(harness.telemetry.count("damagedRecords", "checksum")).toBe(1);
  });

  test("is never served from the cache, despite a concurrent read or a later write", async () => {
    const harness = await ReplicaHarness.open({ recordCacheBytes: 1_000_000 });
    harness.disk.overwrite(storageKeyOf("bad"), recordOf("fine", 1).bytes);
    // "handOver" holds a read after it has fetched its data, before it returns.
    const release = harness.blockDisk("handOver");
    const early = harness.read("bad");
    await harness.settle();
    harness.disk.pause = () => Promise.resolve();
    harness.corruptRecord("bad");
    expect(await valueOf(harness, "bad")).toEqual(DAMAGED);
    release();
    await harness.settle();
    expect(early).toHaveLength(1);
    expect(await valueOf(harness, "bad")).toEqual(DAMAGED);
    harness.write(writeOf("bad", "new", 9));
    await harness.settle();
    expect(await valueOf(harness, "bad")).toEqual(DAMAGED);
    harness.repairFromQuorum("bad", undefined);
    expect(await valueOf(harness, "bad")).toBe("new");
  });
});

describe("repairing a corrupt (quarantined) record from peers", () => {
  test.each([
    ["the peers' version if it is newer", 9, "peers"],
    ["a local write if it is newer", 2, "written"],
  ])("ends the quarantine and keeps %s", async (_name, at, expected) => {
    const harness = await harnessWithCorruptKey();
    harness.write(writeOf("bad", "written", 7));
    await harness.settle();
    expect(harness.telemetry.gauge("quarantinedRecords")).toBe(1);
    const responses = harness.repairFromQuorum("bad", recordOf("peers", at));
    await harness.settle();
    expect(responses).toEqual(APPLIED);
    expect(harness.telemetry.gauge("quarantinedRecords")).toBe(0);
    expect(await valueOf(harness, "bad")).toBe(expected);
    expect(harness.stored("bad")).toBe(expected);
    harness.write(writeOf("bad", "later", 10));
    await harness.settle();
    expect(await valueOf(harness, "bad")).toBe("later");
  });

  test("merges with a write in the same batch", async () => {
    const harness = await harnessWithCorruptKey();
    harness.repairFromQuorum("bad", recordOf("peers", 6));
    const responses = harness.write(writeOf("bad", "written", 7));
    await harness.settle();
    expect(responses).toEqual(APPLIED);
    expect(harness.stored("bad")).toBe("written");
    // One batch from the set-up, and one for the repair and the write together.
    expect(harness.takeDiskCalls().batch).toBe(2);
  });

  test("deletes the record if no peer has the key", async () => {
    const harness = await harnessWithCorruptKey();
    harness.repairFromQuorum("bad", undefined);
    await harness.settle();
    expect(harness.disk.get(storageKeyOf("bad"))).toBeUndefined();
    const read = harness.read("bad");
    await harness.settle();
    expect(read).toEqual([{ kind: "ok", value: undefined }]);
    expect(harness.telemetry.gauge("quarantinedRecords")).toBe(0);
  });

  test("keeps a write made during the quarantine if no peer has the key", async () => {
    const harness = await harnessWithCorruptKey();
    harness.write(writeOf("bad", "written", 7));
    await harness.settle();
    harness.repairFromQuorum("bad", undefined);
    expect(await valueOf(harness, "bad")).toBe("written");
  });

  test("is an ordinary merge if the record is intact", async () => {
    const harness = await ReplicaHarness.open();
    harness.write(writeOf("bad", "fine", 7));
    await harness.settle();
    for (const record of [undefined, recordOf("older", 1)]) harness.repairFromQuorum("bad", record);
    expect(await valueOf(harness, "bad")).toBe("fine");
    harness.repairFromQuorum("bad", recordOf("newer", 8));
    expect(await valueOf(harness, "bad")).toBe("newer");
  });

  test("does not end the quarantine if the batch fails", async () => {
    const harness = await harnessWithCorruptKey();
    harness.disk.fail("batch", { kind: "no-space" });
    harness.repairFromQuorum("bad", recordOf("peers", 6));
    await harness.settle();
    expect(harness.telemetry.gauge("quarantinedRecords")).toBe(1);
    expect(await valueOf(harness, "bad")).toEqual(DAMAGED);
  });

  test("stores exactly the bytes that the peers have", async () => {
    const harness = await harnessWithCorruptKey();
    const record = recordOf("peers", 6);
    harness.repairFromQuorum("bad", record);
    await harness.settle();
    const stored = harness.disk.get(storageKeyOf("bad"));
    expect(stored !== undefined && equalBytes(stored, record.bytes)).toBe(true);
  });
});

/** Sends the list request that anti-entropy and client listings use. */
async function list(harness: ReplicaHarness, key: string): Promise<ReplicaResponse<ListResponse>> {
  const responses: ReplicaResponse<ListResponse>[] = [];
  const range = { bucket: DEFAULT_BUCKET, prefix: EMPTY_BYTES, after: undefined };
  const partitions = [partitionOfRecordKey(storageKeyOf(key))];
  harness.replica.list(
    { range, partitions, entriesMax: 10, withRecent: true },
    harness.time.now() + 10_000,
    (response) => responses.push(response),
  );
  await harness.settle();
  const [response] = responses;
  if (response === undefined) throw new Error("no response");
  return response;
}

test("a record can be repaired if a listing found it corrupt while it was being written", async () => {
  const harness = await ReplicaHarness.open({ recordCacheBytes: 1_000_000 });
  harness.write(writeOf("k", "v1", 1));
  await harness.settle();
  harness.corruptRecord("k");
  // This write merges with the cached record, and is still in flight when the listing hits the corruption.
  const release = harness.blockDisk("sync");
  const write = harness.write(writeOf("k", "v2", 2));
  await harness.settle();
  expect((await list(harness, "k")).kind).toBe("refused");
  expect(harness.telemetry.gauge("quarantinedRecords")).toBe(1);
  release();
  await harness.settle();
  expect(write).toEqual(APPLIED);
  // Record repair makes this call after querying the other replicas.
  const repairResponses = harness.repairFromQuorum("k", writeOf("k", "v2", 2).record);
  await harness.settle();
  expect(repairResponses).toEqual(APPLIED);
  expect(harness.telemetry.gauge("quarantinedRecords")).toBe(0);
  expect((await list(harness, "k")).kind).toBe("ok");
});

test("a read that began before a repair does not quarantine the key again", async () => {
  const harness = await ReplicaHarness.open();
  harness.write(writeOf("k", "v1", 1));
  await harness.settle();
  harness.corruptRecord("k");
  harness.read("k");
  await harness.settle();
  expect(harness.telemetry.gauge("quarantinedRecords")).toBe(1);
  // A read of the damaged bytes is under way while the repair is committed.
  const release = harness.blockDisk("handOver");
  harness.read("k");
  await harness.settle();
  harness.disk.pause = () => Promise.resolve();
  // The repair has no response until `settle()`.
  expect(harness.repairFromQuorum("k", writeOf("k", "v1", 1).record)).toEqual([]);
  await harness.settle();
  expect(harness.telemetry.gauge("quarantinedRecords")).toBe(0);
  release();
  await harness.settle();
  expect(harness.telemetry.gauge("quarantinedRecords")).toBe(0);
  const read = harness.read("k");
  await harness.settle();
  expect(read[0]?.kind === "ok" && textOf(read[0].value)).toBe("v1");
});
