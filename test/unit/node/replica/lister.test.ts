// One replica's part of a key listing. A request with `aliveAt` returns only the keys that are live at
// that time; without it, tombstones and expired records are included.

import { describe, expect, test } from "vitest";
import type { ReplicaResponse } from "../../../../src/core/response.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { EMPTY_BYTES, utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { parseKey } from "../../../../src/core/ids.ts";
import type { Key } from "../../../../src/core/ids.ts";
import type { ListResponse, ListRequest } from "../../../../src/core/messages/list.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import { SeededRng } from "../../../../src/testing/seeded-rng.ts";
import { addressOf, refused, ReplicaBench, writeOf } from "../support.ts";
import type { ReplicaOptions } from "../support.ts";

const PARTITIONS = Array.from({ length: 256 }, (_, partition) => partition);
const LONG_MS = 60_000;

interface ListOptions extends Partial<Omit<ListRequest, "range" | "keys">> {
  readonly keys?: readonly string[];
  readonly prefix?: string;
  readonly after?: string;
  readonly withinMs?: number;
}

function requestPage(
  bench: ReplicaBench,
  request: ListOptions = {},
): ReplicaResponse<ListResponse>[] {
  const {
    prefix = "",
    after,
    withinMs = LONG_MS,
    partitions = PARTITIONS,
    entriesMax = 1_000,
    aliveAt,
    keys,
  } = request;
  const responses: ReplicaResponse<ListResponse>[] = [];
  const range = {
    bucket: DEFAULT_BUCKET,
    prefix: prefix === "" ? EMPTY_BYTES : utf8(prefix),
    after: after === undefined ? undefined : parseKey(utf8(after)),
  };
  bench.replica.list(
    { range, partitions, entriesMax, withRecent: false, aliveAt, keys: keys?.map(keyOf) },
    bench.time.now() + withinMs,
    (response) => responses.push(response),
  );
  return responses;
}

async function listPage(bench: ReplicaBench, request: ListOptions = {}): Promise<ListResponse> {
  const responses = requestPage(bench, request);
  await bench.settle();
  const [response] = responses;
  if (response?.kind !== "ok") throw new Error(`no page: ${JSON.stringify(response)}`);
  return response.value;
}

function keyOf(text: string): Key {
  return parseKey(utf8(text));
}

function keysOf({ entries }: ListResponse): (string | undefined)[] {
  return entries.map(({ key }) => utf8Text(key));
}

async function benchWith(
  keys: readonly string[],
  value = "value",
  options: ReplicaOptions = {},
): Promise<ReplicaBench> {
  const bench = await ReplicaBench.open({ commitQueueBytesMax: 100_000_000, ...options });
  for (const key of keys) bench.write(writeOf(key, value));
  await bench.settle();
  return bench;
}

/** Disables key-value separation, as in release 0.1.0. */
const INLINE_VALUES = { apartBytesMin: Infinity };

const KEYS = Array.from({ length: 300 }, (_, i) => `key-${String(i).padStart(3, "0")}`);

describe("listing a replica's stored keys", () => {
  test.each([7, 100, 299, 300, 1_000])(
    "pages through 300 keys in order, %i at a time, without gaps or duplicates",
    async (entriesMax) => {
      const bench = await benchWith(KEYS);
      const all: (string | undefined)[] = [];
      let after: string | undefined;
      for (let pages = 0; pages < 310; pages++) {
        const page = await listPage(bench, { entriesMax, ...(after !== undefined && { after }) });
        expect(page.entries.length).toBeLessThanOrEqual(entriesMax);
        all.push(...keysOf(page));
        after = all.at(-1);
        if (page.ended) break;
        expect(page.entries.length).toBeGreaterThan(0);
      }
      expect(all).toEqual(KEYS);
    },
  );

  test("returns only the keys of the requested partitions", async () => {
    const bench = await benchWith(KEYS);
    const isOdd = (key: string): boolean => partitionOfRecordKey(addressOf(key)) % 2 === 1;
    const page = await listPage(bench, { partitions: PARTITIONS.filter((p) => p % 2 === 1) });
    expect(keysOf(page)).toEqual(KEYS.filter(isOdd));
  });

  test("returns the keys with the prefix, including a key equal to it", async () => {
    const bench = await benchWith(["a", "b", "b/1", "b/2", "b0", "c"]);
    expect(keysOf(await listPage(bench, { prefix: "b" }))).toEqual(["b", "b/1", "b/2", "b0"]);
    expect(keysOf(await listPage(bench, { prefix: "b/" }))).toEqual(["b/1", "b/2"]);
    expect(keysOf(await listPage(bench, { prefix: "b", after: "b/1" }))).toEqual(["b/2", "b0"]);
    expect(await listPage(bench, { prefix: "x" })).toMatchObject({ entries: [], ended: true });
  });

  test("includes tombstones and omits values", async () => {
    const bench = await benchWith(["a"], "x".repeat(100_000));
    bench.write(writeOf("b", undefined));
    await bench.settle();
    const { entries } = await listPage(bench);
    expect(entries.map(({ value }) => value.versions[0]?.content?.value.byteLength)).toEqual([
      0,
      undefined,
    ]);
  });

  test("limits a page to 256 KiB when keys have the maximum length", async () => {
    const long = Array.from({ length: 1_000 }, (_, i) => `${i}`.padStart(1_024, "0"));
    const bench = await benchWith(long);
    const page = await listPage(bench);
    expect(page.ended).toBe(false);
    const bytes = page.entries.reduce(
      (sum, { key, value }) => sum + key.length + value.bytes.length,
      0,
    );
    expect(bytes).toBeLessThanOrEqual(256 * 1024);
    expect(keysOf(page)).toEqual(long.slice(0, page.entries.length));
  });
});

describe("the disk reads of a listing", () => {
  const large = "x".repeat(100_000);

  test("cover only the records on the page", async () => {
    const bench = await benchWith(KEYS);
    const before = bench.disk.read.values;
    await listPage(bench, { entriesMax: 10 });
    expect(bench.disk.read.values - before).toBe(10);
  });

  test("fetch large records in small batches, even after small records", async () => {
    const bench = await benchWith(KEYS.slice(0, 100));
    for (const key of KEYS.slice(100)) bench.write(writeOf(key, large));
    await bench.settle();
    bench.disk.read.mostBytes = 0;
    expect(keysOf(await listPage(bench))).toEqual(KEYS);
    expect(bench.disk.read.mostBytes).toBeLessThan(33 * large.length);
    bench.disk.read.mostBytes = 0;
    await bench.time.advance(60_001);
    await listPage(bench, { after: "key-110" });
    expect(bench.disk.read.mostBytes).toBeLessThanOrEqual(4 * 1024 * 1024);
  });

  test("skip separately stored values", async () => {
    const bench = await benchWith(KEYS, large);
    bench.disk.read.mostBytes = 0;
    expect(keysOf(await listPage(bench))).toEqual(KEYS);
    expect(bench.disk.read.mostBytes).toBeLessThan(33 * 300);
  });

  test("skip large records that the previous listing read, unless they have changed", async () => {
    const bench = await benchWith(KEYS, large, { apartBytesMin: Infinity });
    const versionsOf = ({ entries }: ListResponse): (number | undefined)[] =>
      entries.map(({ value }) => value.versions[0]?.timestamp);
    const first = await listPage(bench);
    const before = bench.disk.read.values;
    expect(versionsOf(await listPage(bench))).toEqual(versionsOf(first));
    expect(bench.disk.read.values).toBe(before);
    bench.write(writeOf("key-007", "newer", 2));
    bench.write(writeOf("key-008", undefined, 2));
    await bench.settle();
    const { entries } = await listPage(bench);
    expect(entries[7]?.value.versions[0]?.timestamp).not.toBe(
      first.entries[7]?.value.versions[0]?.timestamp,
    );
    expect(entries[8]?.value.versions[0]?.content).toBeUndefined();
  });

  test("bypass cached records after a minute, so corruption is detected", async () => {
    const bench = await benchWith(KEYS, large, { apartBytesMin: Infinity });
    await listPage(bench);
    bench.corruptRecord("key-007");
    expect(keysOf(await listPage(bench))).toEqual(KEYS);
    await bench.time.advance(60_001);
    const responses = requestPage(bench);
    await bench.settle();
    expect(responses).toEqual(refused("damaged-record"));
  });

  // The last column is the number of records read: a first batch of 4, then batches of 32.
  test.each([
    ["200 ms", 60_000, 4 + 5 * 32],
    ["half of the time that is left", 150, 4 + 2 * 32],
  ])("stop after %s, and the next page resumes there", async (_name, withinMs, count) => {
    const bench = await benchWith(KEYS);
    const { time } = bench;
    let calls = 0;
    bench.disk.pause = async (work) => {
      // Key scans are instant; each batch of record reads takes 35 ms.
      if (work === "getMany" && ++calls > 256) {
        await new Promise<void>((resolve) => void time.clock().after(35, resolve));
      }
    };
    const responses = requestPage(bench, { withinMs });
    await time.advance(2_000);
    expect(responses).toMatchObject([{ kind: "ok", value: { ended: false } }]);
    expect(bench.disk.read.values).toBe(count);
    bench.disk.pause = () => Promise.resolve();
    expect(keysOf(await listPage(bench, { after: KEYS[count - 1] ?? "" }))).toEqual(
      KEYS.slice(count),
    );
  });

  test("skip a record that was purged after its key was scanned", async () => {
    const bench = await benchWith(["a", "b", "c"]);
    let found = 0;
    bench.disk.pause = async (work) => {
      // The last partition's keys are known, and no record has been read yet.
      if (work !== "handOver" || ++found !== 256) return;
      await Promise.all(
        ["a", "b"].map((key) =>
          bench.store.commits.maintain({
            kind: "purge",
            key: addressOf(key),
            canPurge: () => true,
          }),
        ),
      );
    };
    expect(keysOf(await listPage(bench, { entriesMax: 2 }))).toEqual(["c"]);
  });
});

describe("a list request fails", () => {
  test("if its page contains a corrupt record, while the pages before and after it succeed", async () => {
    const bench = await benchWith(KEYS);
    bench.corruptRecord("key-150");
    const responses = requestPage(bench, { entriesMax: 1_000 });
    await bench.settle();
    expect(responses).toEqual(refused("damaged-record"));
    expect(bench.store.quarantine.has(addressOf("key-150"))).toBe(true);
    expect(keysOf(await listPage(bench, { entriesMax: 100 }))).toEqual(KEYS.slice(0, 100));
    expect(keysOf(await listPage(bench, { after: "key-150" }))).toEqual(KEYS.slice(151));
  });

  test("if its page covers a quarantined key that is no longer stored", async () => {
    const bench = await benchWith(["a", "c"]);
    bench.store.quarantine.add(addressOf("b"), "checksum");
    const responses = [requestPage(bench), requestPage(bench, { prefix: "b" })];
    await bench.settle();
    expect(responses).toEqual([refused("damaged-record"), refused("damaged-record")]);
    expect(keysOf(await listPage(bench, { after: "b" }))).toEqual(["c"]);
    expect(keysOf(await listPage(bench, { prefix: "a" }))).toEqual(["a"]);
    expect(keysOf(await listPage(bench, { entriesMax: 1 }))).toEqual(["a"]);
  });

  test("if a missing record leaves quarantine while the page is being read", async () => {
    const bench = await benchWith(["a", "c"]);
    bench.store.quarantine.add(addressOf("b"), "checksum");
    const release = bench.hold("handOver");
    const responses = [requestPage(bench), requestPage(bench, { aliveAt: timestampOfMs(0) })];
    await bench.settle();
    bench.store.quarantine.release(addressOf("b"));
    release();
    await bench.settle();
    expect(responses).toEqual([refused("damaged-record"), refused("damaged-record")]);
    expect(keysOf(await listPage(bench))).toEqual(["a", "c"]);
  });

  test("if its page covers an unreadable block", async () => {
    const bench = await benchWith(["a", "b"]);
    bench.disk.breakBlock(addressOf("b"));
    const responses = requestPage(bench);
    await bench.settle();
    expect(responses).toEqual(refused("damaged-record"));
  });

  test("if a partition is resyncing, even when the resync starts during the read", async () => {
    const bench = await benchWith(KEYS);
    const partition = partitionOfRecordKey(addressOf("key-007"));
    const release = bench.hold("getMany");
    const responses = requestPage(bench);
    await bench.settle();
    expect(responses).toEqual([]);
    bench.missing.add(partition);
    release();
    await bench.settle();
    expect(responses).toEqual(refused("resynchronising"));
    expect(requestPage(bench)).toEqual(refused("resynchronising"));
    const others = PARTITIONS.filter((other) => other !== partition);
    expect((await listPage(bench, { partitions: others })).entries.length).toBeGreaterThan(200);
  });

  test("if its deadline has passed or the storage fails", async () => {
    const bench = await benchWith(["a"]);
    const late = requestPage(bench, { withinMs: -1 });
    await bench.settle();
    expect(late).toEqual(refused("expired"));
    bench.disk.fail("getMany");
    const failed = requestPage(bench);
    await bench.settle();
    expect(failed).toEqual([{ kind: "unknown", reason: "storage-error" }]);
  });

  test("as overloaded if 4 are running and 256 are queued, all of which succeed", async () => {
    const bench = await benchWith(["a"]);
    const release = bench.hold("getMany");
    const request = Array.from({ length: 260 }, () => requestPage(bench));
    expect(requestPage(bench)).toEqual(refused("overloaded"));
    expect(bench.telemetry.count("refused", "listsWaitingMax")).toBe(1);
    release();
    await bench.settle();
    expect(request.every(([response]) => response?.kind === "ok")).toBe(true);
  });
});

describe("listing a replica's live keys", () => {
  const aliveAt = timestampOfMs(0);
  const DEAD = Array.from({ length: 2_000 }, (_, i) => `dead-${String(i).padStart(4, "0")}`);

  async function benchWithTombstones(): Promise<ReplicaBench> {
    const bench = await benchWith(["a", "z"]);
    for (const key of DEAD) bench.write(writeOf(key, undefined));
    await bench.settle();
    return bench;
  }

  test("skips 2,000 tombstones to reach the next live key", async () => {
    const bench = await benchWithTombstones();
    const page = await listPage(bench, { aliveAt });
    expect([keysOf(page), page.ended]).toEqual([["a", "z"], true]);
    expect(await listPage(bench, { aliveAt, after: "a", prefix: "d" })).toMatchObject({
      entries: [],
      ended: true,
    });
  });

  test.each([7, 100, 299, 300, 1_000])(
    "pages through 300 keys, %i at a time, without gaps or duplicates",
    async (entriesMax) => {
      const bench = await benchWith(KEYS);
      for (const key of KEYS.slice(0, 100)) bench.write(writeOf(`${key}-dead`, undefined));
      await bench.settle();
      const all: (string | undefined)[] = [];
      let after: string | undefined;
      for (let pages = 0; pages < 310; pages++) {
        const page = await listPage(bench, {
          aliveAt,
          entriesMax,
          ...(after !== undefined && { after }),
        });
        expect(page.entries.length).toBeLessThanOrEqual(entriesMax);
        all.push(...keysOf(page));
        after = page.through && utf8Text(page.through);
        if (page.ended) break;
        expect(after).toBeDefined();
      }
      expect(all).toEqual(KEYS);
    },
  );

  test("returns empty pages with a resume position while skipping many expired records", async () => {
    const bench = await benchWith(["z"], "value", INLINE_VALUES);
    const partition = partitionOfRecordKey(addressOf("z"));
    const expired = Array.from({ length: 90_000 }, (_, i) => `x-${i}`).filter(
      (key) => partitionOfRecordKey(addressOf(key)) === partition,
    );
    for (const key of expired) bench.write(writeOf(key, "x".repeat(15_000), 1, "w", 5));
    await bench.settle();
    const request = { aliveAt: timestampOfMs(5), partitions: [partition] };
    const pages = [await listPage(bench, request)];
    for (let last = pages[0]; last?.through !== undefined; last = pages.at(-1)) {
      pages.push(await listPage(bench, { ...request, after: utf8Text(last.through) ?? "" }));
    }
    expect(pages.length).toBeGreaterThan(1);
    expect(pages.map(keysOf)).toEqual([...pages.slice(1).map(() => []), ["z"]]);
  });

  test("does not reread tombstones within a minute unless their partition was written to", async () => {
    const bench = await benchWithTombstones();
    const some = { aliveAt, entriesMax: 1 };
    const readBy = async (request: ListOptions): Promise<number> => {
      const before = bench.disk.read.values;
      await listPage(bench, request);
      return bench.disk.read.values - before;
    };
    await listPage(bench, some);
    expect(await readBy({ ...some, after: "a" })).toBeGreaterThan(0);
    // Only the partitions of the two live keys are read.
    expect(await readBy({ aliveAt })).toBeLessThan(50);
    bench.write(writeOf("dead-0777", "value", 2));
    await bench.settle();
    expect(keysOf(await listPage(bench, { aliveAt }))).toEqual(["a", "dead-0777", "z"]);
    bench.corruptRecord("dead-0007");
    await bench.time.advance(60_001);
    const responses = requestPage(bench, { aliveAt });
    await bench.settle();
    expect(responses).toEqual(refused("damaged-record"));
  });

  test("includes a key that was recreated while the previous listing read its tombstone", async () => {
    const bench = await benchWith([]);
    bench.write(writeOf("a", undefined));
    await bench.settle();
    const partitions = [partitionOfRecordKey(addressOf("a"))];
    let handedOver = 0;
    bench.disk.pause = async (work) => {
      if (work !== "handOver" || ++handedOver !== 1) return;
      bench.write(writeOf("a", "value", 2));
      await bench.time.advance(1);
    };
    await listPage(bench, { aliveAt, partitions });
    expect(keysOf(await listPage(bench, { aliveAt, partitions }))).toEqual(["a"]);
  });

  test("matches a model under random writes, deletes, expiries and listings", async () => {
    const rng = new SeededRng(1);
    const bench = await benchWith([]);
    const partition = partitionOfRecordKey(addressOf("k"));
    const keys = Array.from({ length: 3_000 }, (_, i) => `k-${String(i).padStart(4, "0")}`).filter(
      (key) => partitionOfRecordKey(addressOf(key)) === partition,
    );
    /** The expiry time of each key, or 0 if it was deleted. */
    const expiries = new Map<string, number>();
    for (let step = 1; step <= 3_000; step++) {
      const key = keys[rng.below(keys.length)] ?? "";
      if (rng.below(8) === 0) {
        const end = rng.below(3) === 0 ? rng.below(4) : 0;
        const isDeleted = end === 0;
        bench.write(
          writeOf(key, isDeleted ? undefined : "value", step, "w", isDeleted ? undefined : end),
        );
        expiries.set(key, end);
        await bench.settle();
        continue;
      }
      const now = rng.below(3);
      const prefix = rng.below(2) === 0 ? "" : "k-1";
      const after = key.startsWith(prefix) && rng.below(3) > 0 ? { after: key } : {};
      const page = await listPage(bench, {
        ...after,
        prefix,
        partitions: [partition],
        aliveAt: timestampOfMs(now),
      });
      const expected = keys.filter(
        (each) =>
          each.startsWith(prefix) && each > (after.after ?? "") && (expiries.get(each) ?? 0) > now,
      );
      expect([step, keysOf(page)]).toEqual([step, expected]);
    }
  });

  test("continues past a large value between small ones", async () => {
    // All keys are in one partition, so one scan reads them.
    const partition = partitionOfRecordKey(addressOf("k"));
    const keys = Array.from({ length: 50_000 }, (_, i) => `k-${String(i).padStart(5, "0")}`).filter(
      (key) => partitionOfRecordKey(addressOf(key)) === partition,
    );
    const bench = await benchWith(keys, "value", INLINE_VALUES);
    bench.write(writeOf(keys[150] ?? "", "x".repeat(2_000_000), 2));
    await bench.settle();
    const page = await listPage(bench, { aliveAt, partitions: [partition] });
    expect([keysOf(page), page.ended]).toEqual([keys, true]);
  });

  test("omits keys that have expired at the requested time", async () => {
    const bench = await benchWith(["a"]);
    bench.write(writeOf("b", "value", 1, "w", 5));
    await bench.settle();
    expect(keysOf(await listPage(bench, { aliveAt: timestampOfMs(4) }))).toEqual(["a", "b"]);
    expect(keysOf(await listPage(bench, { aliveAt: timestampOfMs(5) }))).toEqual(["a"]);
  });

  test.each(["key-150", "dead"])(
    "fails only if the range includes the corrupt record (%s)",
    async (corrupted) => {
      const bench = await benchWith(KEYS);
      bench.write(writeOf("dead", undefined));
      await bench.settle();
      bench.corruptRecord(corrupted);
      const responses = requestPage(bench, { aliveAt });
      await bench.settle();
      expect(responses).toEqual(refused("damaged-record"));
      expect(bench.store.quarantine.has(addressOf(corrupted))).toBe(true);
      expect(keysOf(await listPage(bench, { aliveAt, after: corrupted }))).toEqual(
        KEYS.filter((key) => key > corrupted),
      );
    },
  );

  test("fails if the range includes an unreadable block", async () => {
    const bench = await benchWith(["a", "b"]);
    bench.disk.breakBlock(addressOf("b"));
    const responses = requestPage(bench, { aliveAt });
    await bench.settle();
    expect(responses).toEqual(refused("damaged-record"));
  });

  test("reads only the page's own records once it has seen a large one", async () => {
    const bench = await benchWith(KEYS, "x".repeat(100_000), INLINE_VALUES);
    await listPage(bench, { aliveAt, entriesMax: 1 });
    const before = bench.disk.read.values;
    const page = await listPage(bench, { aliveAt, entriesMax: 10, after: "key-100" });
    expect(keysOf(page)).toEqual(KEYS.slice(101, 111));
    expect(bench.disk.read.values - before).toBe(10);
  });
});

describe("listing named keys", () => {
  test("returns the stored ones, including tombstones, and fails if one is corrupt", async () => {
    const bench = await benchWith(["a", "b", "c", "e"]);
    bench.write(writeOf("d", undefined));
    await bench.settle();
    bench.corruptRecord("e");
    const page = await listPage(bench, { keys: ["b", "d", "x"] });
    expect([keysOf(page), page.ended]).toEqual([["b", "d"], true]);
    const responses = requestPage(bench, { keys: ["b", "e"] });
    await bench.settle();
    expect(responses).toEqual(refused("damaged-record"));
    expect(keysOf(await listPage(bench, { keys: ["b"] }))).toEqual(["b"]);
  });
});
