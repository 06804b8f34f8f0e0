import { compareBytes } from "../../core/encoding/bytes.ts";
import { hasCode } from "../../core/errors.ts";
import type { ListOptions } from "../calls/call-options.ts";
import { copyOfKey, copyOfOptions } from "../arguments.ts";
import { keyBytes, listTargetOf } from "../calls/target.ts";
import type { Page } from "./scan.ts";

const CURSORS_MAX = 1_024;

/** A cursor is valid at one site only. This remembers the last key before each recent one, to continue at the other. */
export class ListResumption {
  /** `undefined`: the listing has had no key so far. */
  readonly #lastKeys = new Map<string, string | Uint8Array | undefined>();

  async page(input: ListOptions, fetch: (options: ListOptions) => Promise<Page>): Promise<Page> {
    const options = copyOfOptions(input);
    const { bucket, prefix, reverse, cursor } = options;
    const idOf = (its: string | undefined): string =>
      listTargetOf({ bucket, prefix, reverse, cursor: its });
    const isKnown = this.#lastKeys.has(idOf(cursor));
    const last = this.#lastKeys.get(idOf(cursor));
    const page = await fetch(options).catch(async (error: unknown) => {
      if (!isKnown || !hasCode(error, "cursor-invalid")) throw error;
      const bound = last === undefined ? {} : { [reverse === true ? "end" : "start"]: last };
      return without(last, await fetch({ ...options, cursor: undefined, ...bound }));
    });
    if (page.cursor !== undefined && (page.keys.length > 0 || isKnown || !cursor)) {
      const key = page.keys.at(-1);
      this.#lastKeys.delete(idOf(page.cursor));
      this.#lastKeys.set(idOf(page.cursor), key === undefined ? last : copyOfKey(key));
      if (this.#lastKeys.size > CURSORS_MAX)
        this.#lastKeys.delete(this.#lastKeys.keys().next().value ?? "");
    }
    return page;
  }
}

/** `start` is inclusive. */
function without(key: string | Uint8Array | undefined, page: Page): Page {
  const { keys, entries, metadata } = page;
  if (key === undefined || compareBytes(keyBytes(keys[0] ?? ""), keyBytes(key)) !== 0) return page;
  return {
    ...page,
    keys: keys.slice(1),
    ...(entries && { entries: entries.slice(1) }),
    ...(metadata && { metadata: metadata.slice(1) }),
  };
}
