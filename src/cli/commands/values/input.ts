import { createReadStream } from "node:fs";
import { stat } from "node:fs/promises";
import { addAbortSignal } from "node:stream";
import { CliError, EXIT } from "../../exit-code.ts";
import { fileError } from "../../files/file-error.ts";
import type { Shell } from "../../shell.ts";

const READABLE_BY_OTHERS = 0o044;

/**
 * A script that stores foreign text without `--` can be given the name of a token file, and would publish it.
 *
 * @param instead the command that stores the file on purpose
 * @throws CliError if the value `@FILE` names a file that only its owner can read
 */
export async function checkNotPrivate(word: string, instead: string): Promise<void> {
  // Reading it reports why it cannot be found.
  const found = await stat(word.slice(1)).catch(() => undefined);
  if (found?.isFile() !== true || (found.mode & READABLE_BY_OTHERS) !== 0) return;
  throw new CliError(
    EXIT.usage,
    `the value '${word}' names a file that only its owner can read, so it may be a secret; nothing was stored`,
    `To store that file, use: ${instead}. To store a text that begins with @, put -- before the arguments.`,
  );
}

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
