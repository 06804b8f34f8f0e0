/** A limit against decompression bombs: a small value can expand to gigabytes. */
const DECOMPRESSED_BYTES_MAX = 4 * 1024 * 1024;

export interface Decompressed {
  readonly value: Uint8Array;
  /** Whether decompression stopped at the limit. */
  readonly isTruncated: boolean;
}

/** @returns undefined if the encoding is unsupported or the value is not valid in it */
export async function decompressed(
  value: Uint8Array<ArrayBuffer>,
  encoding: string,
): Promise<Decompressed | undefined> {
  const format = /^(x-)?gzip$/i.test(encoding)
    ? "gzip"
    : /^deflate$/i.test(encoding)
      ? "deflate"
      : "";
  if (format === "") return undefined;
  const parts: BlobPart[] = [];
  let bytes = 0;
  const reader = new Blob([value])
    .stream()
    .pipeThrough(new DecompressionStream(format))
    .getReader();
  try {
    for (;;) {
      const { done, value: part } = await reader.read();
      if (done) break;
      parts.push(part);
      bytes += part.length;
      if (bytes < DECOMPRESSED_BYTES_MAX) continue;
      await reader.cancel();
      break;
    }
  } catch {
    return undefined;
  }
  return {
    value: new Uint8Array(await new Blob(parts).arrayBuffer()),
    isTruncated: bytes >= DECOMPRESSED_BYTES_MAX,
  };
}
