import { EMPTY_BYTES } from "../../encoding/bytes.ts";
import { ByteReader, ByteWriter } from "../../encoding/codec.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../hlc.ts";
import type { WriteIdentity } from "../write-identity.ts";

/** The number of a counter's latest increments that are remembered. They usually take 12 to 15 KiB. */
export const INCREMENT_WINDOW_MAX = 1_024;

const VARINT_BYTES_MAX = 8;
const ENTRY_FIXED_BYTES = 1 + 8 + 2;
const ENTRY_BYTES_MAX = ENTRY_FIXED_BYTES + 2 * VARINT_BYTES_MAX;
/** The latest increments, and as many bytes again for older ones that retries applied. */
export const INCREMENT_WINDOW_BYTES_MAX = 8 + 2 * INCREMENT_WINDOW_MAX * ENTRY_BYTES_MAX;

const FLAG_RETRY = 1;
/** The result is the previous entry's plus 1, and is not stored. */
const FLAG_NEXT_VALUE = 2;
const FLAG_NEGATIVE = 4;

/** An increment that was applied. */
export interface Counted {
  readonly timestamp: HlcTimestamp;
  /** The counter's value after it. */
  readonly value: number;
}

interface Entry extends Counted {
  /** The hash of the write id, as two numbers: decoding a thousand strings per proposal would be slow. */
  readonly idHigh: number;
  readonly idLow: number;
  /** 16 bits of the content hash. */
  readonly operands: number;
  /** A retry applied it, so its first attempt may still arrive. */
  readonly isRetry: boolean;
}

export interface WindowLimits {
  /** The number of latest increments to keep, and also the limit on entries that retries applied, reserve aside. */
  readonly entriesMax: number;
  /** No attempt of an increment with this timestamp or an earlier one is expected any more. */
  readonly agedUpTo: HlcTimestamp;
}

/**
 * The write-id window of a counter: its recent increments and their results (docs/design/011-counters.md). A proposer
 * decodes it from the register, adds to it, and encodes it again. Entries are stored oldest first:
 *
 *     newest evicted timestamp, 8
 *     | entries: flags | hash of the write id, 8 | hash of the operands, 2
 *                | timestamp minus the previous entry's, varint | magnitude of the result, varint?
 */
export class IncrementWindow {
  readonly #limits: WindowLimits;
  readonly #entries: Entry[] = [];
  /** Every increment with a later timestamp is listed. */
  #evictedUpTo = NO_TIMESTAMP;
  #retries = 0;
  /** An upper bound on the encoded size of the entries that retries applied. */
  #retryBytes = 0;
  #lastRetryAt = NO_TIMESTAMP;

  /** @throws DecodeError */
  constructor(bytes: Uint8Array, limits: WindowLimits) {
    this.#limits = limits;
    if (bytes.length === 0) return;
    const reader = new ByteReader(bytes);
    this.#evictedUpTo = reader.u64() as HlcTimestamp;
    let entry: Entry | undefined;
    while (!reader.ended) {
      entry = readEntry(reader, entry);
      if (entry.timestamp <= limits.agedUpTo) this.#evict(entry);
      else this.#append(entry);
    }
  }

  /** @returns `reused` if the write id belongs to an increment with other operands */
  find({ idHash, contentHash }: WriteIdentity): Counted | "reused" | undefined {
    const { idHigh, idLow } = halvesOf(idHash);
    const found = this.#entries.find((entry) => entry.idLow === idLow && entry.idHigh === idHigh);
    return found === undefined || found.operands === (contentHash & 0xff_ff) ? found : "reused";
  }

  /** Whether every increment with a timestamp above this one is listed. */
  isCompleteAfter(timestamp: HlcTimestamp): boolean {
    return this.#evictedUpTo <= timestamp;
  }

  /** Whether every increment that may still be retried is listed. */
  get isComplete(): boolean {
    return this.isCompleteAfter(this.#limits.agedUpTo);
  }

  get acceptsRetries(): boolean {
    return this.#retries < this.#limits.entriesMax;
  }

  /** Entries are smaller than the size limit assumes, which leaves room for more retries than `acceptsRetries` allows. */
  get hasRetryReserve(): boolean {
    return this.#retryBytes + ENTRY_BYTES_MAX <= this.#limits.entriesMax * ENTRY_BYTES_MAX;
  }

  /** The timestamp must be above those of all entries. */
  add({ idHash, contentHash }: WriteIdentity, added: Counted & Pick<Entry, "isRetry">): void {
    const { idHigh, idLow } = halvesOf(idHash);
    const { timestamp, value, isRetry } = added;
    this.#append({ timestamp, value, idHigh, idLow, operands: contentHash & 0xff_ff, isRetry });
  }

  /** Encodes the window without the entries that exceed its limit. It is empty if all of them have aged out. */
  encode(): Uint8Array {
    const excess = this.#entries.length - this.#limits.entriesMax;
    const isKept = (entry: Entry, index: number): boolean => index >= excess || entry.isRetry;
    const evicted = this.#entries.slice(0, Math.max(0, excess)).findLast((each) => !each.isRetry);
    if (this.#entries.length === 0 && this.isComplete) return EMPTY_BYTES;
    const writer = new ByteWriter(8 + this.#entries.length * ENTRY_BYTES_MAX);
    writer.u64(Math.max(this.#evictedUpTo, evicted?.timestamp ?? NO_TIMESTAMP));
    let previous: Entry | undefined;
    for (const entry of this.#entries.filter(isKept)) {
      writeEntry(writer, entry, previous);
      previous = entry;
    }
    return writer.written();
  }

  #append(entry: Entry): void {
    this.#entries.push(entry);
    if (!entry.isRetry) return;
    this.#retries += 1;
    const gap = entry.timestamp - this.#lastRetryAt;
    this.#retryBytes += ENTRY_FIXED_BYTES + varintBytes(gap) + varintBytes(Math.abs(entry.value));
    this.#lastRetryAt = entry.timestamp;
  }

  #evict({ timestamp }: Entry): void {
    if (timestamp > this.#evictedUpTo) this.#evictedUpTo = timestamp;
  }
}

/** The encoded window without its aged entries. The limits are computed only for a key that has a window. */
export function withoutAged(
  window: Uint8Array | undefined,
  limits: () => WindowLimits,
): Uint8Array | undefined {
  return window && new IncrementWindow(window, limits()).encode();
}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let limit = 0x80; value >= limit; limit *= 0x80) bytes += 1;
  return bytes;
}

function halvesOf(idHash: string): Pick<Entry, "idHigh" | "idLow"> {
  return {
    idHigh: Number.parseInt(idHash.slice(0, 8), 16) | 0,
    idLow: Number.parseInt(idHash.slice(8), 16) | 0,
  };
}

function writeEntry(writer: ByteWriter, entry: Entry, previous: Entry | undefined): void {
  const { value } = entry;
  const isNext = value === (previous?.value ?? 0) + 1;
  const sign = value < 0 ? FLAG_NEGATIVE : 0;
  writer.u8((entry.isRetry ? FLAG_RETRY : 0) | (isNext ? FLAG_NEXT_VALUE : sign));
  writer.u32(entry.idHigh >>> 0);
  writer.u32(entry.idLow >>> 0);
  writer.u16(entry.operands);
  writer.varint(entry.timestamp - (previous?.timestamp ?? NO_TIMESTAMP));
  if (!isNext) writer.varint(Math.abs(value));
}

function readEntry(reader: ByteReader, previous: Entry | undefined): Entry {
  const flags = reader.u8();
  const idHigh = reader.u32() | 0;
  const idLow = reader.u32() | 0;
  const operands = reader.u16();
  const timestamp = ((previous?.timestamp ?? NO_TIMESTAMP) + reader.varint()) as HlcTimestamp;
  const sign = flags & FLAG_NEGATIVE ? -1 : 1;
  const value = flags & FLAG_NEXT_VALUE ? (previous?.value ?? 0) + 1 : sign * reader.varint();
  return { timestamp, value, idHigh, idLow, operands, isRetry: (flags & FLAG_RETRY) !== 0 };
}
