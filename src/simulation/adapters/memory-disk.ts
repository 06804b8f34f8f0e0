import { copyBytes, EMPTY_BYTES, latin1Text } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import {
  StorageError,
  type ScanBounds,
  type Storage,
  type StoragePage,
} from "../../ports/storage.ts";
import { SortedEntries } from "./sorted-entries.ts";

/** Large enough never to fill. */
export const CAPACITY_BYTES = 2 ** 50;
const SPACE = {
  freeBytes: CAPACITY_BYTES,
  totalBytes: CAPACITY_BYTES,
  freeFiles: Infinity,
  totalFiles: Infinity,
};

interface User {
  state: "open" | "closed" | "killed";
}

/** A disk that never fails. It outlives the processes that open it, one at a time. */
export class MemoryDisk {
  /** Awaited for each fsync. */
  sync: () => Promise<void> = () => Promise.resolve();
  #entries = new SortedEntries();
  /** The process that has opened it last. */
  #user: User | undefined;

  /** @throws KvError `directory-in-use` */
  async open(): Promise<Storage> {
    if (this.#user?.state === "open")
      throw new KvError("directory-in-use", "the disk is open already");
    const user: User = (this.#user = { state: "open" });
    let last: Promise<unknown> = Promise.resolve();
    /** Reads do not wait for an fsync. Nothing settles for a process that was killed. */
    const call = async <T>(work: () => T, turn?: Promise<unknown>): Promise<T> => {
      if (user.state === "closed") throw new StorageError("io", "the storage is closed");
      await turn;
      return user.state === "killed" ? await new Promise<never>(() => {}) : work();
    };
    const inTurn = (work: () => void, sync: boolean): Promise<void> => {
      const done = call(work, sync ? last.then(() => this.sync()) : last);
      last = done.catch(() => undefined);
      return done;
    };
    const copyOf = (key: Uint8Array): Uint8Array | undefined => {
      const value = this.get(key);
      return value && copyBytes(value);
    };
    return {
      isDamaged: false,
      getMany: (keys) => call(() => keys.map(copyOf)),
      scan: (range, bounds) => call(() => pageOf(this.#entries.keysIn(range), bounds, copyOf)),
      scanKeys: (range, keysMax) =>
        call(() => {
          const keys = this.#entries.keysIn(range);
          return { keys: keys.slice(0, keysMax), ended: keys.length <= keysMax, damaged: false };
        }),
      batch: (writes, { sync }) =>
        inTurn(() => {
          for (const { key, value } of writes)
            this.#entries.set(latin1Text(key), value && copyBytes(value));
        }, sync),
      flush: () => inTurn(() => undefined, true),
      reopen: () => inTurn(() => undefined, false),
      space: () => call(() => SPACE),
      close: async () => {
        if (user.state === "open") user.state = "closed";
        await last;
      },
    };
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#entries.get(latin1Text(key));
  }

  copy(): MemoryDisk {
    const copy = new MemoryDisk();
    copy.#entries = this.#entries.copy();
    return copy;
  }

  /** Kills the process that has it open. Its unfinished batches are lost. */
  kill(): void {
    if (this.#user !== undefined) this.#user.state = "killed";
  }
}

/** The entries of the first keys, as far as the bounds allow. */
export function pageOf(
  keys: readonly Uint8Array[],
  { entriesMax, bytesMax }: ScanBounds,
  valueOf: (key: Uint8Array) => Uint8Array | undefined,
): StoragePage {
  const entries: { key: Uint8Array; value: Uint8Array }[] = [];
  let bytes = 0;
  for (const key of keys) {
    if (entries.length >= entriesMax || bytes > bytesMax) break;
    const value = valueOf(key) ?? EMPTY_BYTES;
    entries.push({ key, value });
    bytes += key.length + value.length;
  }
  return { entries, ended: entries.length === keys.length, damaged: false };
}
