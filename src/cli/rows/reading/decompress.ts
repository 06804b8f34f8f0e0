import { pipeline, type Duplex } from "node:stream";
import * as zlib from "node:zlib";
import { CliError, EXIT } from "../../exit-code.ts";
import type { Peeked } from "./peeked.ts";
import { zstdFrames, ZstdFramingError } from "./zstd-frames.ts";

interface Compression {
  readonly name: string;
  /** The first bytes of such a file. */
  readonly magic: Buffer;
  /** undefined if this version of Node.js cannot decompress it. */
  readonly open: (() => Duplex) | undefined;
}

/** Node.js has it from 22.15 on. */
const zstd = (zlib as { createZstdDecompress?: () => Duplex }).createZstdDecompress;
const COMPRESSIONS: readonly Compression[] = [
  { name: "gzip", magic: Buffer.from([0x1f, 0x8b]), open: () => zlib.createGunzip() },
  { name: "zstd", magic: Buffer.from([0x28, 0xb5, 0x2f, 0xfd]), open: zstd },
];
const MAGIC_BYTES_MAX = 4;

/** @returns the stream's compression; undefined if it has none, or one that this version of Node.js cannot decompress */
export async function compressionOf(peeked: Peeked): Promise<Compression | undefined> {
  const begin = await peeked.look((head, isAll) =>
    head.length >= MAGIC_BYTES_MAX || isAll ? head : undefined,
  );
  return COMPRESSIONS.find(
    ({ magic, open }) =>
      open !== undefined && begin?.subarray(0, magic.length).equals(magic) === true,
  );
}

/** @throws CliError when the data is damaged */
export async function* decompressed(
  chunks: AsyncIterable<Uint8Array>,
  { name, open }: Compression,
): AsyncGenerator<Uint8Array> {
  if (open === undefined) throw new Error(`${name} cannot be decompressed`);
  try {
    for await (const part of name === "zstd" ? zstdFrames(chunks) : [chunks])
      yield* through<Uint8Array>(part, open());
  } catch (error) {
    if (!isDamage(error)) throw error;
    throw new CliError(EXIT.usage, `the ${name} data is damaged or truncated (${error.message})`);
  }
}

function isDamage(error: unknown): error is Error {
  if (error instanceof ZstdFramingError) return true;
  const hasCode = error instanceof Error && "errno" in error && "code" in error;
  return hasCode && /^(?:Z_|ZSTD_)/.test(String(error.code));
}

/** An error of either stream ends the reading. */
export function through<T>(chunks: AsyncIterable<Uint8Array>, stream: Duplex): AsyncIterable<T> {
  pipeline(chunks, stream, () => undefined);
  return stream as AsyncIterable<T>;
}
