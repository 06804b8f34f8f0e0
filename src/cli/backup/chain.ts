import { dirname, join } from "node:path";
import { CliError, EXIT } from "../exit-code.ts";
import type { Shell } from "../shell.ts";
import { BackupFile, Damaged } from "./backup-file.ts";
import { newestAt } from "./folder.ts";
import { isStream, spool } from "./spool.ts";

/** A backup and the earlier backups that it depends on, oldest first. */
export class Chain implements AsyncDisposable {
  readonly files: readonly BackupFile[];
  /** The requested backup. */
  readonly last: BackupFile;

  private constructor(needed: readonly BackupFile[], last: BackupFile) {
    this.files = [...needed, last];
    this.last = last;
  }

  /** @throws CliError if one of the files is missing, incomplete, or a different backup */
  static async open(path: string): Promise<Chain> {
    const last = await BackupFile.open(path);
    const needed: BackupFile[] = [];
    try {
      for (const { file, id } of last.manifest.needs) {
        needed.push(await openNeeded(last, join(dirname(path), file), id));
      }
      return new Chain(needed, last);
    } catch (error) {
      await closeAll([...needed, last]);
      throw error;
    }
  }

  /** Opens a backup argument: a file, a directory (its newest backup), a pipe, or `-` for stdin. */
  static async named(path: string, shell: Shell): Promise<Chain> {
    if (!(await isStream(path))) return Chain.open(await newestAt(path));
    const last = await BackupFile.from(path, await spool(path, shell));
    const needed = last.manifest.needs.map(({ file }) => `'${file}'`);
    if (needed.length === 0) return new Chain([], last);
    await last[Symbol.asyncDispose]();
    throw new CliError(
      EXIT.usage,
      `'${path}' is an incremental backup, and a pipe cannot supply the earlier backups that it needs`,
      `Save it to a file in the same directory as ${needed.join(", ")}, and name that file.`,
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return closeAll(this.files);
  }
}

async function openNeeded(last: BackupFile, path: string, id: string): Promise<BackupFile> {
  const why = `'${last.path}' has only what changed since '${path}'`;
  let found: BackupFile;
  try {
    found = await BackupFile.open(path);
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    throw new Damaged(`${why}: ${error.message}`, error.advice);
  }
  if (found.manifest.id === id) return found;
  await found[Symbol.asyncDispose]();
  throw new Damaged(`${why}, but another backup has that name now`);
}

async function closeAll(files: readonly BackupFile[]): Promise<void> {
  for (const file of files) await file[Symbol.asyncDispose]();
}
