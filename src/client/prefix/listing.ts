import { compareBytes } from "../../core/encoding/bytes.ts";
import { hasCode } from "../../core/errors.ts";
import type { ListEntriesOptions, ListOptions } from "../calls/call-options.ts";
import { checkOptions, copyOfKey, copyOfOptions } from "../arguments.ts";
import { OPTIONS } from "../calls/option-names.ts";
import { keyBytes, listTargetOf } from "../calls/target.ts";
import type { Page } from "./scan.ts";
import type { KeyValue, ListPage, ValuesPage } from "../calls/list-page.ts";

const CURSORS_MAX = 1_024;

interface Client {
  listPage(options: ListOptions): Promise<ListPage>;
  list(options: ListOptions & { readonly values: true }): AsyncIterable<ValuesPage>;
  list(options: ListOptions): AsyncIterable<ListPage>;
}

/** Performs `KvClient.list`: follows the cursor from page to page, until the last page or `limit` keys. */
export async function* pagesOf(
  client: Client,
  { cursor, ...options }: ListOptions,
): AsyncGenerator<ListPage, void, undefined> {
  let next = cursor;
  let { limit } = options;
  do {
    const page = await client.listPage({ ...options, cursor: next, limit });
    if (limit !== undefined) limit -= page.keys.length + page.folders.length;
    yield page;
    next = page.cursor;
  } while (next !== undefined && (limit ?? 1) > 0);
}

export async function* keysOf(
  client: Client,
  options: ListEntriesOptions,
): AsyncGenerator<string | Uint8Array, void> {
  checkOptions(options, OPTIONS.listKeys);
  for await (const page of client.list(options)) yield* page.keys;
}

export async function* entriesOf(
  client: Client,
  options: ListEntriesOptions,
): AsyncGenerator<KeyValue, void> {
  checkOptions(options, OPTIONS.listEntries);
  for await (const page of client.list({ ...options, values: true })) yield* page.entries;
}

/**
 * Lets a listing survive a failover between two sites. A cursor is valid only at the site that issued it, so this
 * remembers the last key or folder before each recent cursor. If the other site rejects the cursor, the listing
 * continues there from that one.
 */
export class ListResumption {
  /** `undefined`: the listing has had no key so far. */
  readonly #lastKeys = new Map<string, string | Uint8Array | undefined>();

  async page(input: ListOptions, fetch: (options: ListOptions) => Promise<Page>): Promise<Page> {
    const options = copyOfOptions(input);
    const { bucket, prefix, delimiter, reverse, cursor } = options;
    const idOf = (pageCursor: string | undefined): string =>
      listTargetOf({ bucket, prefix, delimiter, reverse, cursor: pageCursor });
    const isKnown = this.#lastKeys.has(idOf(cursor));
    const last = this.#lastKeys.get(idOf(cursor));
    const page = await fetch(options).catch(async (error: unknown) => {
      if (!isKnown || !hasCode(error, "cursor-invalid")) throw error;
      const bound = last === undefined ? {} : { [reverse === true ? "end" : "start"]: last };
      return without(last, await fetch({ ...options, cursor: undefined, ...bound }));
    });
    const key = lastOf(page, reverse === true);
    if (page.cursor !== undefined && (key !== undefined || isKnown || !cursor)) {
      this.#lastKeys.delete(idOf(page.cursor));
      this.#lastKeys.set(idOf(page.cursor), key === undefined ? last : copyOfKey(key));
      if (this.#lastKeys.size > CURSORS_MAX)
        this.#lastKeys.delete(this.#lastKeys.keys().next().value ?? "");
    }
    return page;
  }
}

function lastOf({ keys, folders }: Page, reverse: boolean): string | Uint8Array | undefined {
  const [key, folder] = [keys.at(-1), folders.at(-1)];
  if (key === undefined || folder === undefined) return key ?? folder;
  const isKeyAbove = compareBytes(keyBytes(key), keyBytes(folder)) > 0;
  return isKeyAbove === reverse ? folder : key;
}

/** Drops a key or folder from the start of the page: `start` is inclusive, and the previous page has listed it. */
function without(key: string | Uint8Array | undefined, page: Page): Page {
  const { keys, folders, entries, metadata } = page;
  const isIt = (first: string | Uint8Array = ""): boolean =>
    key !== undefined && compareBytes(keyBytes(first), keyBytes(key)) === 0;
  if (isIt(folders[0])) return { ...page, folders: folders.slice(1) };
  if (!isIt(keys[0])) return page;
  return {
    ...page,
    keys: keys.slice(1),
    ...(entries && { entries: entries.slice(1) }),
    ...(metadata && { metadata: metadata.slice(1) }),
  };
}
