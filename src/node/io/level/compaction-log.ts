import { open } from "node:fs/promises";
import { join } from "node:path";
import { hasErrno } from "../files/has-errno.ts";

/** The files in which LevelDB notes what it does; it begins a new one each time the database is opened. */
const LOGS = { last: "LOG", "second-last": "LOG.old" } as const;
const TAIL_BYTES = 64 * 1024;

/**
 * Whether a process that used the database ended during a compaction, because it was killed or LevelDB aborted.
 * Call it before opening the database, which starts a new log.
 */
export async function endedCompacting(database: string, run: keyof typeof LOGS): Promise<boolean> {
  const lines = (await tail(join(database, LOGS[run]))).split("\n");
  const begun = lines.findLastIndex((line) => /\bCompacting \d+@\d+ \+ \d+@\d+ files/.test(line));
  const ended = lines.findLastIndex((line) => /\bcompacted to: /.test(line));
  return begun > ended;
}

/** Empty when there is no such file. */
async function tail(path: string): Promise<string> {
  let file;
  try {
    file = await open(path, "r");
  } catch (error) {
    if (hasErrno(error, "ENOENT")) return "";
    throw error;
  }
  try {
    const { size } = await file.stat();
    const start = Math.max(0, size - TAIL_BYTES);
    const { buffer, bytesRead } = await file.read(Buffer.alloc(TAIL_BYTES), 0, TAIL_BYTES, start);
    return buffer.toString("latin1", 0, bytesRead);
  } finally {
    await file.close();
  }
}
