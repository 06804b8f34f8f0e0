import { open, realpath, rename, rm, stat, type FileHandle } from "node:fs/promises";
import { dirname } from "node:path";
import { hasErrno } from "../../node/io/files/has-errno.ts";
import { makeFolder } from "../../node/io/files/folders.ts";
import { syncDirectory } from "../../node/io/files/sync-directory.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "./file-error.ts";

/** Permissions for a new file, and for directories created for it. */
interface Modes {
  readonly file: number;
  /** Other users read the file too, so its owner and mode are preserved. */
  readonly isShared?: boolean;
  readonly folder: number;
}

/**
 * Replaces a file atomically: writes a draft beside it, then renames the draft. The draft also acts as a lock, so that
 * neither of two concurrent changes is lost.
 * @param change reads the old text, and returns the new one
 */
export async function changeFile(
  path: string,
  change: () => Promise<string>,
  modes: Modes,
): Promise<void> {
  const target = await targetOf(path);
  const draft = `${target}.lock`;
  const handle = await lock(draft, path, modes);
  try {
    if (modes.isShared === true) await keepReaders(target, handle, modes.file);
    await handle.writeFile(await change());
    await handle.sync();
    await handle.close();
    await rename(draft, target);
  } catch (error) {
    await handle.close();
    await rm(draft, { force: true });
    throw error instanceof CliError ? error : fileError("write", path, error);
  }
  // Outside the try block: after the rename, a draft belongs to the next writer and must not be removed.
  await syncDirectory(dirname(target)).catch((error: unknown) => {
    throw fileError("write", path, error);
  });
}

/** A link is followed, not replaced: some users keep their files elsewhere. */
async function targetOf(path: string): Promise<string> {
  try {
    return await realpath(path);
  } catch (error) {
    if (hasErrno(error, "ENOENT")) return path;
    throw fileError("write", path, error);
  }
}

/**
 * Keeps the old file's owner and mode: a node may not run as the user who changes its files. A new file gets its mode
 * whatever the umask, which may be meant for the secrets beside it.
 */
async function keepReaders(old: string, draft: FileHandle, mode: number): Promise<void> {
  const was = await stat(old).catch((error: unknown) => {
    if (hasErrno(error, "ENOENT")) return undefined;
    throw error;
  });
  if (was === undefined) return draft.chmod(mode);
  const { uid, gid } = await draft.stat();
  if (uid !== was.uid || gid !== was.gid) await draft.chown(was.uid, was.gid);
  await draft.chmod(was.mode);
}

async function lock(draft: string, path: string, modes: Modes): Promise<FileHandle> {
  try {
    await makeFolder(dirname(draft), modes.folder);
    return await open(draft, "wx", modes.file);
  } catch (error) {
    if (!hasErrno(error, "EEXIST")) throw fileError("write", path, error);
    throw new CliError(
      EXIT.usage,
      `another kv is changing ${path}, or was killed while it did`,
      `If no other kv is running, remove ${draft} and try again.`,
    );
  }
}
