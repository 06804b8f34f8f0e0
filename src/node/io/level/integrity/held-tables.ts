import { link, mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { assert } from "../../../../core/assert.ts";
import { DecodeError } from "../../../../core/encoding/codec.ts";
import { hasErrno } from "../../files/has-errno.ts";
import { filesIn, orDamage } from "../format/files.ts";
import type { Manifest } from "../format/manifest.ts";
import { TableFile } from "../format/table-file.ts";

/** A subdirectory of the database. */
export const HELD = "held";

/** Called after each read. The verification ends early, with no finding, if it resolves to false. */
export type Pace = (bytes: number) => Promise<boolean>;

/** @returns a description of the damage, if any */
export async function findTableDamage(
  folder: string,
  name: string,
  pace: Pace = () => Promise.resolve(true),
): Promise<string | undefined> {
  const verify = async (): Promise<void> => {
    const table = await TableFile.open(join(folder, name));
    try {
      await table.verify(pace);
    } finally {
      await table.close();
    }
  };
  const damage = await orDamage(verify());
  return damage instanceof DecodeError ? `${name}: ${damage.message}` : undefined;
}

/**
 * Hard links that keep tables after LevelDB has deleted them, until they have been verified.
 *
 * A compaction reads its input unverified, and writes what it got with new, valid checksums. If a key was lost or an
 * older version exposed, its input is the only evidence. Invariant: a link is removed only after the table was found
 * intact, or while LevelDB still has it. So the evidence survives a crash too.
 */
export class HeldTables {
  readonly #database: string;
  readonly #folder: string;
  /** The file names of the linked tables, by LevelDB's file number. */
  readonly #held = new Map<number, string>();
  #hasFoundDamage = false;

  private constructor(database: string) {
    this.#database = database;
    this.#folder = join(database, HELD);
  }

  /** Takes over the links of the previous run. */
  static async open(database: string): Promise<HeldTables> {
    const tables = new HeldTables(database);
    const found = await orDamage(filesIn(tables.#folder, "table"));
    // The folder is missing or unreadable. It does not exist until the first table is held.
    if (found instanceof DecodeError) return tables;
    for (const [number, name] of found) tables.#held.set(number, name);
    return tables;
  }

  get size(): number {
    return this.#held.size;
  }

  has(number: number): boolean {
    return this.#held.has(number);
  }

  /**
   * Links a table. LevelDB must have finished writing it, or it would later count as damaged.
   * @throws if the disk is full, or the file system has no hard links
   */
  async hold(number: number, name: string): Promise<void> {
    if (this.has(number)) return;
    try {
      if (this.#held.size === 0) await mkdir(this.#folder, { recursive: true });
      await link(join(this.#database, name), join(this.#folder, name));
      this.#held.set(number, name);
    } catch (error) {
      // ENOENT is expected: a compaction may have just deleted the table.
      if (!hasErrno(error, "ENOENT")) throw error;
    }
  }

  /**
   * Verifies the tables that LevelDB has deleted, and frees their space.
   * @param manifest Pass it before LevelDB opens the database. A table that it does not name then counts as deleted,
   * even if the file still exists, as a failed compaction's output does. LevelDB's recovery reuses such a file's number
   * and overwrites it in place, which would also change the content behind the link.
   * @returns a description of the damage, if any
   */
  async releaseDeleted(manifest?: Manifest): Promise<string | undefined> {
    if (this.#held.size === 0) return undefined;
    const present = manifest?.tables ?? (await filesIn(this.#database, "table"));
    for (const [number, name] of this.#held) {
      if (present.has(number)) continue;
      const damage = await findTableDamage(this.#folder, name);
      this.#hasFoundDamage ||= damage !== undefined;
      if (damage !== undefined) return `${damage}, and the table has since been compacted`;
      await rm(join(this.#folder, name), { force: true });
      this.#held.delete(number);
    }
    return undefined;
  }

  /** Call this while LevelDB is closed, and after `releaseDeleted` has found no damage. */
  async releaseAll(): Promise<void> {
    assert(!this.#hasFoundDamage, "the link to a damaged table is never removed");
    await rm(this.#folder, { recursive: true, force: true });
    this.#held.clear();
  }
}
