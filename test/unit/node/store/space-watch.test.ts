// A node polls its free disk space and becomes read-only below a watermark (`diskFreeBytesMin`).

import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import {
  addressOf,
  APPLIED,
  DISK_POLL_MS,
  refused,
  ReplicaBench,
  textOf,
  unknown,
  writeOf,
} from "../support.ts";

const WATERMARK = 10_000;
const NO_SPACE = refused("no-space");
const KIB = "x".repeat(1_000);

const { disk: EMPTY } = await ReplicaBench.open();
/** The size of an empty data directory. */
const DIRECTORY_BYTES = EMPTY.capacityBytes - EMPTY.freeBytes;

/** A bench with `freeBytes` of free space and a watermark of 10,000 bytes. */
async function benchWith(freeBytes: number, opts: { recordCacheBytes?: number } = {}) {
  const disk = new MemoryDisk();
  disk.capacityBytes = freeBytes + DIRECTORY_BYTES;
  return ReplicaBench.open({ diskFreeBytesMin: WATERMARK, ...opts }, disk);
}

async function readOf(bench: ReplicaBench, key: string): Promise<unknown> {
  const responses = bench.read(key);
  await bench.settle();
  const [response] = responses;
  return response?.kind === "ok" ? textOf(response.value) : responses;
}

describe("the free-space watermark", () => {
  test("a node that starts below the watermark rejects client writes", async () => {
    const bench = await benchWith(WATERMARK - 1);
    expect(bench.write(writeOf("k", "v"))).toEqual(NO_SPACE);
    expect(bench.store.space.readOnly).toBe(true);
    expect(bench.telemetry.count("refused", "diskFreeBytesMin")).toBe(1);
    expect(bench.telemetry.gauge("readOnly")).toBe(1);
    expect(bench.telemetry.gauge("diskFree")).toBe(WATERMARK - 1);
  });

  test("repairs are accepted down to 1/4 of the watermark, and node metadata down to 1/16", async () => {
    const bench = await benchWith(WATERMARK - 1);
    const repair = bench.write(writeOf("k", "v"), { purpose: "repair" });
    const own = bench.put({ key: utf8("mine"), value: utf8("x") }).then(() => "written");
    await bench.settle();
    expect(repair).toEqual(APPLIED);
    expect(await own).toBe("written");
    expect(await readOf(bench, "k")).toBe("v");
    bench.disk.capacityBytes = 2_000;
    await bench.time.advance(DISK_POLL_MS);
    expect(bench.write(writeOf("k", "w", 2), { purpose: "repair" })).toEqual(NO_SPACE);
    const later = bench.put({ key: utf8("mine"), value: utf8("y") }).then(() => "written");
    await bench.settle();
    expect(await later).toBe("written");
    bench.disk.capacityBytes = 500;
    await bench.time.advance(DISK_POLL_MS);
    await expect(bench.put({ key: utf8("mine"), value: utf8("z") })).rejects.toMatchObject({
      kind: "no-space",
    });
    expect(await readOf(bench, "k")).toBe("v");
    expect(bench.storageErrors).toEqual([]);
  });

  test("bytes written between polls count against the free space", async () => {
    const bench = await benchWith(WATERMARK + 20_000);
    const responses: unknown[] = [];
    for (let i = 0; i < 30; i++) {
      const response = bench.write(writeOf(`key-${i}`, KIB));
      await bench.settle();
      responses.push(...response);
    }
    expect(responses[0]).toEqual(APPLIED[0]);
    expect(responses.at(-1)).toEqual(NO_SPACE[0]);
    expect(bench.disk.freeBytes).toBeGreaterThanOrEqual(WATERMARK);
    expect(bench.time.now()).toBe(0);
  });

  test("read-only mode ends at the first poll that finds 1.25 times the watermark free", async () => {
    const bench = await benchWith(WATERMARK - 1);
    bench.disk.capacityBytes = 1.25 * WATERMARK + DIRECTORY_BYTES;
    await bench.time.advance(DISK_POLL_MS - 1);
    expect(bench.write(writeOf("k", "v"))).toEqual(NO_SPACE);
    await bench.time.advance(1);
    const responses = bench.write(writeOf("k", "v"));
    await bench.settle();
    expect(responses).toEqual(APPLIED);
    expect(bench.telemetry.gauge("readOnly")).toBe(0);
    const logged = bench.telemetry.lines.map(({ level, message }) => `${level}: ${message}`);
    expect(logged).toEqual([
      "warn: the disk is nearly full: the node rejects client writes",
      "info: the disk has free space again: the node accepts client writes",
    ]);
    expect(bench.recoveries).toBe(0);
  });

  test("a failing poll is logged once and does not make the node read-only", async () => {
    const bench = await benchWith(1_000_000);
    await bench.time.advance(DISK_POLL_MS);
    bench.disk.failSpace = true;
    await bench.time.advance(5 * DISK_POLL_MS);
    expect(bench.store.space.readOnly).toBe(false);
    expect(bench.telemetry.lines).toHaveLength(1);
    bench.disk.failSpace = false;
    bench.disk.capacityBytes = WATERMARK - 1;
    await bench.time.advance(DISK_POLL_MS);
    expect(bench.store.space.readOnly).toBe(true);
  });

  test("polling ends after stop()", async () => {
    const bench = await benchWith(1_000_000);
    await bench.time.settled(bench.store.space.stop());
    bench.disk.capacityBytes = 0;
    await bench.time.advance(10 * DISK_POLL_MS);
    expect(bench.store.space.readOnly).toBe(false);
  });
});

describe("after a batch fails for lack of space", () => {
  /** A bench whose batch has failed because another process filled the disk between polls. */
  async function benchWithFullDisk(
    opts: { recordCacheBytes?: number } = {},
  ): Promise<ReplicaBench> {
    const bench = await benchWith(1_000_000, opts);
    bench.write(writeOf("before", "v"));
    await bench.settle();
    bench.disk.capacityBytes = 500;
    const release = bench.hold("batch");
    const inFlight = bench.write(writeOf("at the disk", KIB));
    await bench.settle();
    const waiting = bench.write(writeOf("waiting", "v"));
    const put = bench.put({ key: utf8("mine"), value: utf8("x") }).catch((error: unknown) => error);
    release();
    await bench.settle();
    expect(inFlight).toEqual(unknown("storage-error"));
    expect(waiting).toEqual(NO_SPACE);
    expect(await put).toMatchObject({ kind: "no-space" });
    return bench;
  }

  test("its writes end as unknown, later ones are rejected, and the node keeps serving reads", async () => {
    const bench = await benchWithFullDisk();
    expect(bench.write(writeOf("later", "v"))).toEqual(NO_SPACE);
    expect(bench.write(writeOf("later", "v"), { purpose: "repair" })).toEqual(NO_SPACE);
    expect(await readOf(bench, "before")).toBe("v");
    expect(bench.storageErrors).toEqual([]);
    expect(bench.store.space.readOnly).toBe(true);
  });

  test("writes are rejected until the storage is reopened, even if space is free", async () => {
    const bench = await benchWithFullDisk();
    bench.disk.capacityBytes = 1_000_000;
    expect(bench.write(writeOf("early", "v"))).toEqual(NO_SPACE);
    expect(bench.recoveries).toBe(0);
    await bench.time.advance(DISK_POLL_MS);
    expect(bench.recoveries).toBe(1);
    const responses = bench.write(writeOf("k", "v"));
    await bench.settle();
    expect(responses).toEqual(APPLIED);
    bench.disk.losePower();
    await bench.disk.open();
    expect([bench.stored("k"), bench.stored("before"), bench.stored("early")]).toEqual([
      "v",
      "v",
      undefined,
    ]);
  });

  test("the storage is reopened only when free space is well above the watermark", async () => {
    const bench = await benchWithFullDisk();
    for (const capacity of [0, 500, WATERMARK, 1.2 * WATERMARK]) {
      bench.disk.capacityBytes = capacity;
      await bench.time.advance(60 * DISK_POLL_MS);
      expect([capacity, bench.recoveries]).toEqual([capacity, 0]);
    }
    bench.disk.capacityBytes = 2 * WATERMARK;
    await bench.time.advance(DISK_POLL_MS);
    expect(bench.recoveries).toBe(1);
  });

  test("the node recovers from repeated failures in the same way", async () => {
    const bench = await benchWithFullDisk();
    for (let round = 1; round <= 3; round++) {
      bench.disk.capacityBytes = 1_000_000;
      await bench.time.advance(DISK_POLL_MS);
      expect(bench.recoveries).toBe(round);
      bench.disk.fail("batch", { kind: "no-space" });
      const responses = bench.write(writeOf(`k${round}`, "v"));
      await bench.settle();
      expect(responses).toEqual(unknown("storage-error"));
    }
    expect(bench.storageErrors).toEqual([]);
  });

  test("reopening clears the cache, because the failed write may have been applied", async () => {
    const bench = await benchWith(1_000_000, { recordCacheBytes: 1_000_000 });
    bench.write(writeOf("k", "before"));
    await bench.settle();
    bench.disk.fail("batch", { kind: "no-space", applied: true });
    const responses = bench.write(writeOf("k", "perhaps", 2));
    await bench.settle();
    expect(responses).toEqual(unknown("storage-error"));
    expect(await readOf(bench, "k")).toBe("before");
    const release = bench.hold("handOver");
    const none = bench.read("other");
    await bench.settle();
    await bench.time.advance(DISK_POLL_MS);
    release();
    await bench.settle();
    expect(none).toHaveLength(1);
    expect(bench.recoveries).toBe(1);
    expect(await readOf(bench, "k")).toBe("perhaps");
  });

  test("reads that arrive while the storage reopens are served afterwards", async () => {
    const bench = await benchWithFullDisk();
    bench.disk.capacityBytes = 1_000_000;
    const release = bench.hold("reopen");
    await bench.time.advance(DISK_POLL_MS);
    const read = bench.read("before");
    await bench.settle();
    expect(read).toEqual([]);
    expect(bench.write(writeOf("k", "v"))).toEqual(NO_SPACE);
    release();
    await bench.settle();
    expect(read).toHaveLength(1);
    expect(await readOf(bench, "before")).toBe("v");
  });

  test("a different error while reopening is fatal", async () => {
    const bench = await benchWithFullDisk();
    bench.disk.capacityBytes = 1_000_000;
    bench.failRecovery = new Error("broken");
    await bench.time.advance(DISK_POLL_MS);
    expect(bench.storageErrors.map(String)).toEqual(["Error: broken"]);
    expect(bench.write(writeOf("k", "v"))).toEqual(NO_SPACE);
    await bench.time.advance(60 * DISK_POLL_MS);
    expect(bench.storageErrors).toHaveLength(1);
  });

  test("close() reports a clean stop only if the storage has recovered", async () => {
    const bench = await benchWithFullDisk();
    await bench.time.settled(bench.store.space.stop());
    expect(await bench.time.settled(bench.close())).toBe(false);
    const recovered = await benchWithFullDisk();
    recovered.disk.capacityBytes = 1_000_000;
    await recovered.time.advance(DISK_POLL_MS);
    expect(await recovered.time.settled(recovered.close())).toBe(true);
  });

  test("a corrupt record stays quarantined when the storage is reopened", async () => {
    const bench = await benchWithFullDisk();
    bench.corruptRecord("before");
    expect(await readOf(bench, "before")).toEqual(refused("damaged-record"));
    bench.disk.capacityBytes = 1_000_000;
    await bench.time.advance(DISK_POLL_MS);
    expect(await readOf(bench, "before")).toEqual(refused("damaged-record"));
    expect(bench.store.quarantine.has(addressOf("before"))).toBe(true);
  });
});
