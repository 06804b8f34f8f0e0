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

interface Asked extends Partial<Omit<ListRequest, "range" | "keys">> {
  readonly keys?: readonly string[];
  readonly prefix?: string;
  readonly after?: string;
  readonly withinMs?: number;
}

function ask(bench: ReplicaBench, asked: Asked = {}): ReplicaResponse<ListResponse>[] {
  const {
    prefix = "",
    after,
    withinMs = LONG_MS,
    partitions = PARTITIONS,
    entriesMax = 1_000,
    aliveAt,
    keys,
  } = asked;
  const answers: ReplicaResponse<ListResponse>[] = [];
  const range = {
    bucket: DEFAULT_BUCKET,
    prefix: prefix === "" ? EMPTY_BYTES : utf8(prefix),
    after: after === undefined ? undefined : parseKey(utf8(after)),
  };
  bench.replica.list(
    { range, partitions, entriesMax, withRecent: false, aliveAt, keys: keys?.map(keyOf) },
    bench.time.now() + withinMs,
    (answer) => answers.push(answer),
  );
  return answers;
}

async function listed(bench: ReplicaBench, asked: Asked = {}): Promise<ListResponse> {
  const answers = ask(bench, asked);
  await bench.settle();
  const [answer] = answers;
  if (answer?.kind !== "ok") throw new Error(`no page: ${JSON.stringify(answer)}`);
  return answer.value;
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

/** Values stand with their records, as release 0.1.0 stores them. */
const TOGETHER = { apartBytesMin: Infinity };

const KEYS = Array.from({ length: 300 }, (_, i) => `key-${String(i).padStart(3, "0")}`);

describe("a page of the keys that a replica stores", () => {
  test.each([7, 100, 299, 300, 1_000])(
    "holds the first %i of 300 keys over all partitions in order, and pages follow each other without gap or repetition",
    async (entriesMax) => {
      const bench = await benchWith(KEYS);
      const all: (string | undefined)[] = [];
      let after: string | undefined;
      for (let pages = 0; pages < 310; pages++) {
        const page = await listed(bench, { entriesMax, ...(after !== undefined && { after }) });
        expect(page.entries.length).toBeLessThanOrEqual(entriesMax);
        all.push(...keysOf(page));
        after = all.at(-1);
        if (page.ended) break;
        expect(page.entries.length).toBeGreaterThan(0);
      }
      expect(all).toEqual(KEYS);
    },
  );

  test("holds the keys of the partitions that were asked for, and of no others", async () => {
    const bench = await benchWith(KEYS);
    const isOdd = (key: string): boolean => partitionOfRecordKey(addressOf(key)) % 2 === 1;
    const page = await listed(bench, { partitions: PARTITIONS.filter((p) => p % 2 === 1) });
    expect(keysOf(page)).toEqual(KEYS.filter(isOdd));
  });

  test("holds the keys of its prefix, which may be a key itself", async () => {
    const bench = await benchWith(["a", "b", "b/1", "b/2", "b0", "c"]);
    expect(keysOf(await listed(bench, { prefix: "b" }))).toEqual(["b", "b/1", "b/2", "b0"]);
    expect(keysOf(await listed(bench, { prefix: "b/" }))).toEqual(["b/1", "b/2"]);
    expect(keysOf(await listed(bench, { prefix: "b", after: "b/1" }))).toEqual(["b/2", "b0"]);
    expect(await listed(bench, { prefix: "x" })).toMatchObject({ entries: [], ended: true });
  });

  test("holds tombstones too, for other replicas may hold an older value, but no values", async () => {
    const bench = await benchWith(["a"], "x".repeat(100_000));
    bench.write(writeOf("b", undefined));
    await bench.settle();
    const { entries } = await listed(bench);
    expect(entries.map(({ value }) => value.versions[0]?.content?.value.byteLength)).toEqual([
      0,
      undefined,
    ]);
  });

  test("stays within its bytes, with 1,000 of the longest keys", async () => {
    const long = Array.from({ length: 1_000 }, (_, i) => `${i}`.padStart(1_024, "0"));
    const bench = await benchWith(long);
    const page = await listed(bench);
    expect(page.ended).toBe(false);
    const bytes = page.entries.reduce(
      (sum, { key, value }) => sum + key.length + value.bytes.length,
      0,
    );
    expect(bytes).toBeLessThanOrEqual(256 * 1024);
    expect(keysOf(page)).toEqual(long.slice(0, page.entries.length));
  });
});

describe("what a page reads", () => {
  const heavy = "x".repeat(100_000);

  test("is the records of its own keys, and no other ones", async () => {
    const bench = await benchWith(KEYS);
    const before = bench.disk.read.values;
    await listed(bench, { entriesMax: 10 });
    expect(bench.disk.read.values - before).toBe(10);
  });

  test("is few heavy records at a time, also after light ones", async () => {
    const bench = await benchWith(KEYS.slice(0, 100));
    for (const key of KEYS.slice(100)) bench.write(writeOf(key, heavy));
    await bench.settle();
    bench.disk.read.mostBytes = 0;
    expect(keysOf(await listed(bench))).toEqual(KEYS);
    expect(bench.disk.read.mostBytes).toBeLessThan(33 * heavy.length);
    bench.disk.read.mostBytes = 0;
    await bench.time.advance(60_001);
    await listed(bench, { after: "key-110" });
    expect(bench.disk.read.mostBytes).toBeLessThanOrEqual(4 * 1024 * 1024);
  });

  test("is none of the values that stand apart", async () => {
    const bench = await benchWith(KEYS, heavy);
    bench.disk.read.mostBytes = 0;
    expect(keysOf(await listed(bench))).toEqual(KEYS);
    expect(bench.disk.read.mostBytes).toBeLessThan(33 * 300);
  });

  test("is no heavy record that the page before has read, unless it was written since", async () => {
    const bench = await benchWith(KEYS, heavy, { apartBytesMin: Infinity });
    const versionsOf = ({ entries }: ListResponse): (number | undefined)[] =>
      entries.map(({ value }) => value.versions[0]?.stamp);
    const first = await listed(bench);
    const before = bench.disk.read.values;
    expect(versionsOf(await listed(bench))).toEqual(versionsOf(first));
    expect(bench.disk.read.values).toBe(before);
    bench.write(writeOf("key-007", "newer", 2));
    bench.write(writeOf("key-008", undefined, 2));
    await bench.settle();
    const { entries } = await listed(bench);
    expect(entries[7]?.value.versions[0]?.stamp).not.toBe(
      first.entries[7]?.value.versions[0]?.stamp,
    );
    expect(entries[8]?.value.versions[0]?.content).toBeUndefined();
  });

  test("is everything again after a minute, so that damage is found", async () => {
    const bench = await benchWith(KEYS, heavy, { apartBytesMin: Infinity });
    await listed(bench);
    bench.rot("key-007");
    expect(keysOf(await listed(bench))).toEqual(KEYS);
    await bench.time.advance(60_001);
    const answers = ask(bench);
    await bench.settle();
    expect(answers).toEqual(refused("damaged-record"));
  });

  test.each([
    ["200 ms", 60_000, 4 + 5 * 32],
    ["half of the time that is left", 150, 4 + 2 * 32],
  ])("is what can be read within %s, and the next page goes on", async (_name, withinMs, count) => {
    const bench = await benchWith(KEYS);
    const { time } = bench;
    let calls = 0;
    bench.disk.pause = async (work) => {
      // Keys are found at once, and each reading of records takes 35 ms.
      if (work === "getMany" && ++calls > 256) {
        await new Promise<void>((resolve) => void time.clock().after(35, resolve));
      }
    };
    const answers = ask(bench, { withinMs });
    await time.advance(2_000);
    expect(answers).toMatchObject([{ kind: "ok", value: { ended: false } }]);
    expect(bench.disk.read.values).toBe(count);
    bench.disk.pause = () => Promise.resolve();
    expect(keysOf(await listed(bench, { after: KEYS[count - 1] ?? "" }))).toEqual(
      KEYS.slice(count),
    );
  });

  test("may have been forgotten since its key was found", async () => {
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
    expect(keysOf(await listed(bench, { entriesMax: 2 }))).toEqual(["c"]);
  });
});

describe("a page that would hide something is refused", () => {
  test("one with a damaged record, and only that: pages before and behind it are whole", async () => {
    const bench = await benchWith(KEYS);
    bench.rot("key-150");
    const answers = ask(bench, { entriesMax: 1_000 });
    await bench.settle();
    expect(answers).toEqual(refused("damaged-record"));
    expect(bench.store.quarantine.has(addressOf("key-150"))).toBe(true);
    expect(keysOf(await listed(bench, { entriesMax: 100 }))).toEqual(KEYS.slice(0, 100));
    expect(keysOf(await listed(bench, { after: "key-150" }))).toEqual(KEYS.slice(151));
  });

  test("one in which a key is quarantined that is not stored any more", async () => {
    const bench = await benchWith(["a", "c"]);
    bench.store.quarantine.add(addressOf("b"), "checksum");
    const answers = [...ask(bench), ...ask(bench, { prefix: "b" })];
    await bench.settle();
    const more = [ask(bench), ask(bench, { prefix: "b" })];
    await bench.settle();
    expect(answers).toEqual([]);
    expect(more).toEqual([refused("damaged-record"), refused("damaged-record")]);
    expect(keysOf(await listed(bench, { after: "b" }))).toEqual(["c"]);
    expect(keysOf(await listed(bench, { prefix: "a" }))).toEqual(["a"]);
    expect(keysOf(await listed(bench, { entriesMax: 1 }))).toEqual(["a"]);
  });

  test("one whose missing record was repaired while the page was read", async () => {
    const bench = await benchWith(["a", "c"]);
    bench.store.quarantine.add(addressOf("b"), "checksum");
    const release = bench.hold("handOver");
    const answers = [ask(bench), ask(bench, { aliveAt: timestampOfMs(0) })];
    await bench.settle();
    bench.store.quarantine.lift(addressOf("b"));
    release();
    await bench.settle();
    expect(answers).toEqual([refused("damaged-record"), refused("damaged-record")]);
    expect(keysOf(await listed(bench))).toEqual(["a", "c"]);
  });

  test("one over a block that cannot be read", async () => {
    const bench = await benchWith(["a", "b"]);
    bench.disk.breakBlock(addressOf("b"));
    const answers = ask(bench);
    await bench.settle();
    expect(answers).toEqual(refused("damaged-record"));
  });

  test("one over a partition that resynchronises, be it found out while the page is read", async () => {
    const bench = await benchWith(KEYS);
    const partition = partitionOfRecordKey(addressOf("key-007"));
    const release = bench.hold("getMany");
    const answers = ask(bench);
    await bench.settle();
    expect(answers).toEqual([]);
    bench.missing.add(partition);
    release();
    await bench.settle();
    expect(answers).toEqual(refused("resynchronising"));
    expect(ask(bench)).toEqual(refused("resynchronising"));
    const others = PARTITIONS.filter((other) => other !== partition);
    expect((await listed(bench, { partitions: others })).entries.length).toBeGreaterThan(200);
  });

  test("one that comes too late, and one of a storage that fails", async () => {
    const bench = await benchWith(["a"]);
    const late = ask(bench, { withinMs: -1 });
    await bench.settle();
    expect(late).toEqual(refused("expired"));
    bench.disk.fail("getMany");
    const failed = ask(bench);
    await bench.settle();
    expect(failed).toEqual([{ kind: "unknown", reason: "storage-error" }]);
  });

  test("one that is asked for while 4 are read and 256 wait; those come all", async () => {
    const bench = await benchWith(["a"]);
    const release = bench.hold("getMany");
    const asked = Array.from({ length: 260 }, () => ask(bench));
    expect(ask(bench)).toEqual(refused("overloaded"));
    expect(bench.telemetry.count("refused", "listsWaitingMax")).toBe(1);
    release();
    await bench.settle();
    expect(asked.every(([answer]) => answer?.kind === "ok")).toBe(true);
  });
});

describe("a page of the live keys that a replica stores", () => {
  const aliveAt = timestampOfMs(0);
  const DEAD = Array.from({ length: 2_000 }, (_, i) => `dead-${String(i).padStart(4, "0")}`);

  async function benchWithDead(): Promise<ReplicaBench> {
    const bench = await benchWith(["a", "z"]);
    for (const key of DEAD) bench.write(writeOf(key, undefined));
    await bench.settle();
    return bench;
  }

  test("passes 2,000 deleted keys on the way to the next one", async () => {
    const bench = await benchWithDead();
    const page = await listed(bench, { aliveAt });
    expect([keysOf(page), page.ended]).toEqual([["a", "z"], true]);
    expect(await listed(bench, { aliveAt, after: "a", prefix: "d" })).toMatchObject({
      entries: [],
      ended: true,
    });
  });

  test.each([7, 100, 299, 300, 1_000])(
    "holds %i of 300, and pages follow each other without gap or repetition",
    async (entriesMax) => {
      const bench = await benchWith(KEYS);
      for (const key of KEYS.slice(0, 100)) bench.write(writeOf(`${key}-dead`, undefined));
      await bench.settle();
      const all: (string | undefined)[] = [];
      let after: string | undefined;
      for (let pages = 0; pages < 310; pages++) {
        const page = await listed(bench, {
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

  test("with too much that is dead for one page tells how far it reaches, and the next ones go on", async () => {
    const bench = await benchWith(["z"], "value", TOGETHER);
    const partition = partitionOfRecordKey(addressOf("z"));
    const expired = Array.from({ length: 90_000 }, (_, i) => `x-${i}`).filter(
      (key) => partitionOfRecordKey(addressOf(key)) === partition,
    );
    for (const key of expired) bench.write(writeOf(key, "x".repeat(15_000), 1, "w", 5));
    await bench.settle();
    const asked = { aliveAt: timestampOfMs(5), partitions: [partition] };
    const pages = [await listed(bench, asked)];
    for (let last = pages[0]; last?.through !== undefined; last = pages.at(-1)) {
      pages.push(await listed(bench, { ...asked, after: utf8Text(last.through) ?? "" }));
    }
    expect(pages.length).toBeGreaterThan(1);
    expect(pages.map(keysOf)).toEqual([...pages.slice(1).map(() => []), ["z"]]);
  });

  test("reads no dead records twice in a minute, page by page, unless their partition was written to", async () => {
    const bench = await benchWithDead();
    const some = { aliveAt, entriesMax: 1 };
    const readBy = async (asked: Asked): Promise<number> => {
      const before = bench.disk.read.values;
      await listed(bench, asked);
      return bench.disk.read.values - before;
    };
    await listed(bench, some);
    expect(await readBy({ ...some, after: "a" })).toBeGreaterThan(0);
    // Only the partitions of the two live keys are read.
    expect(await readBy({ aliveAt })).toBeLessThan(50);
    bench.write(writeOf("dead-0777", "value", 2));
    await bench.settle();
    expect(keysOf(await listed(bench, { aliveAt }))).toEqual(["a", "dead-0777", "z"]);
    bench.rot("dead-0007");
    await bench.time.advance(60_001);
    const answers = ask(bench, { aliveAt });
    await bench.settle();
    expect(answers).toEqual(refused("damaged-record"));
  });

  test("has a key that was put again while it was read as deleted", async () => {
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
    await listed(bench, { aliveAt, partitions });
    expect(keysOf(await listed(bench, { aliveAt, partitions }))).toEqual(["a"]);
  });

  test("is what is alive at that moment, whatever was listed before", async () => {
    const rng = new SeededRng(1);
    const bench = await benchWith([]);
    const partition = partitionOfRecordKey(addressOf("k"));
    const keys = Array.from({ length: 3_000 }, (_, i) => `k-${String(i).padStart(4, "0")}`).filter(
      (key) => partitionOfRecordKey(addressOf(key)) === partition,
    );
    /** Up to when each key is alive; 0: it was deleted. */
    const ends = new Map<string, number>();
    for (let step = 1; step <= 3_000; step++) {
      const key = keys[rng.below(keys.length)] ?? "";
      if (rng.below(8) === 0) {
        const end = rng.below(3) === 0 ? rng.below(4) : 0;
        const isDeleted = end === 0;
        bench.write(
          writeOf(key, isDeleted ? undefined : "value", step, "w", isDeleted ? undefined : end),
        );
        ends.set(key, end);
        await bench.settle();
        continue;
      }
      const now = rng.below(3);
      const prefix = rng.below(2) === 0 ? "" : "k-1";
      const after = key.startsWith(prefix) && rng.below(3) > 0 ? { after: key } : {};
      const page = await listed(bench, {
        ...after,
        prefix,
        partitions: [partition],
        aliveAt: timestampOfMs(now),
      });
      const due = keys.filter(
        (each) =>
          each.startsWith(prefix) && each > (after.after ?? "") && (ends.get(each) ?? 0) > now,
      );
      expect([step, keysOf(page)]).toEqual([step, due]);
    }
  });

  test("goes on behind a large value between small ones", async () => {
    // All of one partition, which is read in one go.
    const partition = partitionOfRecordKey(addressOf("k"));
    const keys = Array.from({ length: 50_000 }, (_, i) => `k-${String(i).padStart(5, "0")}`).filter(
      (key) => partitionOfRecordKey(addressOf(key)) === partition,
    );
    const bench = await benchWith(keys, "value", TOGETHER);
    bench.write(writeOf(keys[150] ?? "", "x".repeat(2_000_000), 2));
    await bench.settle();
    const page = await listed(bench, { aliveAt, partitions: [partition] });
    expect([keysOf(page), page.ended]).toEqual([keys, true]);
  });

  test("leaves out what has expired at the reading that it was asked for", async () => {
    const bench = await benchWith(["a"]);
    bench.write(writeOf("b", "value", 1, "w", 5));
    await bench.settle();
    expect(keysOf(await listed(bench, { aliveAt: timestampOfMs(4) }))).toEqual(["a", "b"]);
    expect(keysOf(await listed(bench, { aliveAt: timestampOfMs(5) }))).toEqual(["a"]);
  });

  test.each(["key-150", "dead"])("is refused if %s is damaged, and only then", async (rotten) => {
    const bench = await benchWith(KEYS);
    bench.write(writeOf("dead", undefined));
    await bench.settle();
    bench.rot(rotten);
    const answers = ask(bench, { aliveAt });
    await bench.settle();
    expect(answers).toEqual(refused("damaged-record"));
    expect(bench.store.quarantine.has(addressOf(rotten))).toBe(true);
    expect(keysOf(await listed(bench, { aliveAt, after: rotten }))).toEqual(
      KEYS.filter((key) => key > rotten),
    );
  });

  test("is refused over a block that cannot be read", async () => {
    const bench = await benchWith(["a", "b"]);
    bench.disk.breakBlock(addressOf("b"));
    const answers = ask(bench, { aliveAt });
    await bench.settle();
    expect(answers).toEqual(refused("damaged-record"));
  });

  test("of heavy records reads those of its own keys, once it has met one", async () => {
    const bench = await benchWith(KEYS, "x".repeat(100_000), TOGETHER);
    await listed(bench, { aliveAt, entriesMax: 1 });
    const before = bench.disk.read.values;
    const page = await listed(bench, { aliveAt, entriesMax: 10, after: "key-100" });
    expect(keysOf(page)).toEqual(KEYS.slice(101, 111));
    expect(bench.disk.read.values - before).toBe(10);
  });
});

describe("a page of single keys", () => {
  test("holds those that are stored, dead or alive, and is refused if one of them is damaged", async () => {
    const bench = await benchWith(["a", "b", "c", "e"]);
    bench.write(writeOf("d", undefined));
    await bench.settle();
    bench.rot("e");
    const page = await listed(bench, { keys: ["b", "d", "x"] });
    expect([keysOf(page), page.ended]).toEqual([["b", "d"], true]);
    const answers = ask(bench, { keys: ["b", "e"] });
    await bench.settle();
    expect(answers).toEqual(refused("damaged-record"));
    expect(keysOf(await listed(bench, { keys: ["b"] }))).toEqual(["b"]);
  });
});
