import { readdirSync } from "node:fs";
import { Level } from "level";
import { expect, test } from "vitest";
import { SeededRng } from "../../../src/testing/seeded-rng.ts";
import { flipOneBitInEachTable } from "../../jepsen-like/nemesis/bit-rot.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

test("bit rot has a table to corrupt even if the write buffer has never filled", async () => {
  const path = temporaryFolder();
  const db = new Level(path);
  await db.put("k", "v");
  await db.close();
  await flipOneBitInEachTable(path, new SeededRng(1));
  expect(readdirSync(path).filter((name) => name.endsWith(".ldb"))).toHaveLength(1);
});
