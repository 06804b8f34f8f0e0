import { createReadStream } from "node:fs";
import { addAbortSignal } from "node:stream";
import { CliError, EXIT } from "../../exit-code.ts";
import { fileError } from "../../files/file-error.ts";
import type { Shell } from "../../shell.ts";

/**
 * A value never names a file: a script that stores foreign text could be given the name of a secret. But up to 0.12.0
 * `@FILE` did, and a script that relies on that must not store the name instead.
 *
 * @param instead how to store a file
 * @throws CliError for a value that begins with `@`
 */
export function checkNotFileName(value: string, instead: string): void {
  if (!value.startsWith("@")) return;
  throw new CliError(
    EXIT.usage,
    "a value that begins with @ needs -- before it; nothing was stored",
    `To store that text, put -- after the options. To store a file, use: ${instead}`,
  );
}

/** @param file undefined: stdin */
export async function readInput(
  file: string | undefined,
  { bytesMax, tooLarge }: { readonly bytesMax: number; readonly tooLarge: Error },
  { stdin, signal }: Shell,
): Promise<Uint8Array> {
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
