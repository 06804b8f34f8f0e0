import type { ReplicaResponse } from "../../core/response.ts";
import { copyUnpooled } from "../../core/encoding/bytes.ts";
import { digestOfBytes } from "../../core/encoding/hash.ts";
import { decodeScanResponse } from "../../core/messages/response.ts";
import { scanEntryBytes } from "../../core/messages/scan.ts";
import type { ScanPage } from "../../core/messages/scan.ts";
import type { RecordKey } from "../../core/record-key.ts";

/** More pages than a partition of 1 GB has. */
const PAGES_MAX = 10_000;

/** One page of a partition, as returned by a source. */
export interface SourcePage extends ScanPage {
  /** The page's last key; undefined if this is the last page. */
  readonly through: RecordKey | undefined;
  readonly records: number;
  readonly bytes: number;
  readonly digest: string;
}

/**
 * Remembers which pages of a partition have been merged into the local storage. A partition's sources mostly return
 * identical pages, and merging a page again changes nothing, so a repeated page is not even decoded.
 */
export class StoredPages {
  readonly #pages = new Map<string, SourcePage>();

  /**
   * A page that is already stored is returned without its entries.
   * @throws DecodeError
   */
  decode(payload: Uint8Array): ReplicaResponse<SourcePage> {
    // Not a CRC: each record ends in its own CRC, so the CRC of the page would not depend on the values.
    const digest = digestOfBytes(payload);
    const stored = this.#pages.get(digest);
    if (stored !== undefined) return { kind: "ok", value: stored };
    // Copy once for all records, because the payload may be a view into a larger buffer.
    const response = decodeScanResponse(copyUnpooled(payload));
    return response.kind === "ok"
      ? { kind: "ok", value: pageOf(response.value, digest) }
      : response;
  }

  /** Call this once all records of the page have been merged. */
  add(page: SourcePage): void {
    if (this.#pages.size < PAGES_MAX) this.#pages.set(page.digest, { ...page, entries: [] });
  }
}

export function pageOf({ entries, ended }: ScanPage, digest: string): SourcePage {
  return {
    entries,
    ended,
    through: ended ? undefined : entries.at(-1)?.key,
    records: entries.length,
    bytes: entries.reduce((sum, { key, record }) => sum + scanEntryBytes(key, record.bytes), 0),
    digest,
  };
}
