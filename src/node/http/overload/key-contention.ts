import { hash32 } from "../../../core/encoding/hash.ts";

const SLOTS = 2 ** 16;
const HOT_REQUESTS_MIN = 8;

export type KeySlots = readonly number[];

/** Keys that share a slot, as equal keys of two buckets do, only seem hotter. */
export function slotOf({ key }: { readonly key: Uint8Array }): number {
  return hash32(key) & (SLOTS - 1);
}

/** Counts the requests that run or wait for each key. Those of one key may be slow only because they take turns. */
export class KeyContention {
  readonly #counts = new Uint16Array(SLOTS);

  isHot(slots: KeySlots): boolean {
    return slots.some((slot) => (this.#counts[slot] ?? 0) >= HOT_REQUESTS_MIN);
  }

  add(slots: KeySlots, requests: 1 | -1): void {
    for (const slot of slots) this.#counts[slot] = (this.#counts[slot] ?? 0) + requests;
  }
}
