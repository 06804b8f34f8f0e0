/** A small value may unpack into gigabytes. */
const UNPACKED_BYTES_MAX = 4 * 1024 * 1024;

export interface Decompressed {
  readonly value: Uint8Array;
  /** There is more, which was left packed. */
  readonly isCut: boolean;
}

/** @returns undefined: browsers cannot unpack it, or it is not packed like this */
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
      if (bytes < UNPACKED_BYTES_MAX) continue;
      await reader.cancel();
      break;
    }
  } catch {
    return undefined;
  }
  return {
    value: new Uint8Array(await new Blob(parts).arrayBuffer()),
    isCut: bytes >= UNPACKED_BYTES_MAX,
  };
}
