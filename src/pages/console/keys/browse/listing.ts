import { signal, type ReadonlySignal } from "@preact/signals";
import type { KeyMetadata } from "../../../../client/calls/list-page.ts";
import type { ByteText } from "../names/byte-text.ts";
import type { Row } from "./folding.ts";

/** The maximum number of keys per page. */
export const PAGE_KEYS = 1_000;
/** One load reads up to this many pages, and stops earlier once it has added `ROWS_AT_ONCE` rows. */
const PAGES_AT_ONCE = 10;
const ROWS_AT_ONCE = 200;
/** The maximum number of rows kept. Further rows replace them. */
export const ROWS_MAX = 5_000;

export interface Page {
  /** In byte order. */
  readonly keys: readonly ByteText[];
  readonly metadata?: ReadonlyMap<ByteText, KeyMetadata>;
  /** undefined on the last page. */
  readonly cursor: string | undefined;
}

/** Where a page starts: after a cursor, at the first key at or above `from`, or at the first key. */
export type Start = { readonly cursor: string } | { readonly from: ByteText } | undefined;

export type ReadPage = (start: Start, signal: AbortSignal) => Promise<Page>;

export interface RowCollector {
  readonly collect: (rows: readonly Row[], keys: readonly ByteText[]) => readonly Row[];
  /** Skips keys that would add no rows. */
  readonly skip?: (rows: readonly Row[], page: Page) => Skipped | undefined;
}

export interface Skipped {
  readonly rows: readonly Row[];
  readonly from: ByteText;
}

export interface Listed {
  readonly rows: readonly Row[];
  /** The number of earlier rows that were dropped. */
  readonly rowsBefore: number;
  /** The number of keys scanned so far. */
  readonly keysRead: number;
  readonly isBusy: boolean;
  /** Whether the end of the listing was reached. */
  readonly isComplete: boolean;
  /** The error of the last page request, if it failed. */
  readonly error: unknown;
}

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
  readonly #collector: RowCollector;
  readonly #end = new AbortController();
  #next: Start;

  constructor(read: ReadPage, collector: RowCollector) {
    this.#read = read;
    this.#collector = collector;
  }

  get listed(): ReadonlySignal<Listed> {
    return this.#listed;
  }

  /**
   * Loads more rows. It stops after `PAGES_AT_ONCE` pages even without new rows, so that one call never scans a whole
   * large folder.
   */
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

  /** Aborts the request in flight and all later ones. */
  stop(): void {
    this.#end.abort();
  }

  async #readPage(): Promise<void> {
    const page = await this.#read(this.#next, this.#end.signal);
    this.#end.signal.throwIfAborted();
    const { keysRead, rows: before } = this.#listed.value;
    const rows = this.#collector.collect(before, page.keys).map((row) => {
      const metadata = row.kind === "key" ? page.metadata?.get(row.key) : undefined;
      return metadata === undefined ? row : Object.assign({ metadata }, row);
    });
    const skipped = page.cursor === undefined ? undefined : this.#collector.skip?.(rows, page);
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

  /** Drops all rows except the last, which may be a folder that the next keys belong to. */
  #dropRows(): void {
    const { rows, rowsBefore } = this.#listed.value;
    this.#set({ rows: rows.slice(-1), rowsBefore: rowsBefore + rows.length - 1 });
  }

  #set(changed: Partial<Listed>): void {
    this.#listed.value = { ...this.#listed.value, ...changed };
  }
}
