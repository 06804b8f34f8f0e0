import { PARTITION_COUNT } from "../../core/partition.ts";
import { parseRecordKey, recordKeyPrefix, type RecordKey } from "../../core/record-key.ts";
import { VALUE_RANGE } from "../../core/value-key.ts";
import { isMetadataEntry } from "../../core/version/metadata-record.ts";
import type { Clock } from "../../ports/clock.ts";
import type { KeyPage, MetadataStorage } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pauses } from "../pauses.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import { metadataPages } from "../replica/metadata-pages.ts";
import type { StoredRecords } from "../store/stored-records.ts";

/** The delay before the first check. It is short enough for nodes that are restarted daily. */
const FIRST_AFTER_MS = 3_600_000;
/** The interval between checks. Disks corrupt data slowly. */
const CHECK_EVERY_MS = 7 * 86_400_000;
/** Low enough to leave the disk to clients: 2.4 TB a week. */
const BYTES_PER_SECOND = 4 * 1024 * 1024;
const PAGE_KEYS = 100;
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };

interface ValueCheckModules {
  readonly clock: Clock;
  readonly commits: Pick<CommitQueue, "maintain">;
  readonly storage: Pick<MetadataStorage, "scanKeys" | "scanMetadata">;
  readonly stored: Pick<StoredRecords, "getMany" | "getMetadata">;
  readonly telemetry: Telemetry;
}

/**
 * Periodically scrubs the values that are stored separately from their record metadata. Anti-entropy reads only the
 * metadata, so a corrupt value would otherwise be found only when it is needed, perhaps as the last copy. Reading a
 * corrupt value quarantines it, and it is then repaired from the other replicas. A value without metadata is an orphan
 * and is removed.
 */
export class ValueCheck {
  readonly #modules: ValueCheckModules;
  readonly #pauses: Pauses;
  #running: Promise<void> = Promise.resolve();

  constructor(modules: ValueCheckModules) {
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
  }

  start(): void {
    this.#running = this.#run();
  }

  async close(): Promise<void> {
    this.#pauses.end();
    await this.#running;
  }

  async #run(): Promise<void> {
    await this.#pauses.pause(FIRST_AFTER_MS);
    while (!this.#pauses.ended) {
      try {
        await this.#check();
      } catch (error) {
        this.#modules.telemetry.log.warn(
          { err: error },
          "the integrity check of large values failed",
        );
      }
      await this.#pauses.pause(CHECK_EVERY_MS);
    }
  }

  async #check(): Promise<void> {
    let after: Uint8Array = VALUE_RANGE.after;
    // Terminates because keys only increase, and an empty page is the last.
    while (!this.#pauses.ended) {
      const page: KeyPage = await this.#modules.storage.scanKeys(
        { ...VALUE_RANGE, after },
        PAGE_KEYS,
      );
      const keys = page.keys.flatMap((key) => parseRecordKey(key.subarray(1)) ?? []);
      if (page.damaged || keys.length < page.keys.length) return this.#checkMetadata(after);
      await this.#checkAll(keys);
      const last = page.keys.at(-1);
      if (page.ended || last === undefined) return;
      after = last;
    }
  }

  /**
   * The fallback that finds the values through their record metadata. An unreadable block hides the keys in and after
   * it, and a corrupt block may contain wrong keys.
   */
  async #checkMetadata(afterValue: Uint8Array): Promise<void> {
    const range = {
      after: afterValue.length > 1 ? afterValue.subarray(1) : recordKeyPrefix(0),
      before: recordKeyPrefix(PARTITION_COUNT),
    };
    for await (const entries of metadataPages(this.#modules.storage, range, PAGE)) {
      const decoded = entries.filter(({ value }) => isMetadataEntry(value));
      await this.#checkAll(decoded.flatMap(({ key }) => parseRecordKey(key) ?? []));
      const bytes = entries.reduce((sum, { value }) => sum + value.length, 0);
      await this.#pauses.pause((1_000 * bytes) / BYTES_PER_SECOND);
      if (this.#pauses.ended) return;
    }
  }

  async #checkAll(keys: readonly RecordKey[]): Promise<void> {
    const { commits, stored } = this.#modules;
    const metadata = await stored.getMetadata(keys);
    for (const [i, key] of keys.entries()) {
      if (this.#pauses.ended) return;
      const found = metadata[i];
      if (found?.kind === "full") await commits.maintain({ kind: "rewrite", key });
      if (found?.kind !== "metadata") continue;
      await stored.getMany([key]);
      await this.#pauses.pause((1_000 * found.metadata.recordBytes) / BYTES_PER_SECOND);
    }
  }
}
