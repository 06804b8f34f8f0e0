import { PARTITION_COUNT } from "../../../../core/partition.ts";
import type { Charge } from "../../../../core/usage/quota.ts";

/** A slot spans at most this share of its values' TTL, or {@link SLOT_MS_MIN}. */
const SLOT_SHARE_MAX = 1 / 64;
const SLOT_MS_MIN = 1_024;

/** The charges with similar TTLs that expire in one interval. */
interface Slot {
  /** When it was created. Charges that had expired by then are not in it. */
  readonly sinceMs: number;
  /** The latest expiry in it. */
  endsAtMs: number;
  /** By partition. */
  readonly bytes: Float64Array;
}

/** The state of an {@link ExpiringSums}, in a form that can be stored as JSON. */
export interface SavedSums {
  readonly nowMs: number;
  readonly sums: readonly number[];
  readonly slots: readonly (readonly [id: number, Omit<Slot, "bytes">, bytes: readonly number[]])[];
}

/**
 * Sums the bytes that a bucket's records count towards its quota (their charges), by partition. A value stops counting
 * when it expires, although no write marks that moment.
 *
 * So a charge with a TTL is also added to a slot: an interval of expiry times, whose total is subtracted once all of it
 * has expired. The slot follows from the charge alone, so an overwrite can subtract the charge again without an index
 * of keys. Longer TTLs get wider slots. A slot spans 1/128 to 1/64 of its TTL, so all TTLs from 2^k to 2^(k+1) ms
 * share at most about 128 slots of 2 KiB at a time, however many values there are.
 */
export class ExpiringSums {
  readonly #sums = new Float64Array(PARTITION_COUNT);
  readonly #slots = new Map<number, Slot>();
  /** Never decreases, so that a charge which was dropped is not subtracted a second time. */
  #nowMs = 0;
  /** No slot ends earlier. */
  #dueMs = Infinity;

  constructor(saved?: SavedSums) {
    if (saved === undefined) return;
    this.#nowMs = saved.nowMs;
    this.#sums.set(saved.sums);
    for (const [id, slot, bytes] of saved.slots) {
      this.#slots.set(id, { ...slot, bytes: Float64Array.from(bytes) });
      this.#dueMs = Math.min(this.#dueMs, slot.endsAtMs);
    }
  }

  save(): SavedSums {
    return {
      nowMs: this.#nowMs,
      sums: [...this.#sums],
      slots: [...this.#slots].map(([id, { bytes, ...slot }]) => [id, slot, [...bytes]]),
    };
  }

  of(partition: number): number {
    return this.#sums[partition] ?? 0;
  }

  add(partition: number, charge: Charge): void {
    this.#change(partition, charge, charge.bytes);
  }

  /** The charge must have been added before. */
  subtract(partition: number, charge: Charge): void {
    this.#change(partition, charge, -charge.bytes);
  }

  clear(partition: number): void {
    this.#sums[partition] = 0;
    for (const { bytes } of this.#slots.values()) bytes[partition] = 0;
  }

  /** Drops the slots whose charges have all expired. */
  advance(nowMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, nowMs);
    if (this.#nowMs < this.#dueMs) return;
    this.#dueMs = Infinity;
    for (const [id, { bytes, endsAtMs }] of this.#slots) {
      if (endsAtMs > this.#nowMs) {
        this.#dueMs = Math.min(this.#dueMs, endsAtMs);
        continue;
      }
      this.#slots.delete(id);
      for (const [partition, expired] of bytes.entries()) addTo(this.#sums, partition, -expired);
    }
  }

  #change(partition: number, { expiry }: Charge, bytes: number): void {
    if (expiry !== undefined) {
      const id = slotIdOf(expiry);
      let slot = this.#slots.get(id);
      // Skip an expired charge that is in no sum: its slot was dropped, or it was never added. A later charge may have
      // created a new slot with the same id, which `sinceMs` shows.
      if (expiry.atMs <= (slot?.sinceMs ?? this.#nowMs)) return;
      if (slot === undefined) {
        slot = { sinceMs: this.#nowMs, endsAtMs: 0, bytes: new Float64Array(PARTITION_COUNT) };
        this.#slots.set(id, slot);
      }
      slot.endsAtMs = Math.max(slot.endsAtMs, expiry.atMs);
      this.#dueMs = Math.min(this.#dueMs, slot.endsAtMs);
      addTo(slot.bytes, partition, bytes);
    }
    addTo(this.#sums, partition, bytes);
  }
}

/**
 * A slot's width is a power of two, and its id is the start of its interval plus the exponent. Starts are multiples of
 * 1,024 and exponents are far smaller, so slots of different widths never share an id.
 */
function slotIdOf({ atMs, ttlMs }: NonNullable<Charge["expiry"]>): number {
  const log = Math.floor(Math.log2(Math.max(SLOT_MS_MIN, ttlMs * SLOT_SHARE_MAX)));
  return atMs - (atMs % 2 ** log) + log;
}

function addTo(sums: Float64Array, partition: number, bytes: number): void {
  sums[partition] = (sums[partition] ?? 0) + bytes;
}
