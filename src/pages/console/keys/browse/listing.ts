import { signal } from "@preact/signals";
import type { ReadonlySignal } from "@preact/signals";
import type { ByteText } from "../names/byte-text.ts";
import type { Row } from "./folding.ts";

/** Keys that a page has at most. */
export const PAGE_KEYS = 1_000;
/** So many pages are read without being asked again, and fewer if they bring so many rows. */
const PAGES_AT_ONCE = 10;
const ROWS_AT_ONCE = 200;
/** More rows than this are not kept: the next ones take their place. */
export const ROWS_MAX = 5_000;

export interface Page {
  /** In byte order. */
  readonly keys: readonly ByteText[];
  /** undefined: it was the last one. */
  readonly cursor: string | undefined;
}

/** Where a page begins: behind the one with this cursor, at the first key that is no less, or with the first of all. */
export type Start = { readonly cursor: string } | { readonly from: ByteText } | undefined;

export type ReadPage = (start: Start, signal: AbortSignal) => Promise<Page>;

/** What becomes of the keys. */
export interface Gathering {
  readonly gather: (rows: readonly Row[], keys: readonly ByteText[]) => readonly Row[];
  /** Leaves keys out that would add nothing. */
  readonly skip?: (rows: readonly Row[], page: Page) => Skipped | undefined;
}

export interface Skipped {
  readonly rows: readonly Row[];
  readonly from: ByteText;
}

export interface Listed {
  readonly rows: readonly Row[];
  /** Rows before these, which are not kept any more. */
  readonly rowsBefore: number;
  /** Keys that were read for them. */
  readonly keysRead: number;
  readonly isBusy: boolean;
  /** There is nothing behind these rows. */
  readonly isComplete: boolean;
  /** Why the last page is missing; undefined: none is. */
  readonly error: unknown;
}

/** Reads the keys of a folder page by page, as far as somebody wants to see them. */
export class Listing {
  readonly #listed = signal<Listed>({
    rows: [],
    rowsBefore: 0,
    keysRead: 0,
    isBusy: false,
    isComplete: false,
    error: undefined,
  });
  readonly #read: ReadPage;
  readonly #gathering: Gathering;
  readonly #end = new AbortController();
  #next: Start;

  constructor(read: ReadPage, gathering: Gathering) {
    this.#read = read;
    this.#gathering = gathering;
  }

  get listed(): ReadonlySignal<Listed> {
    return this.#listed;
  }

  /** Reads on. It ends after some pages even if they bring nothing, so that a look at a folder never reads all of it. */
  async more(): Promise<void> {
    const { isBusy, isComplete, rows } = this.#listed.value;
    if (isBusy || isComplete) return;
    if (rows.length >= ROWS_MAX) this.#dropRows();
    this.#set({ isBusy: true, error: undefined });
    try {
      const enough = this.#listed.value.rows.length + ROWS_AT_ONCE;
      for (let pages = 1; pages <= PAGES_AT_ONCE; pages++) {
        await this.#readPage();
        if (this.#listed.value.isComplete || this.#listed.value.rows.length >= enough) break;
      }
    } catch (error) {
      if (!this.#end.signal.aborted) this.#set({ error });
    }
    this.#set({ isBusy: false });
  }

  /** Nobody looks any more. */
  stop(): void {
    this.#end.abort();
  }

  async #readPage(): Promise<void> {
    const page = await this.#read(this.#next, this.#end.signal);
    this.#end.signal.throwIfAborted();
    const { keysRead, rows: before } = this.#listed.value;
    const rows = this.#gathering.gather(before, page.keys);
    const skipped = page.cursor === undefined ? undefined : this.#gathering.skip?.(rows, page);
    this.#next =
      skipped === undefined
        ? page.cursor === undefined
          ? undefined
          : { cursor: page.cursor }
        : { from: skipped.from };
    this.#set({
      rows: skipped?.rows ?? rows,
      keysRead: keysRead + page.keys.length,
      isComplete: page.cursor === undefined,
    });
  }

  /** All but the last one, to which the next keys may belong. */
  #dropRows(): void {
    const { rows, rowsBefore } = this.#listed.value;
    this.#set({ rows: rows.slice(-1), rowsBefore: rowsBefore + rows.length - 1 });
  }

  #set(changed: Partial<Listed>): void {
    this.#listed.value = { ...this.#listed.value, ...changed };
  }
}
