import { open, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import type { Level } from "level";
import { assert } from "../../../../core/assert.ts";
import { latin1 } from "../../../../core/encoding/bytes.ts";
import { DecodeError } from "../../../../core/encoding/codec.ts";
import { messageOf } from "../../../../core/errors.ts";
import { StorageError, type StorageWrite } from "../../../../ports/storage.ts";
import { filesIn, orDamage } from "../format/files.ts";
import { batchEntries, lastSequenceOf, readOpenLog } from "../format/log-file.ts";
import { readManifest } from "../format/manifest.ts";

/** How many keys one lookup compares. */
const COMPARED_KEYS = 1_024;

/** LevelDB has deleted logs that it may not have replayed, and its files no longer show that. */
export class LostLogError extends StorageError {
  constructor(cause: unknown) {
    super("corruption", `the write-ahead log was not replayed: ${messageOf(cause)}`, { cause });
  }
}

/**
 * Completes the replay of the write-ahead logs. If LevelDB cannot open or read a log, say for lack of a file
 * descriptor, it goes on without it and then deletes it (`RecoverLogFile` in `db/db_impl.cc`). So the logs are kept
 * open while LevelDB opens the database, and whatever it has skipped is written again.
 *
 * Invariant: no key gets a new value between {@link hold} and the end of {@link complete}. The logs then have the
 * newest version of each of their keys. Otherwise the replay would undo that write.
 */
export class LogReplay {
  readonly #database: string;
  /** The live logs, oldest first. */
  readonly #logs: FileHandle[] = [];
  /** The manifest's last sequence number before LevelDB opened. */
  #sequenceBefore = 0;
  #isHolding = false;

  constructor(database: string) {
    this.#database = database;
  }

  /** Call this while LevelDB is closed. */
  async hold(): Promise<void> {
    this.#isHolding = true;
    const logs = await filesIn(this.#database, "log");
    if (logs.size === 0) return;
    const manifest = await orDamage(readManifest(this.#database));
    if (manifest instanceof DecodeError)
      throw new StorageError("corruption", `the manifest: ${manifest.message}`);
    this.#sequenceBefore = manifest.lastSequence;
    for (const [number, name] of logs) {
      if (number >= manifest.logNumber) this.#logs.push(await open(join(this.#database, name)));
    }
  }

  /**
   * Call this once LevelDB is open, before any write.
   * @param write stores the skipped entries with an fsync, if there are any
   * @throws LostLogError
   */
  async complete(
    db: Level<Uint8Array, Uint8Array>,
    write: (skipped: readonly StorageWrite[]) => Promise<void>,
  ): Promise<void> {
    assert(this.#isHolding, "the logs are held until their replay is complete");
    try {
      if (await this.#isProvenBySequence()) return;
      const skipped = await this.#differencesFrom(db);
      if (skipped.length > 0) await write(skipped);
    } catch (error) {
      throw new LostLogError(error);
    }
  }

  async close(): Promise<void> {
    this.#isHolding = false;
    await Promise.allSettled(this.#logs.splice(0).map((log) => log.close()));
  }

  /**
   * The usual case, which needs no lookups: the open has advanced the sequence number to that of the only log's last
   * entry. With two logs that would say nothing of the first, and a compaction records the number too.
   */
  async #isProvenBySequence(): Promise<boolean> {
    const [log, second] = this.#logs;
    if (log === undefined || second !== undefined) return false;
    let last = 0;
    await readOpenLog(log, ({ payload }) => void (last = lastSequenceOf(payload)));
    const after = await readManifest(this.#database).catch(() => undefined);
    return this.#sequenceBefore < last && after?.lastSequence === last;
  }

  async #differencesFrom(db: Level<Uint8Array, Uint8Array>): Promise<readonly StorageWrite[]> {
    const newest = new Map<string, Uint8Array | undefined>();
    for (const log of this.#logs) {
      await readOpenLog(log, ({ payload }) => {
        for (const { key, value } of batchEntries(payload)) newest.set(key, value);
      });
    }
    const logged = [...newest].map(([key, value]) => ({ key: latin1(key), value }));
    const differences: StorageWrite[] = [];
    for (let at = 0; at < logged.length; at += COMPARED_KEYS) {
      const page = logged.slice(at, at + COMPARED_KEYS);
      const stored = await db.getMany(page.map(({ key }) => key));
      differences.push(...page.filter(({ value }, i) => !isSame(value, stored[i])));
    }
    return differences;
  }
}

function isSame(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
}
