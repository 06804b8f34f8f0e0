import { equalBytes, latin1, latin1Text } from "../../../core/encoding/bytes.ts";
import {
  isRowKey,
  livenessOf,
  NO_EXPIRY,
  recordKeyOfRow,
  ROW_RANGE,
  rowKeyOf,
  rowOf,
} from "../../../core/listing/index-row.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { parseRecordKey, recordKeyPrefix, type RecordKey } from "../../../core/record-key.ts";
import { decodeMetadataRecord } from "../../../core/version/metadata-record.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import { StorageError, type StorageWrite } from "../../../ports/storage.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { Pacer } from "../../background/pacer.ts";
import { Worker } from "../../background/worker.ts";
import { indexStateWrite, type IndexState } from "../../replica/store/indexes/listing-index.ts";
import type { Store } from "../../replica/store/store.ts";
import { KEYS_AT_A_TIME } from "../../replica/store/stored-records.ts";
import { CHECKPOINT_EVERY_MS, ResumableScan } from "../resumable-scan.ts";
import { baseKeysPerSecond, type AntiEntropyOptions } from "./anti-entropy-options.ts";

const EVERY_MS_MIN = 3_600_000;
const RETRY_MS = 30_000;
/** Commits wait while a page's rows are corrected, which takes a few milliseconds. */
const PAGE = { entriesMax: 500, bytesMax: 1024 * 1024 };
const RECORD_RANGE = { after: recordKeyPrefix(0), before: recordKeyPrefix(PARTITION_COUNT) };
const START = latin1Text(ROW_RANGE.after);

interface IndexScrubModules extends BaseModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly store: Pick<Store, "commits" | "listingIndex" | "space" | "storage">;
}

/** The write of a row, and the key of its record. */
type Correction = StorageWrite & { readonly address: RecordKey };

/** A page of a pass. */
interface Step {
  /** The keys whose row may be wrong. A commit during the comparison looks the same. */
  readonly suspects: readonly RecordKey[];
  /** Rows with a corrupt key, which belong to no record. */
  readonly strays: readonly Uint8Array[];
  readonly entries: number;
  /** Where the next step begins; undefined after the last. */
  readonly after: string | undefined;
}

/**
 * Builds and verifies the listing index. Both are the same pass: first over all rows, which finds those without a live
 * record, and then over all records, which finds those without a row. A build corrects what it finds, and is urgent. A
 * verification runs slowly while the index is complete, and starts a build if it finds anything.
 *
 * Invariant: a row that a build has passed is right, and stays right (see `ListingIndex`). A row is corrected between
 * two commits, from the record as it is then. Otherwise a build could read a tombstone, a commit store a new value with
 * its row, and the build delete that row. Buffered batches are flushed before progress is stored, or a power loss could
 * bring back a record that the build has not seen.
 */
export class IndexScrub extends Worker {
  readonly #modules: IndexScrubModules;
  readonly #pacers: { readonly build: Pacer; readonly verify: Pacer };
  readonly #verification: ResumableScan<{ after: string }>;
  /** Infinity if an operator has turned the scrub off. Builds run regardless. */
  readonly #verifyEveryMs: number;

  constructor(options: AntiEntropyOptions, modules: IndexScrubModules) {
    const everyMs =
      options.antiEntropyKeysPerSecond === 0
        ? Infinity
        : Math.max(EVERY_MS_MIN, options.antiEntropyEveryMs);
    super(modules, { name: "index-scrub", run: () => this.#run(), everyMs });
    this.#modules = modules;
    this.#verifyEveryMs = everyMs;
    const perSecond = (): number => baseKeysPerSecond(options);
    this.#pacers = {
      build: new Pacer(this, { isUrgent: () => true, clientLoad: modules.clientLoad }),
      verify: new Pacer(this, { isUrgent: () => false, perSecond }),
    };
    this.#verification = new ResumableScan("listing-index", this, modules.store);
  }

  override start(): void {
    const { listingIndex } = this.#modules.store;
    listingIndex.watch(() => this.wake());
    this.wake(listingIndex.isComplete ? this.#verifyEveryMs : 0);
  }

  /** @returns the delay before the next run */
  async #run(): Promise<number> {
    const { store, telemetry } = this.#modules;
    try {
      await (store.listingIndex.isComplete ? this.#verify() : this.#build());
    } catch (err) {
      if (!(err instanceof StorageError)) throw err;
      this.noteFailure(err);
      telemetry.log.warn({ err }, "could not build or verify the listing index; will retry");
    }
    return store.listingIndex.isComplete ? this.#verifyEveryMs : RETRY_MS;
  }

  async #build(): Promise<void> {
    const { clock, store, telemetry } = this.#modules;
    const { commits, listingIndex, space } = store;
    let state = listingIndex.state;
    // The disk may still say `complete`, and a restart would then trust a half-corrected index.
    if (state === undefined) await this.#save((state = { after: START }));
    if (!space.admits("repair")) return;
    telemetry.log.info({}, "building the listing index; listings are slower until it is complete");
    let savedAt = clock.now();
    while (state !== "complete") {
      if (this.isStopped || !space.admits("repair")) return this.#save(state);
      const { after, strays, suspects }: Step = await this.#step(state.after);
      if (suspects.length + strays.length > 0) {
        const deletions = strays.map((key) => ({ key, value: undefined }));
        await commits.putDerived(async () => [...deletions, ...(await this.#wrongRows(suspects))]);
      }
      state = after === undefined ? "complete" : { after };
      if (state === "complete" || clock.now() - savedAt >= CHECKPOINT_EVERY_MS) {
        await this.#save(state);
        savedAt = clock.now();
      } else listingIndex.state = state;
      if (state !== "complete") await this.#pacers.build.pace();
    }
    telemetry.log.info({}, "the listing index is complete");
  }

  async #save(state: IndexState): Promise<void> {
    const { commits, listingIndex } = this.#modules.store;
    await commits.flush();
    await commits.put({ kind: "local", writes: [indexStateWrite(state)] });
    listingIndex.state = state;
  }

  async #verify(): Promise<void> {
    const { commits, listingIndex } = this.#modules.store;
    await this.#verification.run({ after: START }, async (cursor) => {
      const { after, entries, strays, suspects } = await this.#step(cursor.after);
      const wrong =
        suspects.length === 0
          ? []
          : await commits.betweenCommits(() => this.#wrongRows(suspects, { skipsCorrupt: true }));
      if (wrong.length + strays.length > 0) listingIndex.invalidate();
      // The build that follows ends this pass, because it covers every key.
      if (after === undefined || !listingIndex.isComplete) return false;
      cursor.after = after;
      await this.#pacers.verify.pace(entries);
      return true;
    });
  }

  /** Compares the page that follows a storage key. Rows sort before records. @throws StorageError */
  async #step(from: string): Promise<Step> {
    const after = latin1(from);
    const isOfRows = isRowKey(after);
    const { before } = isOfRows ? ROW_RANGE : RECORD_RANGE;
    const page = await this.#modules.store.storage.scanMetadata({ after, before }, PAGE);
    // The keys in an unreadable block are unknown, so their rows cannot be vouched for.
    if (page.damaged) throw new StorageError("corruption", "part of the database is unreadable");
    const keys: RecordKey[] = [];
    const strays: Uint8Array[] = [];
    for (const { key } of page.entries) {
      const address = isOfRows ? recordKeyOfRow(key) : parseRecordKey(key);
      if (address !== undefined) keys.push(address);
      else if (isOfRows) strays.push(key);
    }
    const suspects = (await this.#wrongRows(keys)).map(({ address }) => address);
    const last = page.ended ? undefined : page.entries.at(-1)?.key;
    const next = last ?? (isOfRows ? RECORD_RANGE.after : undefined);
    return { suspects, strays, entries: page.entries.length, after: next && latin1Text(next) };
  }

  /**
   * The writes that make the keys' rows match their records. The row of an unreadable record makes listings read it.
   * @param skipsCorrupt accepts any row of a corrupt record: it was right when it was written
   */
  async #wrongRows(
    keys: readonly RecordKey[],
    { skipsCorrupt = false } = {},
  ): Promise<readonly Correction[]> {
    const writes: Correction[] = [];
    for (let at = 0; at < keys.length; at += KEYS_AT_A_TIME) {
      const some = keys.slice(at, at + KEYS_AT_A_TIME);
      const found = await this.#modules.store.storage.getMetadata([...some, ...some.map(rowKeyOf)]);
      for (const [i, key] of some.entries()) {
        const [bytes, stored] = [found[i], found[some.length + i]];
        const record = bytes && decodeMetadataRecord(key, bytes);
        if (record?.kind === "damaged" && skipsCorrupt) continue;
        const liveness =
          record && (record.kind === "metadata" ? livenessOf(record.record) : NO_EXPIRY);
        const row = rowOf(key, liveness);
        const isRight = row.value && stored ? equalBytes(row.value, stored) : row.value === stored;
        if (!isRight) writes.push({ ...row, address: key });
      }
    }
    return writes;
  }
}
