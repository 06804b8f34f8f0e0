import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Level } from "level";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";

interface Flip {
  readonly byte: number;
  readonly bit: number;
}

/** Flips one bit in each table of a database that no process has open. */
export async function flipOneBitInEachTable(database: string, rng: SeededRng): Promise<void> {
  if (tablesOf(database).length === 0) {
    // The write buffer has never filled. Opening the database writes its log to a table.
    const db = new Level(database, { createIfMissing: false });
    await db.open();
    await db.close();
  }
  flipInTables(database, ({ byteLength }) => ({ byte: rng.below(byteLength), bit: rng.below(8) }));
}

/**
 * Flips one bit of a key in the middle of each table, so that it precedes smaller keys of its partition. LevelDB
 * does not notice on reads, but aborts the process when it compacts the table.
 * @param name the key prefix; a table stores some keys in full, preceded by the bucket.
 */
export function putKeysOutOfOrder(database: string, name: string): readonly Flip[] {
  const before = Buffer.from(`\0${name}`);
  return flipInTables(database, (table) => {
    const at = table.indexOf(before, table.byteLength / 2);
    if (at === -1) throw new Error(`a table of ${table.byteLength} bytes spells out no key`);
    return { byte: at + 1, bit: 7 };
  });
}

function tablesOf(database: string): readonly string[] {
  return readdirSync(database).filter((name) => name.endsWith(".ldb"));
}

function flipInTables(database: string, choose: (table: Buffer) => Flip): readonly Flip[] {
  return tablesOf(database).map((name) => {
    const path = join(database, name);
    const table = readFileSync(path);
    const flip = choose(table);
    table[flip.byte] = (table[flip.byte] ?? 0) ^ (1 << flip.bit);
    writeFileSync(path, table);
    return flip;
  });
}
