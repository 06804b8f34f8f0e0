import { ByteReader, DecodeError } from "../../../../core/encoding/codec.ts";

/** The densest element copies 64 bytes and takes 3. */
const EXPANSION_MAX = 22;
/** A literal of more than 60 bytes has its length in the 1 to 4 bytes after its tag. */
const SHORT_LITERAL_MAX = 60;
/** Kinds of element. The fourth, 3, is a copy with a distance of 4 bytes. */
const [LITERAL, COPY_1_BYTE, COPY_2_BYTES] = [0, 1, 2];

/**
 * Decompresses Snappy's raw format (`format_description.txt` in google/snappy).
 *
 * The uncompressed size, a varint, is followed by elements. The low 2 bits of an element's tag byte give its kind:
 *
 *     kind        upper 6 bits of the tag                   after the tag
 *     0 literal   length - 1                                the bytes
 *     1 copy      distance's high 3 bits │ length - 4       distance's low byte
 *     2 copy      length - 1                                distance, 2 bytes
 *     3 copy      length - 1                                distance, 4 bytes
 *
 * A copy repeats `length` bytes of the output, starting `distance` bytes back.
 *
 * @throws DecodeError
 */
export function uncompress(compressed: Uint8Array): Buffer {
  const input = new ByteReader(compressed);
  const size = input.varint();
  if (size > compressed.length * EXPANSION_MAX) throw new DecodeError("impossible Snappy length");
  const output = Buffer.allocUnsafe(size);
  let at = 0;
  while (!input.ended) {
    const tag = input.u8();
    const length = readLength(input, tag);
    const end = at + length;
    if (end > size) throw new DecodeError("Snappy data exceeds its length");
    if (kindOf(tag) === LITERAL) {
      output.set(input.bytes(length), at);
      at = end;
      continue;
    }
    const distance = readDistance(input, tag);
    if (distance === 0 || distance > at) throw new DecodeError("a Snappy copy has no source");
    // Byte by byte, because a copy may overlap its source.
    for (; at < end; at++) output[at] = output[at - distance] ?? 0;
  }
  if (at !== size) throw new DecodeError("Snappy data ends early");
  return output;
}

function kindOf(tag: number): number {
  return tag & 3;
}

function readLength(input: ByteReader, tag: number): number {
  if (kindOf(tag) === COPY_1_BYTE) return ((tag >> 2) & 7) + 4;
  const length = (tag >> 2) + 1;
  const isLongLiteral = kindOf(tag) === LITERAL && length > SHORT_LITERAL_MAX;
  return isLongLiteral ? littleEndian(input, length - SHORT_LITERAL_MAX) + 1 : length;
}

function readDistance(input: ByteReader, tag: number): number {
  if (kindOf(tag) === COPY_1_BYTE) return ((tag >> 5) << 8) | input.u8();
  return littleEndian(input, kindOf(tag) === COPY_2_BYTES ? 2 : 4);
}

function littleEndian(input: ByteReader, bytes: number): number {
  let value = 0;
  for (let i = 0; i < bytes; i++) value += input.u8() * 256 ** i;
  return value;
}
