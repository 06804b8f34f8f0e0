import { createReadStream } from "node:fs";
import { addAbortSignal } from "node:stream";
import { fileError } from "../../files/file-error.ts";
import type { Shell } from "../../shell.ts";

/** Reads `@FILE`, or stdin for `-`. */
export async function readInput(
  source: string,
  { bytesMax, tooLarge }: { readonly bytesMax: number; readonly tooLarge: Error },
  { stdin, signal }: Shell,
): Promise<Uint8Array> {
  const file = source === "-" ? undefined : source.slice(1);
  const chunks: Uint8Array[] = [];
  let length = 0;
  try {
    const stream = file === undefined ? stdin : createReadStream(file);
    for await (const chunk of addAbortSignal(signal, stream)) {
      const bytes: Uint8Array = Buffer.from(chunk as Uint8Array | string);
      length += bytes.length;
      if (length > bytesMax) break;
      chunks.push(bytes);
    }
  } catch (error) {
    throw file === undefined || signal.aborted ? error : fileError("read", file, error);
  }
  if (length > bytesMax) throw tooLarge;
  return Buffer.concat(chunks);
}
