import { latin1, latin1Text } from "../../../core/encoding/bytes.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { parseRecordKey, recordKeyPrefix, type RecordKey } from "../../../core/record-key.ts";
import { VALUE_RANGE } from "../../../core/value-key.ts";
import { isMetadataEntry } from "../../../core/version/metadata-record.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { MetadataStorage } from "../../../ports/storage.ts";
import { Pacer } from "../../background/pacer.ts";
import { ResumableScan } from "../resumable-scan.ts";
import { Worker } from "../../background/worker.ts";
import type { CommitQueue } from "../../replica/store/commit-queue.ts";
import { nextMetadataPage, type KeyCursor } from "../../replica/metadata-pages.ts";
import type { StoredRecords } from "../../replica/store/stored-records.ts";

/** The delay before the first check. It is short enough for nodes that are restarted daily. */
const FIRST_AFTER_MS = 3_600_000;
/** The interval between checks. Disks corrupt data slowly. */
const CHECK_EVERY_MS = 7 * 86_400_000;
/** Low enough to leave the disk to clients: 2.4 TB a week. */
const BYTES_PER_SECOND = 4 * 1024 * 1024;
const VALUE_KEYS_PER_PAGE = 100;
const METADATA_PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };

interface ValueCheckModules extends BaseModules {
  readonly commits: Pick<CommitQueue, "maintain" | "put">;
  readonly storage: Pick<MetadataStorage, "getMany" | "scanKeys" | "scanMetadata">;
  readonly stored: Pick<StoredRecords, "getMany" | "getMetadata">;
}

/** `after` is a record key. */
interface Cursor extends KeyCursor {
  /** The scan of the values met corruption, so the rest of this pass finds them through their metadata. */
  usesMetadata?: true;
}

type Page = KeyCursor & { readonly keys: readonly RecordKey[] };

/**
 * Periodically reads the large values, which are stored separately from their record metadata. The scrub reads only the
 * metadata. So a corrupt value would otherwise be found only when it is needed, perhaps as the last copy. Reading a
 * corrupt value quarantines it, and it is then repaired from the other replicas. A value without metadata is an orphan
 * and is removed.
 */
export class ValueCheck extends Worker {
  readonly #modules: ValueCheckModules;
  readonly #pacer = new Pacer(this, { isUrgent: () => false, perSecond: () => BYTES_PER_SECOND });
  readonly #scan: ResumableScan<Cursor>;

  constructor(modules: ValueCheckModules) {
    super(modules, {
      name: "value-check",
      run: () => this.#run(),
      firstMs: FIRST_AFTER_MS,
      everyMs: CHECK_EVERY_MS,
      onError: (err) =>
        modules.telemetry.log.warn({ err }, "the integrity check of large values failed"),
    });
    this.#modules = modules;
    this.#scan = new ResumableScan("values", this, modules);
  }

  async #run(): Promise<void> {
    await this.#scan.run({}, async (cursor) => {
      // List the values' keys directly. From the first corrupt page on, use the metadata instead.
      const { keys, after } =
        (cursor.usesMetadata ? undefined : await this.#nextValues(cursor)) ??
        (await this.#nextMetadata(cursor));
      await this.#checkAll(keys);
      if (!this.isStopped) cursor.after = after;
      // Whether more is left. A stopped pass says so too, so that its cursor is saved.
      return this.isStopped || after !== undefined;
    });
  }

  /** @returns undefined if the page is corrupt */
  async #nextValues(cursor: Cursor): Promise<Page | undefined> {
    const after = Uint8Array.of(...VALUE_RANGE.after, ...latin1(cursor.after ?? ""));
    const page = await this.#modules.storage.scanKeys(
      { ...VALUE_RANGE, after },
      VALUE_KEYS_PER_PAGE,
    );
    // A value's storage key is the one-byte prefix `VALUE_RANGE.after`, followed by the record key.
    const keys = page.keys.flatMap((key) => parseRecordKey(key.subarray(1)) ?? []);
    // A key that does not parse is corruption too.
    if (page.damaged || keys.length < page.keys.length) return undefined;
    const last = page.ended ? undefined : keys.at(-1);
    return { keys, after: last && latin1Text(last) };
  }

  /**
   * The fallback that finds the values through their record metadata, for the rest of the pass. The list of values
   * cannot be trusted then: an unreadable block hides the keys in and after it, and a corrupt one may have wrong keys.
   */
  async #nextMetadata(cursor: Cursor): Promise<Page> {
    cursor.usesMetadata = true;
    const range = { after: recordKeyPrefix(0), before: recordKeyPrefix(PARTITION_COUNT) };
    const { entries, after } = await nextMetadataPage(
      this.#modules.storage,
      range,
      METADATA_PAGE,
      cursor,
    );
    await this.#pacer.pace(entries.reduce((sum, { value }) => sum + value.length, 0));
    // A metadata entry stands for a record whose value is stored separately.
    const separated = entries.filter(({ value }) => isMetadataEntry(value));
    return { keys: separated.flatMap(({ key }) => parseRecordKey(key) ?? []), after };
  }

  async #checkAll(keys: readonly RecordKey[]): Promise<void> {
    const { commits, stored } = this.#modules;
    const metadata = await stored.getMetadata(keys);
    for (const [i, key] of keys.entries()) {
      if (this.isStopped) return;
      const found = metadata[i];
      // `full`: the key has no record, or one with an inline value. So the separate value is an orphan, which a rewrite
      // removes.
      if (found?.kind === "full") await commits.maintain({ kind: "rewrite", key });
      if (found?.kind !== "metadata") continue;
      // The read verifies the checksum.
      await stored.getMany([key]);
      await this.#pacer.pace(found.metadata.recordBytes);
    }
  }
}
