import type { ReplicaResponse } from "../../core/response.ts";
import { copyUnpooled } from "../../core/encoding/bytes.ts";
import { digestOfBytes } from "../../core/encoding/hash.ts";
import { decodeScanResponse } from "../../core/messages/response.ts";
import { scanEntryBytes } from "../../core/messages/scan.ts";
import type { ScanPage } from "../../core/messages/scan.ts";
import type { RecordKey } from "../../core/record-key.ts";

/** More than a partition of a gigabyte has. */
const PAGES_MAX = 10_000;

/** What a source holds of a partition, up to some key. */
export interface SourcePage extends ScanPage {
  /** undefined: up to the end. */
  readonly through: RecordKey | undefined;
  readonly records: number;
  readonly bytes: number;
  readonly digest: string;
}

/**
 * Remembers which pages of a partition were merged into this directory. The sources of a partition mostly hold the same,
 * and to merge a page once more changes nothing, so it is not even decoded.
 */
export class StoredPages {
  readonly #pages = new Map<string, SourcePage>();

  /** A page that is stored already comes without its entries. @throws DecodeError */
  decode(payload: Uint8Array): ReplicaResponse<SourcePage> {
    // A CRC would not do: each record ends in its own, so that of the page would be the same for other values.
    const digest = digestOfBytes(payload);
    const stored = this.#pages.get(digest);
    if (stored !== undefined) return { kind: "ok", value: stored };
    // One copy for all its records: the payload may lie in a larger chunk.
    const answer = decodeScanResponse(copyUnpooled(payload));
    return answer.kind === "ok" ? { kind: "ok", value: pageOf(answer.value, digest) } : answer;
  }

  /** Everything that the page holds is merged into what this directory holds. */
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
