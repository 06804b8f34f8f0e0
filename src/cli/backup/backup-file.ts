import { open, stat } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import { BEGIN, END_BYTES, manifestPlace } from "./frame.ts";
import type { Place } from "./frame.ts";
import { FORMAT, manifestOf } from "./manifest.ts";
import type { Block, Manifest } from "./manifest.ts";
import { sha256Of, decompress } from "./compression.ts";

/** A million blocks take less. */
const MANIFEST_BYTES_MAX = 512 * 1024 * 1024;
/** A block ends with the row that makes it long enough. One has up to 32 values of a MiB, whose bytes JSON may write as six. */
const BLOCK_BYTES_MAX = 256 * 1024 * 1024;

export interface OpenFile {
  readonly handle: FileHandle;
  readonly bytes: number;
}

/** What is in a backup cannot be trusted. */
export class Damaged extends CliError {
  constructor(message: string, advice?: string) {
    super(EXIT.checkFailed, message, advice);
  }
}

/** A backup that is complete, as far as its manifest can tell. */
export class BackupFile implements AsyncDisposable {
  readonly path: string;
  readonly bytes: number;
  readonly manifest: Manifest;
  readonly #handle: FileHandle;

  private constructor(
    path: string,
    { bytes, manifest, handle }: { bytes: number; manifest: Manifest; handle: FileHandle },
  ) {
    this.path = path;
    this.bytes = bytes;
    this.manifest = manifest;
    this.#handle = handle;
  }

  /** @throws CliError that tells whether it is no backup, cut short, damaged, or written by a later kv */
  static async open(path: string): Promise<BackupFile> {
    return BackupFile.from(path, await opened(path));
  }

  /** Like {@link open}, for a file that is open already. It takes over the handle. @param path for messages */
  static async from(path: string, { handle, bytes }: OpenFile): Promise<BackupFile> {
    try {
      const manifest = await manifestIn(path, { handle, bytes });
      return new BackupFile(path, { bytes, manifest, handle });
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /** The rows of a block. @throws Damaged */
  async rowsOf(block: Block): Promise<readonly string[]> {
    const packed = await this.check(block);
    const text = await decompress(packed, BLOCK_BYTES_MAX).catch((error: unknown) => {
      throw new Damaged(`'${this.path}' cannot be unpacked: ${String(error)}`);
    });
    return text.toString().trimEnd().split("\n");
  }

  /** @returns the packed bytes. @throws Damaged unless they are what was written */
  async check(block: Block): Promise<Buffer> {
    const packed = await read(this.path, this.#handle, block);
    if (sha256Of(packed) === block.sha256) return packed;
    const what = `${block.rows} rows of bucket '${block.bucket}'`;
    throw new Damaged(
      `'${this.path}' is damaged: ${what}, from byte ${block.at} on, are not as they were written`,
      "Copy the file again from where it came from, or take another backup.",
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#handle.close();
  }
}

async function opened(path: string): Promise<OpenFile> {
  try {
    const found = await stat(path);
    if (found.isDirectory()) {
      throw new CliError(EXIT.usage, `'${path}' is a folder: name a backup in it`);
    }
    if (!found.isFile()) {
      throw new CliError(
        EXIT.usage,
        `'${path}' is a pipe or a device: save the backup to a file first`,
      );
    }
    return { handle: await open(path), bytes: found.size };
  } catch (error) {
    throw error instanceof CliError ? error : fileError("read", path, error);
  }
}

async function manifestIn(path: string, { handle, bytes }: OpenFile): Promise<Manifest> {
  const begin = await read(path, handle, { at: 0, bytes: Math.min(bytes, BEGIN.length) });
  if (bytes === 0 || !begin.equals(BEGIN.subarray(0, bytes))) {
    throw new CliError(EXIT.usage, `'${path}' is no backup that kv backup has written`);
  }
  const endAt = Math.max(0, bytes - END_BYTES);
  const place = manifestPlace(await read(path, handle, { at: endAt, bytes: bytes - endAt }));
  if (place === undefined) {
    throw new Damaged(
      `'${path}' is cut short or damaged: its end is missing`,
      "Was it copied while it was written, or was the disk full? Copy it again, or take another backup.",
    );
  }
  if (place.at + place.bytes !== endAt) {
    throw new Damaged(`'${path}' is damaged: bytes are missing in its middle`);
  }
  const packed = await read(path, handle, place);
  const text = sha256Of(packed) === place.sha256 && (await decompress(packed, MANIFEST_BYTES_MAX));
  const manifest = text === false ? undefined : manifestOf(JSON.parse(text.toString()));
  if (manifest === undefined) throw new Damaged(`'${path}' is damaged: its manifest is unreadable`);
  if (manifest.format <= FORMAT) return manifest;
  const { release } = manifest;
  throw new CliError(EXIT.usage, `'${path}' was written by a later kv (${release}): use that one`);
}

async function read(
  path: string,
  handle: FileHandle,
  { at, bytes }: Omit<Place, "sha256">,
): Promise<Buffer> {
  try {
    const buffer = Buffer.alloc(bytes);
    const { bytesRead } = await handle.read(buffer, 0, bytes, at);
    return buffer.subarray(0, bytesRead);
  } catch (error) {
    throw fileError("read", path, error);
  }
}
