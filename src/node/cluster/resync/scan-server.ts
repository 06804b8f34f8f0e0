import type { ReplicaResponse } from "../../../core/response.ts";
import { compareBytes } from "../../../core/encoding/bytes.ts";
import type { BucketName } from "../../../core/ids.ts";
import {
  pageDigest,
  scanEntryBytes,
  type KnownPage,
  type ScanPage,
  type ScanRequest,
  type ScanResponse,
} from "../../../core/messages/scan.ts";
import {
  parseRecordKey,
  recordKeyPrefix,
  recordKeysOf,
  type RecordKey,
} from "../../../core/record-key.ts";
import { decodeRecord, type DamagedRecord, type KvRecord } from "../../../core/version/record.ts";
import { decodeStored } from "../../../core/version/unconfirmed.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { Storage, StoragePage } from "../../../ports/storage.ts";
import { NEWER } from "../../replica/store/stored-records.ts";
import type { ClientLoad } from "../../background/client-load.ts";

/** Pages are small enough not to delay client requests. A larger record gets a page of its own. */
const SCAN_BYTES_MAX = 256 * 1024;
const SCAN_ENTRIES_MAX = 1_000;
/** The concurrency limit for scans, across all peers. */
const SCANS_MAX = 4;

export interface ScanServerModules extends BaseModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly storage: Storage;
  readonly isInSync: (partition: number) => boolean;
  /** Called when a stored record is found to be corrupt. */
  readonly onDamaged: (key: RecordKey, reason: DamagedRecord["reason"]) => void;
}

/**
 * Serves this node's partitions, page by page, to peers that copy them in a resync or a rebalance.
 *
 * The peer takes a key that is not in a page for absent, and may purge its own copy of it. So this rejects a partition
 * that is out of sync, and a page that contains anything corrupt. The exception is a partial scan, which a peer sends
 * after an operator has accepted data loss: it expects gaps, and gets the intact records. Even that fails on a record
 * in a newer release's format.
 */
export class ScanServer {
  readonly #modules: ScanServerModules;
  #running = 0;

  constructor(modules: ScanServerModules) {
    this.#modules = modules;
  }

  async scan(request: ScanRequest, deadline: Instant): Promise<ReplicaResponse<ScanResponse>> {
    const response = await this.#read(request, deadline);
    if (response.kind !== "ok") return response;
    // `isBusy` asks the peer to yield to this node's clients, and is reported only with `knownPage`.
    const { knownPage } = request;
    if (knownPage === undefined)
      return { kind: "ok", value: { page: response.value, isBusy: false } };
    const isBusy = this.#modules.clientLoad.checkBusy();
    return { kind: "ok", value: { page: pageToSend(response.value, knownPage), isBusy } };
  }

  async #read(
    { partition, after, bucket, isPartial = false }: ScanRequest,
    deadline: Instant,
  ): Promise<ReplicaResponse<ScanPage>> {
    const { clock, isInSync, storage, telemetry } = this.#modules;
    if (clock.now() > deadline) return EXPIRED;
    if (!isPartial && !isInSync(partition)) return { kind: "refused", reason: "resynchronising" };
    if (this.#running >= SCANS_MAX) {
      telemetry.metrics.refused.with("scansMax").add();
      return { kind: "refused", reason: "overloaded" };
    }
    this.#running += 1;
    try {
      const range = rangeOf(partition, bucket);
      // Only the last page may be empty, so a partial scan reads on while it finds nothing intact.
      for (let from = after ?? range.after; clock.now() <= deadline;) {
        const page = await storage.scan(
          { ...range, after: from },
          { entriesMax: SCAN_ENTRIES_MAX, bytesMax: SCAN_BYTES_MAX },
        );
        const response = this.#respond(page, { isPartial });
        if (response.kind !== "ok" || response.value.ended || response.value.entries.length > 0)
          return response;
        const last = page.entries.at(-1);
        // Storage could not read even a key, so there is no position from which to go on.
        if (last === undefined) return DAMAGED;
        from = last.key;
      }
      return EXPIRED;
    } catch (error) {
      telemetry.log.error({ err: error, partition }, "a scan failed");
      return { kind: "unknown", reason: "storage-error" };
    } finally {
      this.#running -= 1;
    }
  }

  #respond(
    { entries: stored, ended, damaged }: StoragePage,
    { isPartial }: { readonly isPartial: boolean },
  ): ReplicaResponse<ScanPage> {
    const entries: { key: RecordKey; record: KvRecord }[] = [];
    let bytes = 0;
    let skipped = 0;
    // An unconfirmed record was written over a corrupt one, which may have been newer, so `decodeRecord` treats it as
    // damaged. A partial scan returns it, because it was acknowledged and may be the last copy.
    const decode = isPartial ? decodeStored : decodeRecord;
    for (const { key, value } of stored) {
      bytes += scanEntryBytes(key, value);
      if (bytes > SCAN_BYTES_MAX && entries.length > 0) break;
      // The record's checksum covers the key, so a valid record has a valid key.
      const record = decode(key as RecordKey, value);
      // A newer release wrote the record, in a format that this one cannot read.
      if (record.kind === "newer") return NEWER;
      if (record.kind === "damaged") {
        const address = parseRecordKey(key);
        if (address !== undefined) this.#modules.onDamaged(address, record.reason);
        if (!isPartial) return DAMAGED;
        skipped += 1;
        continue;
      }
      const readable = record.kind === "unconfirmed" ? record.record : record;
      entries.push({ key: key as RecordKey, record: readable });
    }
    // Storage itself has skipped something unreadable.
    if (damaged && !isPartial) return DAMAGED;
    const isCutByByteLimit = entries.length + skipped !== stored.length;
    return { kind: "ok", value: { entries, ended: ended && !isCutByByteLimit } };
  }
}

/** Ends the page where another source's page ended, and replaces it with `same` if it has that page's digest. */
function pageToSend(full: ScanPage, { through, digest }: KnownPage): ScanResponse["page"] {
  const end = full.entries.findIndex(
    ({ key }) => through !== undefined && compareBytes(key, through) > 0,
  );
  // If even the first key is beyond `through`, the page is not cut: only the last page may be empty.
  const page = end > 0 ? { entries: full.entries.slice(0, end), ended: false } : full;
  return digest !== undefined && pageDigest(page) === digest ? "same" : page;
}

export function rangeOf(
  partition: number,
  bucket: BucketName | undefined,
): ReturnType<typeof recordKeysOf> {
  if (bucket !== undefined) return recordKeysOf(partition, bucket);
  return { after: recordKeyPrefix(partition), before: recordKeyPrefix(partition + 1) };
}

const EXPIRED: ReplicaResponse<ScanPage> = { kind: "refused", reason: "expired" };
const DAMAGED: ReplicaResponse<ScanPage> = { kind: "refused", reason: "damaged-record" };
