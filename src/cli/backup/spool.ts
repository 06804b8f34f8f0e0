import { randomUUID } from "node:crypto";
import { open, rm, stat } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CliError } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import { openSource } from "../rows/source.ts";
import type { Shell } from "../shell.ts";
import type { OpenFile } from "./backup-file.ts";
import { BEGIN } from "./frame.ts";

/** Whether the path is stdin, a pipe or a device, which can be read only once and from the start. */
export async function isStream(path: string): Promise<boolean> {
  if (path === "-") return true;
  const found = await stat(path).catch(() => undefined);
  return found !== undefined && !found.isFile() && !found.isDirectory();
}

/**
 * Copies a stream into a temporary file, because a backup is read from its manifest at the end. The file is unlinked at
 * once, so that nothing is left behind even if the process is killed.
 */
export async function spool(path: string, shell: Shell): Promise<OpenFile> {
  // /dev/stdin cannot be opened if it is a socket, as it is under Node.js and systemd.
  await using source = await openSource(path === "/dev/stdin" ? "-" : path, shell);
  const temporary = join(tmpdir(), `kv-backup-${randomUUID()}`);
  let handle: FileHandle | undefined;
  try {
    handle = await open(temporary, "wx+", 0o600);
    await rm(temporary);
    let bytes = 0;
    for await (const chunk of source.chunks) {
      await handle.appendFile(chunk);
      const expected = BEGIN.subarray(bytes, bytes + chunk.length);
      bytes += chunk.length;
      // A stream that is not a backup may be endless. What was read is enough to reject it.
      if (!expected.equals(chunk.subarray(0, expected.length))) break;
    }
    return { handle, bytes };
  } catch (error) {
    await handle?.close();
    shell.signal.throwIfAborted();
    if (error instanceof CliError) throw error;
    const { exitCode, message } = fileError("write", temporary, error);
    const advice =
      "A backup from a pipe is buffered there. Set TMPDIR to a directory with enough free space.";
    throw new CliError(exitCode, message, advice);
  }
}
