import type { MetadataStorage } from "../../ports/storage.ts";

type Entries = Awaited<ReturnType<MetadataStorage["scanMetadata"]>>["entries"];

/** All records between `after` and `before`, both left out, a page at a time, the large ones as outlines. */
export async function* metadataPages(
  storage: Pick<MetadataStorage, "scanMetadata">,
  range: { readonly after: Uint8Array; readonly before: Uint8Array },
  page: { readonly entriesMax: number; readonly bytesMax: number },
): AsyncIterable<Entries> {
  let after: Uint8Array | undefined = range.after;
  // The loop ends, because keys only grow, and a page without entries is the last.
  while (after !== undefined) {
    const { entries, ended }: { entries: Entries; ended: boolean } = await storage.scanMetadata(
      { after, before: range.before },
      page,
    );
    yield entries;
    after = ended ? undefined : entries.at(-1)?.key;
  }
}
