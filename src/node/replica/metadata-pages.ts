import type { MetadataStorage } from "../../ports/storage.ts";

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
