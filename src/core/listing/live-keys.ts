import { compareBytes } from "../encoding/bytes.ts";
import type { Key } from "../ids.ts";
import type { KeyOrder } from "./key-range.ts";
import type { OrderedPage, PageEntry } from "./merge-pages.ts";

/** The live keys of one partition, from the start of the page. */
export interface LiveRun<T> {
  readonly live: readonly PageEntry<T>[];
  /** The partition was scanned up to this key; undefined: as far as the page requires. */
  readonly reach: Key | undefined;
}

/**
 * Builds one replica's response to a listing. The replica stores each partition separately, so it scans them one by
 * one, and adds their live keys here. The page is complete only up to a key that every partition was scanned to. That
 * end can move to an earlier key at any time: the keys beyond it are dropped, and nothing has to be read again.
 *
 * Keys are spread over partitions by hash, so the first few partitions predict how far `keysMax` live keys extend, and
 * the rest need not be read beyond that.
 */
export class LiveKeys<T> {
  readonly #keysMax: number;
  readonly #order: KeyOrder;
  #live: PageEntry<T>[] = [];
  #through: Key | undefined;

  constructor({ keysMax }: { readonly keysMax: number }, order: KeyOrder = compareBytes) {
    this.#order = order;
    this.#keysMax = keysMax;
  }

  /** The current end of the page; undefined if it extends to the end of the range. */
  get through(): Key | undefined {
    return this.#through;
  }

  /** Adds a partition's keys, ignoring those beyond the current end of the page. */
  add({ live, reach }: LiveRun<T>): void {
    if (reach !== undefined) this.shorten(reach);
    const end = this.#through;
    for (const entry of live) {
      if (end === undefined || this.#order(entry.key, end) <= 0) this.#live.push(entry);
    }
  }

  /** Ends the page at this key at the latest. */
  shorten(through: Key): void {
    if (this.#through !== undefined && this.#order(through, this.#through) >= 0) return;
    this.#through = through;
    this.#live = this.#live.filter(({ key }) => this.#order(key, through) <= 0);
  }

  /**
   * Shortens the page if it is on course to have far too many keys. With `keysMax` 1,000, a tenth of the partitions
   * should supply about 100 keys. If they have supplied more than 158, the page now ends at the 132nd.
   *
   * @param share the fraction of partitions added so far
   */
  fit(share: number): void {
    const expected = share * this.#keysMax;
    // The count is roughly Poisson-distributed, so its standard deviation is the square root of its mean.
    const expectedMax = Math.ceil(expected + SPREAD * Math.sqrt(expected) + 2);
    if (this.#live.length <= SLACK * expectedMax) return;
    this.#truncate(expectedMax);
  }

  /** @param bytesMax limit on the size of the entries; the first is always included */
  page(sizeOf: (entry: PageEntry<T>) => number, bytesMax: number): OrderedPage<T> {
    this.#sort();
    let bytes = 0;
    const firstTooLarge = this.#live.findIndex((entry, at) => {
      bytes += sizeOf(entry);
      return at > 0 && bytes > bytesMax;
    });
    this.#truncate(Math.min(this.#keysMax, firstTooLarge < 0 ? Infinity : firstTooLarge));
    return { entries: this.#live, ended: this.#through === undefined, through: this.#through };
  }

  #sort(): void {
    this.#live.sort((a, b) => this.#order(a.key, b.key));
  }

  #truncate(count: number): void {
    if (this.#live.length <= count) return;
    this.#sort();
    const last = this.#live[count - 1];
    if (last !== undefined) this.shorten(last.key);
  }
}

/** `fit` keeps the expected number of keys plus this many standard deviations, so that the page is rarely short. */
const SPREAD = 3;
/** `fit` tolerates this factor above its limit, because sorting costs more than reading a few keys too many. */
const SLACK = 1.2;
