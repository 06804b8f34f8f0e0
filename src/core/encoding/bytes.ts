/** Byte conversions. This is the only module outside the codecs that uses Buffer, for its native speed. */
import { Buffer } from "./native/buffer.ts";

const encoder = new TextEncoder();
const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

function view(bytes: Uint8Array): Buffer {
  return bytes instanceof Buffer
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Uninitialised bytes, perhaps a slice of a shared pool: the caller must fill all of them. */
export function allocateBytes(length: number): Uint8Array {
  return Buffer.allocUnsafe(length);
}

export function utf8(text: string): Uint8Array {
  return encoder.encode(text);
}

/** @returns undefined when the bytes are not UTF-8. */
export function utf8Text(bytes: Uint8Array): string | undefined {
  try {
    return strictDecoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/** One character per byte (ISO 8859-1), the form in which bytes serve as a Map key. */
export function latin1Text(bytes: Uint8Array): string {
  return latin1Part(bytes, 0, bytes.length);
}

/** An array of character codes for each length up to 20. Such a text is made faster here than in native code. */
const CODES: readonly number[][] = Array.from({ length: 21 }, (_, length) =>
  Array.from({ length }, () => 0),
);

/** Like {@link latin1Text}, for the bytes from `start` to `end`, which must be within them. */
export function latin1Part(bytes: Uint8Array, start: number, end: number): string {
  const codes = end - start < CODES.length ? CODES[end - start] : undefined;
  if (codes === undefined) return view(bytes).toString("latin1", start, end);
  for (let at = 0; at < codes.length; at++) codes[at] = bytes[start + at] ?? 0;
  return String.fromCharCode(...codes);
}

export function latin1(text: string): Uint8Array {
  return Buffer.from(text, "latin1");
}

export function hex(bytes: Uint8Array): string {
  return view(bytes).toString("hex");
}

export function base64url(bytes: Uint8Array): string {
  return view(bytes).toString("base64url");
}

/** @returns undefined for anything that is not canonical, unpadded base64url. */
export function fromBase64url(text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text, "base64url");
  return bytes.toString("base64url") === text ? bytes : undefined;
}

export function base64(bytes: Uint8Array): string {
  return view(bytes).toString("base64");
}

/** @returns undefined for anything that is not canonical, padded base64. */
export function fromBase64(text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text, "base64");
  return bytes.toString("base64") === text ? bytes : undefined;
}

/** Up to this length, a loop is faster than the call into native code. */
const LOOP_BYTES_MAX = 48;

/** Byte order, which is LevelDB's order. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  if (length > LOOP_BYTES_MAX) return Buffer.compare(a, b);
  for (let at = 0; at < length; at++) {
    if (a[at] !== b[at]) return (a[at] as number) < (b[at] as number) ? -1 : 1;
  }
  return Math.sign(a.length - b.length);
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0;
}

/** Whether `a` from `aAt` and `b` from `bAt` have the same `length` bytes. It makes no views. */
export function equalParts(
  a: Uint8Array,
  aAt: number,
  b: Uint8Array,
  bAt: number,
  length: number,
): boolean {
  if (length > LOOP_BYTES_MAX)
    return view(a).compare(b, bAt, bAt + length, aAt, aAt + length) === 0;
  for (let at = 0; at < length; at++) if (a[aAt + at] !== b[bAt + at]) return false;
  return true;
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat(parts);
}

export function copyBytes(bytes: Uint8Array): Uint8Array {
  return Buffer.from(bytes);
}

/**
 * Copies into a dedicated allocation, for long-lived data. A short pooled copy would keep its entire pool slab in
 * memory.
 */
export function copyUnpooled(bytes: Uint8Array): Uint8Array {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
