import { randomUUID } from "node:crypto";
import { linkSync } from "node:fs";
import { readFile, rm, writeFile } from "node:fs/promises";
import process from "node:process";
import { KvError } from "../../core/errors.ts";
import { hasErrno } from "../../node/io/files/has-errno.ts";
import { fileError } from "../files/file-error.ts";
import { commandOf } from "./process-command.ts";

interface Holder {
  readonly pid: number;
  readonly command: string;
  /** The URLs that the holder serves, separated by a comma and a space. */
  readonly serves: string;
}

/** The lock files of this process. Any other lock with its id was left by a crashed process that had the same id. */
const OWNED_LOCKS = new Set<string>();

/** Held by the one `kv dev` that runs on a directory. The lock of a crashed one is taken over. */
export class DevLock {
  readonly #file: string;

  private constructor(file: string) {
    this.#file = file;
  }

  /** @throws KvError `directory-in-use`, naming the holder. */
  static async acquire(file: string, serves: string): Promise<DevLock> {
    const holder: Holder = { pid: process.pid, command: commandOf(process.pid) ?? "", serves };
    const draft = `${file}.${randomUUID()}`;
    await writeFile(draft, `${JSON.stringify(holder)}\n`).catch((error: unknown) => {
      throw fileError("write", draft, error);
    });
    try {
      // A hard link appears atomically with its content, so no reader sees a partly written lock.
      while (!linked(draft, file)) {
        const other = await holderOf(file);
        if (other !== undefined && isAlive(other, file)) {
          throw new KvError(
            "directory-in-use",
            `kv dev is already running here as process ${other.pid} and serves ${other.serves}; ` +
              `stop it (Ctrl-C there, or kill ${other.pid}) or use another --data`,
          );
        }
        await rm(file, { force: true });
      }
      OWNED_LOCKS.add(file);
      return new DevLock(file);
    } finally {
      await rm(draft, { force: true });
    }
  }

  /** @returns undefined unless a running `kv dev` holds the lock */
  static async servedUrls(file: string): Promise<readonly string[] | undefined> {
    const holder = await holderOf(file);
    return holder !== undefined && isAlive(holder, file) ? holder.serves.split(", ") : undefined;
  }

  async release(): Promise<void> {
    OWNED_LOCKS.delete(this.#file);
    await rm(this.#file, { force: true });
  }
}

function isAlive({ pid, command }: Holder, file: string): boolean {
  return pid === process.pid ? OWNED_LOCKS.has(file) : commandOf(pid) === command;
}

/** Synchronous, so that no other caller finds the lock before it is in `OWNED_LOCKS`. */
function linked(from: string, to: string): boolean {
  try {
    linkSync(from, to);
    return true;
  } catch (error) {
    if (hasErrno(error, "EEXIST")) return false;
    throw error;
  }
}

/** undefined: released meanwhile, or not written by us. */
async function holderOf(file: string): Promise<Holder | undefined> {
  try {
    const { pid, command, serves } = JSON.parse(await readFile(file, "utf8")) as Partial<Holder>;
    return pid === undefined || command === undefined || typeof serves !== "string"
      ? undefined
      : { pid, command, serves };
  } catch {
    return undefined;
  }
}
