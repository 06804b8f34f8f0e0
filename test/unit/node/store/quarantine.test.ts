// A replica quarantines a corrupt record: it accepts writes of the key, but fails reads until the
// record is repaired from its peers.

import { describe, expect, test } from "vitest";
import type { ReplicaResponse } from "../../../../src/core/response.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { EMPTY_BYTES, equalBytes } from "../../../../src/core/encoding/bytes.ts";
import type { ListResponse } from "../../../../src/core/messages/list.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import type { KvRecord } from "../../../../src/core/version/record.ts";
import { addressOf, APPLIED, refused, ReplicaBench, textOf, writeOf } from "../support.ts";

const DAMAGED = refused("damaged-record");

/** A bench on which the key `bad` is corrupt and quarantined. */
async function benchWithCorruptKey(): Promise<ReplicaBench> {
  const bench = await ReplicaBench.open();
  bench.write(writeOf("bad", "lost", 5));
  await bench.settle();
  bench.corruptRecord("bad");
  const read = bench.read("bad");
  await bench.settle();
  expect(read).toEqual(DAMAGED);
  return bench;
}

async function valueOf(bench: ReplicaBench, key: string): Promise<unknown> {
  const responses = bench.read(key);
  await bench.settle();
  const [response] = responses;
  return response?.kind === "ok" ? textOf(response.value) : responses;
}

const recordOf = (value: string | undefined, at: number): KvRecord =>
  writeOf("bad", value, at).record;

describe("a corrupt record", () => {
  test("accepts writes, but still fails reads and timestamp queries", async () => {
    const bench = await benchWithCorruptKey();
    const responses = [bench.write(writeOf("bad", "new", 3)), bench.write(writeOf("good", "v"))];
    await bench.settle();
    expect(responses).toEqual([APPLIED, APPLIED]);
    const [read, query] = [bench.read("bad"), bench.queryTimestamp("bad")];
    await bench.settle();
    expect([read, query]).toEqual([DAMAGED, DAMAGED]);
    expect(await valueOf(bench, "good")).toBe("v");
  });

  test("is quarantined by the write that detects it, and that write succeeds", async () => {
    const bench = await ReplicaBench.open();
    bench.disk.overwrite(addressOf("a"), writeOf("b", "v").record.bytes);
    const responses = bench.write(writeOf("a", "newer", 9));
    await bench.settle();
    expect(responses).toEqual(APPLIED);
    expect(await valueOf(bench, "a")).toEqual(DAMAGED);
    expect(bench.telemetry.gauge("quarantinedRecords")).toBe(1);
  });

  test.each([["kill"], ["losePower"]] as const)(
    "stays quarantined after a restart (%s), and keeps the writes made since",
    async (end) => {
      const bench = await benchWithCorruptKey();
      bench.write(writeOf("bad", "new", 3));
      await bench.settle();
      bench.disk[end]();
      const next = await ReplicaBench.open({}, bench.disk);
      expect(await valueOf(next, "bad")).toEqual(DAMAGED);
      expect(next.telemetry.count("damagedRecords", "unconfirmed")).toBe(1);
      next.repairFromQuorum("bad", recordOf("older", 2));
      expect(await valueOf(next, "bad")).toBe("new");
    },
  );

  test("merges writes that arrive out of order", async () => {
    const bench = await benchWithCorruptKey();
    for (const at of [3, 8, 4]) {
      bench.write(writeOf("bad", `at ${at}`, at));
      await bench.settle();
    }
    bench.repairFromQuorum("bad", recordOf("peers", 6));
    expect(await valueOf(bench, "bad")).toBe("at 8");
  });

  test("stays quarantined even if its block becomes readable again", async () => {
    const bench = await ReplicaBench.open();
    bench.write(writeOf("bad", "lost", 5));
    await bench.settle();
    bench.disk.breakBlock(addressOf("bad"));
    expect(await valueOf(bench, "bad")).toEqual(DAMAGED);
    bench.disk.overwrite(addressOf("bad"), recordOf("older", 1).bytes);
    expect(await valueOf(bench, "bad")).toEqual(DAMAGED);
    bench.repairFromQuorum("bad", recordOf("peers", 6));
    expect(await valueOf(bench, "bad")).toBe("peers");
  });

  test("is logged once, without its key", async () => {
    const bench = await benchWithCorruptKey();
    bench.write(writeOf("bad", "new", 8));
    await valueOf(bench, "bad");
    await valueOf(bench, "bad");
    const lines = bench.telemetry.lines.filter(({ level }) => level === "error");
    expect(lines).toHaveLength(1);
    expect(lines[0]?.fields).toMatchObject({ reason: "checksum", bucket: "default" });
    expect(JSON.stringify(lines)).not.toContain("bad");
    expect(bench.telemetry.count("damagedRecords", "checksum")).toBe(1);
  });

  test("is never served from the cache, despite a concurrent read or a later write", async () => {
    const bench = await ReplicaBench.open({ recordCacheBytes: 1_000_000 });
    bench.disk.overwrite(addressOf("bad"), recordOf("fine", 1).bytes);
    const release = bench.hold("handOver");
    const early = bench.read("bad");
    await bench.settle();
    bench.disk.pause = () => Promise.resolve();
    bench.corruptRecord("bad");
    expect(await valueOf(bench, "bad")).toEqual(DAMAGED);
    release();
    await bench.settle();
    expect(early).toHaveLength(1);
    expect(await valueOf(bench, "bad")).toEqual(DAMAGED);
    bench.write(writeOf("bad", "new", 9));
    await bench.settle();
    expect(await valueOf(bench, "bad")).toEqual(DAMAGED);
    bench.repairFromQuorum("bad", undefined);
    expect(await valueOf(bench, "bad")).toBe("new");
  });
});

describe("repairing a quarantined record from peers", () => {
  test.each([
    ["the peers' version if it is newer", 9, "peers"],
    ["a local write if it is newer", 2, "written"],
  ])("ends the quarantine and keeps %s", async (_name, at, expected) => {
    const bench = await benchWithCorruptKey();
    bench.write(writeOf("bad", "written", 7));
    await bench.settle();
    expect(bench.telemetry.gauge("quarantinedRecords")).toBe(1);
    const responses = bench.repairFromQuorum("bad", recordOf("peers", at));
    await bench.settle();
    expect(responses).toEqual(APPLIED);
    expect(bench.telemetry.gauge("quarantinedRecords")).toBe(0);
    expect(await valueOf(bench, "bad")).toBe(expected);
    expect(bench.stored("bad")).toBe(expected);
    bench.write(writeOf("bad", "later", 10));
    await bench.settle();
    expect(await valueOf(bench, "bad")).toBe("later");
  });

  test("merges with a write in the same batch", async () => {
    const bench = await benchWithCorruptKey();
    bench.repairFromQuorum("bad", recordOf("peers", 6));
    const responses = bench.write(writeOf("bad", "written", 7));
    await bench.settle();
    expect(responses).toEqual(APPLIED);
    expect(bench.stored("bad")).toBe("written");
    expect(bench.calls().batch).toBe(2);
  });

  test("deletes the record if no peer has the key", async () => {
    const bench = await benchWithCorruptKey();
    bench.repairFromQuorum("bad", undefined);
    await bench.settle();
    expect(bench.disk.get(addressOf("bad"))).toBeUndefined();
    const read = bench.read("bad");
    await bench.settle();
    expect(read).toEqual([{ kind: "ok", value: undefined }]);
    expect(bench.telemetry.gauge("quarantinedRecords")).toBe(0);
  });

  test("keeps a write made during the quarantine if no peer has the key", async () => {
    const bench = await benchWithCorruptKey();
    bench.write(writeOf("bad", "written", 7));
    await bench.settle();
    bench.repairFromQuorum("bad", undefined);
    expect(await valueOf(bench, "bad")).toBe("written");
  });

  test("is an ordinary merge if the record is intact", async () => {
    const bench = await ReplicaBench.open();
    bench.write(writeOf("bad", "fine", 7));
    await bench.settle();
    for (const record of [undefined, recordOf("older", 1)]) bench.repairFromQuorum("bad", record);
    expect(await valueOf(bench, "bad")).toBe("fine");
    bench.repairFromQuorum("bad", recordOf("newer", 8));
    expect(await valueOf(bench, "bad")).toBe("newer");
  });

  test("does not end the quarantine if the batch fails", async () => {
    const bench = await benchWithCorruptKey();
    bench.disk.fail("batch", { kind: "no-space" });
    bench.repairFromQuorum("bad", recordOf("peers", 6));
    await bench.settle();
    expect(bench.telemetry.gauge("quarantinedRecords")).toBe(1);
    expect(await valueOf(bench, "bad")).toEqual(DAMAGED);
  });

  test("stores exactly the bytes that the peers have", async () => {
    const bench = await benchWithCorruptKey();
    const record = recordOf("peers", 6);
    bench.repairFromQuorum("bad", record);
    await bench.settle();
    const stored = bench.disk.get(addressOf("bad"));
    expect(stored !== undefined && equalBytes(stored, record.bytes)).toBe(true);
  });
});

/** Sends the list request that anti-entropy and client listings use. */
async function list(bench: ReplicaBench, key: string): Promise<ReplicaResponse<ListResponse>> {
  const responses: ReplicaResponse<ListResponse>[] = [];
  const range = { bucket: DEFAULT_BUCKET, prefix: EMPTY_BYTES, after: undefined };
  const partitions = [partitionOfRecordKey(addressOf(key))];
  bench.replica.list(
    { range, partitions, entriesMax: 10, withRecent: true },
    bench.time.now() + 10_000,
    (response) => responses.push(response),
  );
  await bench.settle();
  const [response] = responses;
  if (response === undefined) throw new Error("no answer");
  return response;
}

test("corruption that a listing detects during a write of the key is repaired normally", async () => {
  const bench = await ReplicaBench.open({ recordCacheBytes: 1_000_000 });
  bench.write(writeOf("k", "v1", 1));
  await bench.settle();
  bench.corruptRecord("k");
  // This write merges with the cached record, and is still in flight when the listing hits the corruption.
  const release = bench.hold("sync");
  const write = bench.write(writeOf("k", "v2", 2));
  await bench.settle();
  expect((await list(bench, "k")).kind).toBe("refused");
  expect(bench.telemetry.gauge("quarantinedRecords")).toBe(1);
  release();
  await bench.settle();
  expect(write).toEqual(APPLIED);
  // Record repair makes this call after querying the other replicas.
  const proof = bench.repairFromQuorum("k", writeOf("k", "v2", 2).record);
  await bench.settle();
  expect(proof).toEqual(APPLIED);
  expect(bench.telemetry.gauge("quarantinedRecords")).toBe(0);
  expect((await list(bench, "k")).kind).toBe("ok");
});

test("a read that began before a repair does not quarantine the key again", async () => {
  const bench = await ReplicaBench.open();
  bench.write(writeOf("k", "v1", 1));
  await bench.settle();
  bench.corruptRecord("k");
  bench.read("k");
  await bench.settle();
  expect(bench.telemetry.gauge("quarantinedRecords")).toBe(1);
  // A read of the damaged bytes is under way while the repair is committed.
  const release = bench.hold("handOver");
  bench.read("k");
  await bench.settle();
  bench.disk.pause = () => Promise.resolve();
  expect(bench.repairFromQuorum("k", writeOf("k", "v1", 1).record)).toEqual([]);
  await bench.settle();
  expect(bench.telemetry.gauge("quarantinedRecords")).toBe(0);
  release();
  await bench.settle();
  expect(bench.telemetry.gauge("quarantinedRecords")).toBe(0);
  const read = bench.read("k");
  await bench.settle();
  expect(read[0]?.kind === "ok" && textOf(read[0].value)).toBe("v1");
});
