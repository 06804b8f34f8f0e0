import { concatBytes, EMPTY_BYTES } from "./bytes.ts";
import { DecodeError, u32At, type ByteWriter } from "./codec.ts";
import { crc32 } from "./hash.ts";

/**
 * A message on a peer connection:
 *
 *     length of correlation and payload, 4 | CRC-32 of both, 4 | correlation, 4 | payload
 *
 * A response repeats the correlation of its request. Frames have a checksum of their own because TCP's lets one
 * corrupt packet in some millions pass, and a flipped bit in a timestamp or an epoch would go unnoticed.
 */
export interface Frame {
  readonly correlation: number;
  readonly payload: Uint8Array;
}

const CRC_AT = 4;
const CRC_SEED = 0;
/** The offset of the bytes that the length and the CRC-32 cover: the correlation and the payload. */
const CHECKED_AT = 8;
const CORRELATION_BYTES = 4;

/** Appends one frame, whose payload is what `encode` appends. */
export function appendFrame(
  writer: ByteWriter,
  correlation: number,
  encode: (writer: ByteWriter) => void,
): void {
  const start = writer.length;
  // Placeholders for the length and the CRC-32.
  writer.u32(0);
  writer.u32(0);
  writer.u32(correlation);
  encode(writer);
  const checkedAt = start + CHECKED_AT;
  writer.patchU32(start, writer.length - checkedAt);
  writer.patchU32(start + CRC_AT, writer.crc32(CRC_SEED, checkedAt));
}

/**
 * Cuts a stream of chunks into frames. A payload that lies within one chunk is a view of it; one that spans
 * several chunks is joined once, when all of it has arrived.
 */
export class FrameSplitter {
  readonly #payloadBytesMax: number;
  #chunks: Uint8Array[] = [];
  /** Bytes of the first chunk that have been consumed. */
  #at = 0;
  /** Unconsumed bytes in all chunks. */
  #available = 0;

  constructor({ payloadBytesMax }: { payloadBytesMax: number }) {
    this.#payloadBytesMax = payloadBytesMax;
  }

  /**
   * Whether a frame has arrived only in part, provided that `next` has returned undefined since the last `push`. Before
   * that, it is also true for complete frames that have not been taken.
   */
  get hasPartialFrame(): boolean {
    return this.#available > 0;
  }

  push(chunk: Uint8Array): void {
    if (chunk.length === 0) return;
    this.#chunks.push(chunk);
    this.#available += chunk.length;
  }

  /**
   * @returns the next complete frame, or undefined until more data arrives
   * @throws DecodeError on a corrupt or oversized frame, after which the connection cannot be trusted
   */
  next(): Frame | undefined {
    if (this.#available < CHECKED_AT) return undefined;
    const checkedBytes = u32At(this.#head(CHECKED_AT), this.#at);
    const payloadBytes = checkedBytes - CORRELATION_BYTES;
    if (payloadBytes < 0 || payloadBytes > this.#payloadBytesMax) {
      throw new DecodeError(
        `a payload of ${payloadBytes} bytes, 0 to ${this.#payloadBytesMax} fit`,
      );
    }
    const frameBytes = CHECKED_AT + checkedBytes;
    if (this.#available < frameBytes) return undefined;
    const head = this.#head(frameBytes);
    const checkedAt = this.#at + CHECKED_AT;
    const end = this.#at + frameBytes;
    if (crc32(head, CRC_SEED, checkedAt, end) !== u32At(head, this.#at + CRC_AT)) {
      throw new DecodeError("a frame is corrupt");
    }
    const payload = head.subarray(checkedAt + CORRELATION_BYTES, end);
    const frame = { correlation: u32At(head, checkedAt), payload };
    this.#at = end;
    this.#available -= frameBytes;
    if (this.#at === head.length) {
      this.#chunks.shift();
      this.#at = 0;
    }
    return frame;
  }

  /** The first chunk, joined with the rest if needed to have `bytes` bytes from `#at` on. */
  #head(bytes: number): Uint8Array {
    const first = this.#chunks[0] ?? EMPTY_BYTES;
    if (first.length - this.#at >= bytes) return first;
    const joined = concatBytes([first.subarray(this.#at), ...this.#chunks.slice(1)]);
    this.#chunks = [joined];
    this.#at = 0;
    return joined;
  }
}
