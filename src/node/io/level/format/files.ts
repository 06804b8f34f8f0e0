import { readdir, type FileHandle } from "node:fs/promises";
import { DecodeError } from "../../../../core/encoding/codec.ts";
import { hasErrno } from "../../files/has-errno.ts";

// What the readers of LevelDB's logs, tables and manifest share. The node reads these files itself to verify and to
// salvage them, because LevelDB skips some damage silently and aborts on other damage.

/** One version of a key, in a log or a table. */
export interface Entry {
  /** One character per byte, so that strings compare like the keys. */
  readonly key: string;
  /** Of two versions, that with the higher sequence number is newer. */
  readonly sequence: number;
  /** undefined for a deletion marker. */
  readonly value: Uint8Array | undefined;
}

const PATTERNS = { table: /^\d+\.(ldb|sst)$/, log: /^\d+\.log$/ } as const;

/** The names of a database's tables or logs by their numbers, oldest first. */
export async function filesIn(
  database: string,
  kind: keyof typeof PATTERNS,
): Promise<ReadonlyMap<number, string>> {
  const names = (await readdir(database)).filter((name) => PATTERNS[kind].test(name));
  const files = names.map((name) => [Number.parseInt(name, 10), name] as const);
  return new Map(files.toSorted(([a], [b]) => a - b));
}

/** @param reusable is read into if it is large enough */
export async function readAt(
  file: FileHandle,
  offset: number,
  bytes: number,
  reusable?: Buffer,
): Promise<Buffer> {
  const fits = reusable !== undefined && reusable.length >= bytes;
  const buffer = fits ? reusable.subarray(0, bytes) : Buffer.allocUnsafe(bytes);
  for (let at = 0; at < bytes;) {
    const { bytesRead } = await file.read(buffer, at, bytes - at, offset + at);
    if (bytesRead === 0) throw new DecodeError("the file is truncated");
    at += bytesRead;
  }
  return buffer;
}

/**
 * Resolves to a DecodeError if the file's content is lost: malformed, missing, or in an unreadable sector. Other
 * errors, such as a lack of permissions or of file descriptors, say nothing about the content, and reject.
 */
export async function orDamage<T>(reading: Promise<T>): Promise<T | DecodeError> {
  try {
    return await reading;
  } catch (error) {
    if (error instanceof DecodeError) return error;
    if (hasErrno(error, "ENOENT")) return new DecodeError("the file is missing");
    if (hasErrno(error, "EIO")) return new DecodeError("the disk cannot read the file");
    throw error;
  }
}

export async function logsIn(database: string): Promise<readonly string[]> {
  return (await readdir(database)).filter((name) => name.endsWith(".log"));
}

/** Orders two keys of `Entry`, as their bytes compare. */
export function compareKeys(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
