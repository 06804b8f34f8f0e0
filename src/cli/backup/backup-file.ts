import { open, stat, type FileHandle } from "node:fs/promises";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import { BEGIN, END_BYTES, manifestPlace, type Place } from "./frame.ts";
import { FORMAT, manifestOf, type Block, type Manifest } from "./manifest.ts";
import { sha256Of, decompress } from "./compression.ts";

/** Enough for the manifest of a million blocks. */
const MANIFEST_BYTES_MAX = 512 * 1024 * 1024;
/** A block can overshoot its target size by one row: up to 32 values of 1 MiB, at up to six bytes of JSON per byte. */
const BLOCK_BYTES_MAX = 256 * 1024 * 1024;

export interface OpenFile {
  readonly handle: FileHandle;
  readonly bytes: number;
}

/** The backup is corrupt or incomplete. */
export class Damaged extends CliError {
  constructor(message: string, advice?: string) {
    super(EXIT.checkFailed, message, advice);
  }
}

/** An open backup file with a valid manifest. Its blocks are verified when they are read. */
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

  /** @throws CliError if the file is not a backup, is truncated or damaged, or was written by a newer kv */
  static async open(path: string): Promise<BackupFile> {
    return BackupFile.from(path, await opened(path));
  }

  /** Like {@link open}, for a file that is already open. Takes ownership of the handle. @param path for messages */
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
    const compressed = await this.check(block);
    const text = await decompress(compressed, BLOCK_BYTES_MAX).catch((error: unknown) => {
      throw new Damaged(`'${this.path}' cannot be decompressed: ${String(error)}`);
    });
    return text.toString().trimEnd().split("\n");
  }

  /** @returns the compressed bytes. @throws Damaged if they do not match their checksum */
  async check(block: Block): Promise<Buffer> {
    const compressed = await read(this.path, this.#handle, block);
    if (sha256Of(compressed) === block.sha256) return compressed;
    const what = `${block.rows} rows of bucket '${block.bucket}'`;
    throw new Damaged(
      `'${this.path}' is damaged: ${what}, starting at byte ${block.at}, do not match their checksum`,
      "Copy the file again from its source, or take another backup.",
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
      throw new CliError(
        EXIT.usage,
        `'${path}' is a directory: name one of the backup files in it`,
      );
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
    throw new CliError(EXIT.usage, `'${path}' is not a backup written by kv backup`);
  }
  const endAt = Math.max(0, bytes - END_BYTES);
  const place = manifestPlace(await read(path, handle, { at: endAt, bytes: bytes - endAt }));
  if (place === undefined) {
    throw new Damaged(
      `'${path}' is truncated or damaged: its end is missing`,
      "It may have been copied while it was being written, or the disk was full. Copy it again, or take another backup.",
    );
  }
  if (place.at + place.bytes !== endAt) {
    throw new Damaged(`'${path}' is damaged: bytes are missing in its middle`);
  }
  const compressed = await read(path, handle, place);
  const text =
    sha256Of(compressed) === place.sha256 && (await decompress(compressed, MANIFEST_BYTES_MAX));
  const manifest = text === false ? undefined : manifestOf(JSON.parse(text.toString()));
  if (manifest === undefined) throw new Damaged(`'${path}' is damaged: its manifest is unreadable`);
  if (manifest.format <= FORMAT) return manifest;
  const { release } = manifest;
  throw new CliError(
    EXIT.usage,
    `'${path}' was written by a newer kv (${release}): use that release of kv to read it`,
  );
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
