import { flipInTables, type Flip } from "../../src/test-bench/nemesis/bit-rot.ts";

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
