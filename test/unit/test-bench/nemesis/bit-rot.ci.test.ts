import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Level } from "level";
import { expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { flipOneBitInEachTable } from "../../../../src/test-bench/nemesis/bit-rot.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

function readTables(path: string): readonly Buffer[] {
  return readdirSync(path)
    .filter((name) => name.endsWith(".ldb"))
    .map((name) => readFileSync(join(path, name)));
}

function countDifferingBits(a: Buffer, b: Buffer | undefined): number {
  const masks = Array.from(a, (byte, i) => (byte ^ (b?.[i] ?? 0)).toString(2));
  return masks.join("").replaceAll("0", "").length;
}

test("the bit rot fault flips exactly one bit in each SSTable", async () => {
  const path = temporaryFolder();
  // Each reopening writes the previous log to a table, so this leaves two tables.
  for (const key of ["a", "b", "c"]) {
    const db = new Level(path);
    await db.put(key, "v");
    await db.close();
  }
  const before = readTables(path);
  await flipOneBitInEachTable(path, new SeededRng(1));
  expect(readTables(path).map((table, i) => countDifferingBits(table, before[i]))).toEqual([1, 1]);
});

test("the bit rot fault flushes the memtable, so that even a tiny database has an SSTable to corrupt", async () => {
  const path = temporaryFolder();
  const db = new Level(path);
  await db.put("k", "v");
  await db.close();
  await flipOneBitInEachTable(path, new SeededRng(1));
  expect(readTables(path)).toHaveLength(1);
});
