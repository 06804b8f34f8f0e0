import { EXPIRIES_RANGE, parseExpiryKey } from "../../../core/changes/log-key.ts";
import { bucketOfRecordKey } from "../../../core/record-key.ts";
import { reasonText } from "../../../core/response.ts";
import { expiryTimesOf } from "../../../core/version/record.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { Pacer } from "../../background/pacer.ts";
import { Worker } from "../../background/worker.ts";
import { ResumableScan } from "../../maintenance/resumable-scan.ts";
import { nextMetadataPage, type KeyCursor } from "../metadata-pages.ts";
import type { CleanupRequest } from "../store/change-log.ts";
import type { StoreRecords } from "../store/store.ts";
import type { StoredMetadata } from "../store/stored-records.ts";

/** Pages are small because processing one blocks the event loop. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
const RETRY_MS = 10_000;

interface ExpiryCleanupModules extends BaseModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly store: Pick<StoreRecords, "changeLog" | "commits" | "storage" | "stored">;
}

/**
 * Deletes the rows of the expiry index that commits do not: those of a bucket that has lost its change feed or was
 * removed, and those of replaced values, which releases up to 0.10.0 kept. `ChangeLog` says when there may be some.
 *
 * Invariant: a row is deleted only if, at its commit, no value of a bucket with a feed needs it. A repair may store a
 * value with the row's very expiry time after this class has read the record, and subscribers would never learn of its
 * expiry. So this class only proposes rows, and `ChangeLog.stage` decides.
 */
export class ExpiryCleanup extends Worker {
  readonly #modules: ExpiryCleanupModules;
  readonly #pacer: Pacer;
  readonly #scan: ResumableScan<KeyCursor & CleanupRequest>;
  #hasFailed = false;

  constructor(modules: ExpiryCleanupModules) {
    super(modules, {
      name: "expiry-cleanup",
      run: () => this.#run(),
      firstMs: 0,
      retryMs: RETRY_MS,
      onError: (err) => {
        if (!this.#hasFailed)
          modules.telemetry.log.warn({ err }, "could not clean up the expiry index; will retry");
        this.#hasFailed = true;
      },
    });
    this.#modules = modules;
    const { clientLoad, store } = modules;
    this.#pacer = new Pacer(this, { clientLoad, isUrgent: () => true, canWait: true });
    this.#scan = new ResumableScan("expiries", this, store);
    store.changeLog.onCleanupNeeded = () => this.wake();
  }

  /** Whether rows are still being deleted. It is false while the cleanup fails, as on a full disk. */
  get isProgressing(): boolean {
    return this.isPending && !this.#hasFailed;
  }

  async #run(): Promise<void> {
    const { changeLog, commits, storage } = this.#modules.store;
    // A resumed scan may answer an older request than the pending one.
    while (changeLog.pendingCleanup !== undefined) {
      const done = await this.#scan.run({ ...changeLog.pendingCleanup }, async (cursor) => {
        const { entries, after } = await nextMetadataPage(storage, EXPIRIES_RANGE, PAGE, cursor);
        await this.#deleteStale(entries, cursor);
        this.#hasFailed = false;
        cursor.after = after;
        await this.#pacer.pace();
        return after !== undefined;
      });
      if (done === undefined) return;
      await commits.put({ kind: "local", writes: [changeLog.onCleanedUp(done)] });
    }
    this.#hasFailed = false;
  }

  async #deleteStale(
    entries: readonly { readonly key: Uint8Array }[],
    { includesFeeds }: CleanupRequest,
  ): Promise<void> {
    const { changeLog, commits, stored } = this.#modules.store;
    const rows = entries.flatMap(({ key }) => parseExpiryKey(key) ?? []);
    const stale = rows.filter(({ key }) => !changeLog.buckets.has(bucketOfRecordKey(key)));
    if (includesFeeds) {
      const ofFeeds = rows.filter(({ key }) => changeLog.buckets.has(bucketOfRecordKey(key)));
      const records = await stored.getMetadata(ofFeeds.map(({ key }) => key));
      stale.push(...ofFeeds.filter(({ expiresAt }, at) => lacksExpiry(records[at], expiresAt)));
    }
    const responses = await Promise.all(
      stale.map((row) => commits.maintain({ kind: "unindex", ...row })),
    );
    for (const response of responses) {
      // A corrupt record keeps its rows until they are due.
      if (response.kind !== "ok" && response.reason !== "damaged-record")
        throw new Error(`the member ${reasonText(response.reason)}`);
    }
  }
}

/** False if the record cannot be read. */
function lacksExpiry(stored: StoredMetadata | undefined, expiresAt: number): boolean {
  if (stored?.kind !== "full" && stored?.kind !== "metadata") return false;
  const record = stored.kind === "metadata" ? stored.metadata.record : stored.record;
  return !expiryTimesOf(record).includes(expiresAt);
}
