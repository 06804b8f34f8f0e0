import { assert } from "../assert.ts";
import { latin1Part } from "./bytes.ts";
import { crc32 } from "./hash.ts";
import { Buffer } from "./native/buffer.ts";

// The binary writer and reader behind stored records, peer messages and tokens. They run for every request, so they
// avoid allocations and calls into native code.

const INITIAL_BYTES = 16 * 1024;
/** Two views of the same eight bytes, which convert a number to its bytes and back. */
const DOUBLE = new Float64Array(1);
const DOUBLE_BYTES = new Uint8Array(DOUBLE.buffer);

/** Appends big-endian fields to one growing buffer. */
export class ByteWriter {
  #buffer: Buffer;
  #length = 0;

  constructor(initialBytes = INITIAL_BYTES) {
    this.#buffer = Buffer.allocUnsafe(initialBytes);
  }

  get length(): number {
    return this.#length;
  }

  /** The buffer whose first {@link length} bytes were written. It is replaced when it must grow. */
  get source(): Uint8Array {
    return this.#buffer;
  }

  u8(value: number): void {
    this.#reserve(1);
    this.#buffer[this.#length] = value;
    this.#length += 1;
  }

  u16(value: number): void {
    if (value < 0 || value > 0xff_ff) throw new RangeError(`${value} does not fit into two bytes`);
    this.#reserve(2);
    this.#buffer[this.#length] = value >>> 8;
    this.#buffer[this.#length + 1] = value;
    this.#length += 2;
  }

  u32(value: number): void {
    this.#reserve(4);
    this.patchU32(this.#length, value);
    this.#length += 4;
  }

  /** A safe integer in 8 bytes. */
  u64(value: number): void {
    this.u32(Math.floor(value / 2 ** 32));
    this.u32(value >>> 0);
  }

  /** Any number, in the machine's byte order, so only for bytes that stay in this process. */
  double(value: number): void {
    DOUBLE[0] = value;
    for (let at = 0; at < DOUBLE_BYTES.length; at++) this.u8(DOUBLE_BYTES[at] ?? 0);
  }

  /** A non-negative safe integer in 1 to 8 bytes (LEB128). */
  varint(value: number): void {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.u8((rest % 0x80) | 0x80);
    this.u8(rest);
  }

  bytes(value: Uint8Array): void {
    this.#reserve(value.length);
    this.#buffer.set(value, this.#length);
    this.#length += value.length;
  }

  /** At most 65,535 bytes, length first. */
  shortBytes(value: Uint8Array): void {
    this.u16(value.length);
    this.bytes(value);
  }

  /** The bytes that these hexadecimal digits stand for, without a length. The digits are not validated. */
  hex(value: string): void {
    this.#reserve(value.length / 2);
    // These texts are short: a call of Buffer's own `write` takes longer than the whole loop.
    for (let at = 0; at + 1 < value.length; at += 2) {
      this.#buffer[this.#length++] = (digitAt(value, at) << 4) | digitAt(value, at + 1);
    }
  }

  /** At most 255 ISO 8859-1 characters, length first. */
  shortText(value: string): void {
    assert(value.length <= 255, "a short text has at most 255 characters");
    this.u8(value.length);
    this.text(value);
  }

  /** ISO 8859-1 characters, without a length. */
  text(value: string): void {
    this.#reserve(value.length);
    const buffer = this.#buffer;
    const start = this.#length;
    for (let at = 0; at < value.length; at++) buffer[start + at] = value.charCodeAt(at);
    this.#length += value.length;
  }

  /** UTF-8, without a length. A UTF-16 unit takes at most three bytes. */
  utf8(value: string): void {
    this.#reserve(3 * value.length);
    this.#length += this.#buffer.write(value, this.#length);
  }

  /** CRC-32 of what was written from `start` on, continuing from `seed`. */
  crc32(seed = 0, start = 0): number {
    return crc32(this.#buffer, seed, start, this.#length);
  }

  /** Overwrites four bytes written earlier, for a length that is known only afterwards. */
  patchU32(at: number, value: number): void {
    if (value < 0 || value > 0xff_ff_ff_ff) throw new RangeError(`${value} exceeds four bytes`);
    const buffer = this.#buffer;
    buffer[at] = value >>> 24;
    buffer[at + 1] = value >>> 16;
    buffer[at + 2] = value >>> 8;
    buffer[at + 3] = value;
  }

  /** A view of what was written so far, valid until the next `clear`. */
  written(): Uint8Array {
    const buffer = this.#buffer;
    return this.#length === buffer.length ? buffer : buffer.subarray(0, this.#length);
  }

  /**
   * Removes and returns the bytes from `start` on, such as a large frame that is sent later. They are not copied: the
   * caller keeps the buffer, and the writer continues in a new one.
   */
  cut(start: number): Uint8Array {
    const cut = this.#buffer.subarray(start, this.#length);
    const kept = this.#buffer.subarray(0, start);
    this.#buffer = Buffer.allocUnsafe(Math.max(INITIAL_BYTES, start));
    this.#buffer.set(kept);
    this.#length = start;
    return cut;
  }

  /** Starts again in the same buffer, which overwrites what `written` returned before. */
  clear(): void {
    this.#length = 0;
  }

  #reserve(bytes: number): void {
    const needed = this.#length + bytes;
    if (needed <= this.#buffer.length) return;
    const grown = Buffer.allocUnsafeSlow(Math.max(needed, this.#buffer.length * 2));
    grown.set(this.written());
    this.#buffer = grown;
  }
}

/** The eight hexadecimal digits from this offset, as a signed 32-bit integer. It is much faster than `parseInt`. */
export function hexWordAt(text: string, at: number): number {
  let word = 0;
  for (let digit = at; digit < at + 8; digit++) word = (word << 4) | digitAt(text, digit);
  return word;
}

/** The value of a hexadecimal digit in either case. */
function digitAt(text: string, at: number): number {
  const code = text.charCodeAt(at);
  // The low four bits are 0 to 9 for digits, and 1 to 6 for letters. Only letters have bit 6, which adds the 9.
  return (code & 0xf) + (code >> 6) * 9;
}

/** The bytes end before the field does, or hold something that no writer produces. */
export class DecodeError extends Error {
  override readonly name = "DecodeError";
}

/** The data is intact, but in the format of a newer release. */
export class NewerFormatError extends DecodeError {}

/** Reads four bytes as {@link ByteWriter} writes them, for callers that need nothing else. */
export function u32At(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] ?? 0) << 24) | ((bytes[at + 1] ?? 0) << 16);
  return (high | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0)) >>> 0;
}

/** Like {@link u32At}, for eight bytes. It does not check that they are a safe integer. */
export function u64At(bytes: Uint8Array, at: number): number {
  return u32At(bytes, at) * 2 ** 32 + u32At(bytes, at + 4);
}

/** Reads what {@link ByteWriter} wrote. Byte fields are views of the input, not copies. */
export class ByteReader {
  readonly #buffer: Buffer;
  #at: number;
  readonly #end: number;

  constructor(bytes: Uint8Array, start = 0, end: number = bytes.length) {
    this.#buffer =
      bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#at = start;
    this.#end = end;
  }

  u8(): number {
    return this.#buffer[this.#advance(1)] ?? 0;
  }

  u16(): number {
    const at = this.#advance(2);
    return ((this.#buffer[at] ?? 0) << 8) | (this.#buffer[at + 1] ?? 0);
  }

  u32(): number {
    return u32At(this.#buffer, this.#advance(4));
  }

  u64(): number {
    const value = u64At(this.#buffer, this.#advance(8));
    if (!Number.isSafeInteger(value)) throw new DecodeError("a number exceeds 2^53");
    return value;
  }

  double(): number {
    for (let at = 0; at < DOUBLE_BYTES.length; at++) DOUBLE_BYTES[at] = this.u8();
    return DOUBLE[0] ?? 0;
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 0x80) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (!Number.isSafeInteger(value)) throw new DecodeError("a number exceeds 2^53");
      if (byte < 0x80) return value;
    }
  }

  bytes(length: number): Uint8Array {
    const at = this.#advance(length);
    return this.#buffer.subarray(at, at + length);
  }

  hex(bytes: number): string {
    const at = this.#advance(bytes);
    return this.#buffer.toString("hex", at, at + bytes);
  }

  shortText(): string {
    return this.text(this.u8());
  }

  /** ISO 8859-1 characters. */
  text(length: number): string {
    const at = this.#advance(length);
    return latin1Part(this.#buffer, at, at + length);
  }

  rest(): Uint8Array {
    return this.bytes(this.#end - this.#at);
  }

  /** A reader of the next bytes, which is cheaper than a view of them. */
  part(length: number): ByteReader {
    const at = this.#advance(length);
    return new ByteReader(this.#buffer, at, at + length);
  }

  skip(length: number): void {
    this.#advance(length);
  }

  /** The bytes that {@link at} refers to. */
  get source(): Uint8Array {
    return this.#buffer;
  }

  /** Offset of the next field. */
  get at(): number {
    return this.#at;
  }

  /** The next byte, which stays unread; undefined at the end. */
  peek(): number | undefined {
    return this.ended ? undefined : this.#buffer[this.#at];
  }

  get ended(): boolean {
    return this.#at === this.#end;
  }

  /** @throws DecodeError when bytes are left over. */
  finish(): void {
    if (this.#at !== this.#end) throw new DecodeError(`${this.#end - this.#at} bytes left over`);
  }

  /** Consumes this many bytes, and returns the offset of the first. */
  #advance(bytes: number): number {
    const at = this.#at;
    if (at + bytes > this.#end) throw new DecodeError("the data is truncated");
    this.#at = at + bytes;
    return at;
  }
}
