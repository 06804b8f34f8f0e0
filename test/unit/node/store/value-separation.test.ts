import { beforeEach, describe, expect, test, vi } from "vitest";
import { equalBytes, hex, latin1Text, utf8 } from "../../../../src/core/encoding/bytes.ts";
import type { RecordKey } from "../../../../src/core/record-key.ts";
import { decodeMetadataRecord } from "../../../../src/core/version/metadata-record.ts";
import { decodeRecord } from "../../../../src/core/version/record.ts";
import {
  SEPARATED_BYTES_MIN,
  ValueSeparatingStorage,
} from "../../../../src/node/store/value-separation.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { SeededRng } from "../../../../src/testing/seeded-rng.ts";
import { addressOf, textOf, writeOf } from "../support.ts";

const SYNC = { sync: true };
const ALL = { after: utf8("r"), before: utf8("s") };
const PAGE = { entriesMax: 1_000, bytesMax: 64 * 1024 * 1024 };
const LARGE = "x".repeat(SEPARATED_BYTES_MIN);

let disk = new MemoryDisk();
let isFinal = true;
let storage: ValueSeparatingStorage;

beforeEach(async () => {
  disk = new MemoryDisk();
  isFinal = true;
  storage = new ValueSeparatingStorage(await disk.open(), { isFinal: () => isFinal });
});

function store(key: string, value: string, at = 1): Promise<void> {
  const write = writeOf(key, value, at);
  return storage.batch([{ key: write.key, value: write.record.bytes }], SYNC);
}

async function found(key: string): Promise<string | undefined> {
  const [bytes] = await storage.getMany([addressOf(key)]);
  return bytes && text(addressOf(key), bytes);
}

function text(key: RecordKey, bytes: Uint8Array): string | undefined {
  const record = decodeRecord(key, bytes);
  return record.kind === "record" ? textOf(record) : record.kind;
}

function valueKeyOf(key: string): Uint8Array {
  return Buffer.concat([utf8("v"), addressOf(key)]);
}

/** What is stored under 'v', and whether just that belongs there. */
function valuesApart(): number {
  const entries = new Map(disk.entries().map(([key, value]) => [latin1Text(key), value]));
  const values = [...entries.keys()].filter((id) => id.startsWith("v")).toSorted();
  const outlines = [...entries].filter(([id, value]) => id.startsWith("r") && value[0] === 0xfe);
  expect(values).toEqual(outlines.map(([id]) => `v${id}`).toSorted());
  return values.length;
}

describe("a large record", () => {
  test("is stored apart from its outline, and read whole", async () => {
    await store("k", LARGE);
    expect(valuesApart()).toBe(1);
    expect(await found("k")).toBe(LARGE);
    const { entries } = await storage.scan(ALL, PAGE);
    expect(entries.map(({ value }) => text(addressOf("k"), value))).toEqual([LARGE]);
  });

  test("is compared and listed without being read", async () => {
    await store("k", LARGE);
    disk.breakBlock(valueKeyOf("k"));
    const [metadata] = await storage.getMetadata([addressOf("k")]);
    const { entries } = await storage.scanMetadata(ALL, PAGE);
    for (const bytes of [metadata, entries[0]?.value]) {
      const metadataRecord = bytes && decodeMetadataRecord(addressOf("k"), bytes);
      expect(metadataRecord).toMatchObject({
        kind: "metadata",
        digest: writeOf("k", LARGE).record.digest,
      });
    }
  });

  test("is stored as ever until the cluster is final, and apart when it is next written", async () => {
    isFinal = false;
    await store("k", LARGE);
    expect(valuesApart()).toBe(0);
    expect(disk.entries()).toHaveLength(1);
    isFinal = true;
    expect(await found("k")).toBe(LARGE);
    await store("k", `${LARGE}.`, 2);
    expect(valuesApart()).toBe(1);
  });

  test.each(["a small one", "nothing"])("that gives way to %s leaves no value", async (next) => {
    await store("k", LARGE);
    const { key, record } = writeOf("k", "small", 2);
    const value = next === "nothing" ? undefined : record.bytes;
    const replacedBytes = writeOf("k", LARGE).record.bytes.length;
    await storage.batch([{ key, value, replacedBytes }], SYNC);
    expect(valuesApart()).toBe(0);
    expect(await found("k")).toBe(next === "nothing" ? undefined : "small");
  });
});

test("a large record among small ones is read in one call with its outline, once there was one", async () => {
  await store("large", LARGE);
  await store("small", "small");
  await found("large");
  const before = disk.calls.getMany;
  for (let i = 0; i < 3; i++) {
    for (let small = 0; small < 10; small++) expect(await found("small")).toBe("small");
    expect(await found("large")).toBe(LARGE);
  }
  expect(disk.calls.getMany - before).toBe(33);
});

test("a small record that replaces a small one is one entry in the batch, and nothing else", async () => {
  const inner = await new MemoryDisk().open();
  const batch = vi.spyOn(inner, "batch");
  const { key, record } = writeOf("k", "small");
  const writes = [{ key, value: record.bytes, replacedBytes: 0 }];
  await new ValueSeparatingStorage(inner, { isFinal: () => true }).batch(writes, SYNC);
  expect(batch).toHaveBeenCalledWith(writes, SYNC);
});

describe("damage", () => {
  test("to the value is damage to the record, and to no other", async () => {
    await store("a", LARGE);
    await store("b", LARGE);
    const rotten = Uint8Array.from(disk.get(valueKeyOf("a")) ?? []);
    rotten[500] = 0;
    disk.rot(valueKeyOf("a"), rotten);
    expect([await found("a"), await found("b")]).toEqual(["damaged", LARGE]);
  });

  test("that another record's value stands there is never taken for the record", async () => {
    await store("k", LARGE);
    const older = disk.get(valueKeyOf("k")) ?? utf8("");
    await store("k", `${LARGE}.`, 2);
    disk.overwrite(valueKeyOf("k"), older);
    expect(await found("k")).toBe("damaged");
  });

  test("of a lost value shows in reads and scans", async () => {
    await store("k", LARGE);
    await storage.batch([{ key: valueKeyOf("k"), value: undefined }], SYNC);
    expect(await found("k")).toBe("damaged");
    const { entries } = await storage.scan(ALL, PAGE);
    expect(entries.map(({ value }) => text(addressOf("k"), value))).toEqual(["damaged"]);
  });

  test("of a block of values rejects no read of a small record", async () => {
    await store("large", LARGE);
    await store("small", "small");
    disk.breakBlock(valueKeyOf("small"));
    expect([await found("large"), await found("small")]).toEqual([LARGE, "small"]);
  });

  test("of a block rejects reads of its record, and a scan still gives the others", async () => {
    for (const key of ["a", "b", "c"]) await store(key, LARGE);
    disk.breakBlock(valueKeyOf("b"));
    await expect(storage.getMany([addressOf("b")])).rejects.toMatchObject({ kind: "corruption" });
    const { entries } = await storage.scan(ALL, PAGE);
    const values = entries.map(({ key, value }) => text(key as RecordKey, value));
    expect(values).toHaveLength(3);
    expect(new Set(values)).toEqual(new Set(["damaged", LARGE]));
  });
});

test("a page of a scan counts what its records weigh, not their outlines", async () => {
  for (let i = 0; i < 10; i++) await store(`k${i}`, LARGE);
  const seen = new Set<string>();
  let { after } = ALL;
  for (let ended = false; !ended;) {
    const page = await storage.scan({ ...ALL, after }, { ...PAGE, bytesMax: 2.5 * LARGE.length });
    expect(page.entries.length).toBeLessThanOrEqual(3);
    for (const { key } of page.entries) seen.add(hex(key));
    after = page.entries.at(-1)?.key ?? after;
    ({ ended } = page);
  }
  expect(seen.size).toBe(10);
});

describe("a batch between the reads of outline and value", () => {
  /** Runs `between` once, when the first read has what it found. */
  function once(between: () => Promise<void>): void {
    let isDone = false;
    disk.pause = async (work) => {
      if (work !== "handOver" || isDone) return;
      isDone = true;
      await between();
    };
  }

  test.each([
    ["a larger record", `${LARGE}.`],
    ["a small one", "small"],
  ])("brings %s: the read finds that one", async (_name, next) => {
    await store("k", LARGE);
    once(() => store("k", next, 2));
    expect(await found("k")).toBe(next);
  });

  const remove = (key = "") => storage.batch([{ key: addressOf(key), value: undefined }], SYNC);

  test("removes the record: the read finds none", async () => {
    await store("k", LARGE);
    once(() => remove("k"));
    expect(await found("k")).toBeUndefined();
  });

  test("removes the record: a scan goes on behind it", async () => {
    const keys = ["a", "b"].toSorted((a, b) => Buffer.compare(addressOf(a), addressOf(b)));
    for (const key of keys) await store(key, LARGE);
    once(() => remove(keys[0]));
    const page = await storage.scan(ALL, { ...PAGE, entriesMax: 1 });
    expect(page.entries.map(({ key }) => hex(key))).toEqual([hex(addressOf(keys[1] ?? ""))]);
  });
});

test("random batches, final and not, leave what a map would hold and no value without its outline", async () => {
  const rng = new SeededRng(8);
  const model = new Map<string, Uint8Array>();
  const sizes = [0, 40, SEPARATED_BYTES_MIN - 200, SEPARATED_BYTES_MIN, 3 * SEPARATED_BYTES_MIN];
  const pick = <T>(items: readonly T[]): T | undefined =>
    items[Math.floor(rng.fraction() * items.length)];
  for (let round = 1; round <= 150; round++) {
    isFinal = rng.fraction() < 0.7;
    const writes = Array.from({ length: 1 + Math.floor(rng.fraction() * 4) }, (_, i) => {
      const name = `k${Math.floor(rng.fraction() * 12)}`;
      const { key, record } = writeOf(name, "x".repeat(pick(sizes) ?? 0), round * 10 + i);
      const value = rng.fraction() < 0.2 ? undefined : record.bytes;
      const isKnown = rng.fraction() < 0.8;
      const replacedBytes = isKnown ? (model.get(hex(key))?.length ?? 0) : undefined;
      if (value === undefined) model.delete(hex(key));
      else model.set(hex(key), value);
      return { key, value, replacedBytes };
    });
    await storage.batch(writes, SYNC);
    const { entries } = await storage.scan(ALL, PAGE);
    expect(entries.length).toBe(model.size);
    for (const { key, value } of entries) {
      expect(equalBytes(value, model.get(hex(key)) ?? utf8(""))).toBe(true);
    }
    valuesApart();
  }
});
