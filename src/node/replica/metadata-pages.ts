import { compareBytes, latin1, latin1Text } from "../../core/encoding/bytes.ts";
import type { MetadataStorage, ScanBounds, ScanRange } from "../../ports/storage.ts";

type Entries = Awaited<ReturnType<MetadataStorage["scanMetadata"]>>["entries"];

/** Yields all records between `after` and `before` (both exclusive) in pages. Large records come as metadata only. */
export async function* metadataPages(
  storage: Pick<MetadataStorage, "scanMetadata">,
  range: { readonly after: Uint8Array; readonly before: Uint8Array },
  page: { readonly entriesMax: number; readonly bytesMax: number },
): AsyncIterable<Entries> {
  let after: Uint8Array | undefined = range.after;
  // Terminates because keys only increase, and an empty page is the last.
  while (after !== undefined) {
    const { entries, ended }: { entries: Entries; ended: boolean } = await storage.scanMetadata(
      { after, before: range.before },
      page,
    );
    yield entries;
    after = ended ? undefined : entries.at(-1)?.key;
  }
}

/** A position that can be stored as JSON: the last key that was scanned, in Latin-1. */
export interface KeyCursor {
  after?: string | undefined;
}

/** The first page of the range that follows the cursor. The returned `after` is undefined if it is the last. */
export async function nextMetadataPage(
  storage: Pick<MetadataStorage, "scanMetadata">,
  range: ScanRange,
  page: ScanBounds,
  cursor: KeyCursor,
): Promise<KeyCursor & { readonly entries: Entries }> {
  const last = latin1(cursor.after ?? "");
  const after = compareBytes(last, range.after) > 0 ? last : range.after;
  const { entries, ended } = await storage.scanMetadata({ after, before: range.before }, page);
  const through = ended ? undefined : entries.at(-1)?.key;
  return { entries, after: through && latin1Text(through) };
}
