import { createRequire } from "node:module";
import { setImmediate } from "node:timers/promises";
import { Level } from "level";
import { expect, onTestFinished, test } from "vitest";
import { openIterators, SnapshotGate } from "../../../../../src/node/io/level/snapshot-gate.ts";
import { seededBytes } from "../../../../support/leveldb.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";

/** A gate with named operations that run until the test ends them. */
function gateWith({ isFull }: { readonly isFull: boolean }) {
  const gate = new SnapshotGate(() => isFull);
  const running = new Map<string, (error?: Error) => void>();
  return {
    async start(kind: "read" | "write" | "switchMemtable", name: string): Promise<void> {
      const run = (): Promise<void> =>
        new Promise((resolve, reject) => {
          running.set(name, (error) => (error === undefined ? resolve() : reject(error)));
        });
      gate[kind](run).catch(() => {});
      await setImmediate();
    },
    async end(name: string, error?: Error): Promise<void> {
      running.get(name)?.(error);
      running.delete(name);
      await setImmediate();
    },
    running: () => [...running.keys()],
  };
}

test.each([
  ["write", true, undefined],
  ["write", true, new Error("failed")],
  ["switchMemtable", false, undefined],
] as const)(
  "a %s (memtable full: %s) waits for reads older than the last write, and not for newer ones (error: %s)",
  async (kind, isFull, error) => {
    const gate = gateWith({ isFull });
    await gate.start("write", "first");
    await gate.start("read", "stale");
    await gate.start(kind, "second");
    await gate.start("write", "third");
    await gate.end("first", error);
    await gate.start("read", "current");
    expect(gate.running()).toEqual(["stale", "current"]);
    await gate.end("stale", error);
    expect(gate.running()).toEqual(["current", "second"]);
  },
);

test("writes do not wait for stale reads while the memtable has room", async () => {
  const gate = gateWith({ isFull: false });
  await gate.start("read", "stale");
  await gate.start("write", "first");
  await gate.start("write", "second");
  expect(gate.running()).toEqual(["stale", "first"]);
  await gate.end("first");
  expect(gate.running()).toEqual(["stale", "second"]);
});

test("an open iterator keeps its view, but makes no compaction keep an overwritten value", async () => {
  const db = new Level<string, Buffer>(temporaryFolder(), { valueEncoding: "buffer" });
  onTestFinished(() => db.close());
  const old = seededBytes(1)(100_000);
  await db.put("key", old);
  await db.compactRange("a", "z");
  const iterator = openIterators(db, (snapshot) => db.values({ snapshot }));
  await db.put("key", Buffer.from("new"));
  await db.compactRange("a", "z");
  expect(await db.approximateSize("a", "z")).toBeLessThan(old.length);
  expect((await iterator.all()).map((value) => value.equals(old))).toEqual([true]);
});

test("the binding is the version against whose source the proof in snapshot-gate.ts was checked", () => {
  const binding: unknown = createRequire(import.meta.url)("classic-level/package.json");
  expect(binding).toMatchObject({ version: "3.0.0" });
});
