import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SeededRng } from "../../simulation/adapters/seeded-rng.ts";

export interface Flip {
  readonly byte: number;
  readonly bit: number;
}

/** Flips one bit in each table of a database that no process has open. */
export async function flipOneBitInEachTable(database: string, rng: SeededRng): Promise<void> {
  if (tablesOf(database).length === 0) {
    // The write buffer has never filled. Opening the database writes its log to a table.
    // Imported here, so that `kv` does not load the native addon for every command.
    const { Level } = await import("level");
    const db = new Level(database, { createIfMissing: false });
    await db.open();
    await db.close();
  }
  flipInTables(database, ({ byteLength }) => ({ byte: rng.below(byteLength), bit: rng.below(8) }));
}

function tablesOf(database: string): readonly string[] {
  return readdirSync(database).filter((name) => name.endsWith(".ldb"));
}

export function flipInTables(database: string, choose: (table: Buffer) => Flip): readonly Flip[] {
  return tablesOf(database).map((name) => {
    const path = join(database, name);
    const table = readFileSync(path);
    const flip = choose(table);
    table[flip.byte] = (table[flip.byte] ?? 0) ^ (1 << flip.bit);
    writeFileSync(path, table);
    return flip;
  });
}
