// Splits zstd data into its frames (RFC 8878, section 3.1). The decompressor of Node.js 22, and of earlier releases of
// 24 and 26, silently stops after the first frame, and takes a truncated frame for a complete one.

const MAGIC = 0xfd_2f_b5_28;
/** The low four bits may have any value. */
const SKIPPABLE_MAGIC = 0x18_4d_2a_50;
const SKIP_BYTES_MAX = 64 * 1024;
const RLE_BLOCK = 1;

export class FramingError extends Error {}

/** Any frame may come first: `pzstd` begins with a skippable one. */
export function isZstd(begin: Buffer): boolean {
  return begin.length >= 4 && (begin.readUInt32LE() === MAGIC || isSkippable(begin));
}

function isSkippable(magic: Buffer): boolean {
  return (magic.readUInt32LE() & ~0xf) === SKIPPABLE_MAGIC;
}

/** Read each frame to its end before requesting the next. @throws FramingError, also from a frame */
export async function* zstdFrames(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<AsyncIterable<Uint8Array>> {
  const input = new Input(chunks);
  while (await input.has(1)) {
    const magic = await input.take(4);
    if (magic.readUInt32LE() === MAGIC) yield frame(magic, input);
    else if (isSkippable(magic)) await skipFrame(input);
    else throw new FramingError("other data follows the last frame");
  }
}

async function* frame(magic: Buffer, input: Input): AsyncGenerator<Uint8Array> {
  const descriptor = await input.take(1);
  const flags = descriptor.readUInt8();
  yield Buffer.concat([magic, descriptor, await input.take(headerBytesOf(flags))]);
  for (let isLast = false; !isLast;) {
    const header = await input.take(3);
    const fields = header.readUIntLE(0, 3);
    isLast = (fields & 1) !== 0;
    const bytes = ((fields >> 1) & 3) === RLE_BLOCK ? 1 : fields >> 3;
    yield Buffer.concat([header, await input.take(bytes)]);
  }
  const hasChecksum = (flags & 0x04) !== 0;
  if (hasChecksum) yield await input.take(4);
}

/** The length of the fields that follow a frame's descriptor. */
function headerBytesOf(flags: number): number {
  const isSingleSegment = (flags & 0x20) !== 0;
  const windowBytes = isSingleSegment ? 0 : 1;
  const dictionaryIdBytes = [0, 1, 2, 4][flags & 3] ?? 0;
  const contentSizeBytes = [isSingleSegment ? 1 : 0, 2, 4, 8][flags >> 6] ?? 0;
  return windowBytes + dictionaryIdBytes + contentSizeBytes;
}

async function skipFrame(input: Input): Promise<void> {
  for (let left = (await input.take(4)).readUInt32LE(); left > 0; left -= SKIP_BYTES_MAX)
    await input.take(Math.min(left, SKIP_BYTES_MAX));
}

class Input {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #unread: Buffer = Buffer.alloc(0);

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  async has(bytes: number): Promise<boolean> {
    while (this.#unread.length < bytes) {
      const next = await this.#chunks.next();
      if (next.done === true) return false;
      this.#unread = Buffer.concat([this.#unread, next.value]);
    }
    return true;
  }

  async take(bytes: number): Promise<Buffer> {
    if (!(await this.has(bytes))) throw new FramingError("unexpected end of file");
    const taken = this.#unread.subarray(0, bytes);
    this.#unread = this.#unread.subarray(bytes);
    return taken;
  }
}
