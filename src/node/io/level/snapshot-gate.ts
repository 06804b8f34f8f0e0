import type { Level } from "level";
import { assert } from "../../../core/assert.ts";
import { SerialQueue } from "../../background/serial-queue.ts";

type Snapshot = ReturnType<Level["snapshot"]>;

/**
 * Keeps LevelDB 1.20 from reviving overwritten and deleted values (google/leveldb#320).
 *
 * **The fault.** A compaction keeps an overwritten version if the version above it is newer than the oldest snapshot.
 * It may end an output table between the two. A later compaction can then move the table with the newer version down a
 * level and leave the other, so that a lookup finds the older version first.
 *
 * **The invariant.** Whenever LevelDB switches memtables, every open snapshot includes all writes in the old memtable.
 *
 * **Why it suffices.** Entries reach tables only through a switch, or through recovery, when no snapshot is open. A
 * snapshot taken after a switch includes all writes before it. So no open snapshot is ever older than an entry of a
 * table, whenever a compaction starts and whatever started it. A compaction therefore keeps only the newest version of
 * each key, and has nothing to split. A flush does keep every version, but in a single table, which it places in level
 * 1 or 2 only if no table of that level or above overlaps its keys.
 *
 * **Why it holds.** LevelDB switches in two places: before it applies a write, if the memtable is full, and at the
 * start of `compactRange`. The gate runs these one at a time, so between the end of one write and the next switch
 * nothing enters the memtable. Only a snapshot taken before the last write ended can miss a write; call it stale.
 * The binding takes a snapshot for each `get`, `getMany`, `has`, `hasMany`, `clear` and iterator. Of those we use two:
 *
 * - `getMany` takes its snapshot in the call, and releases it before it settles. It runs in {@link read}, and nothing
 *   that may switch starts while a stale read is in progress.
 * - An iterator's snapshot lasts for one synchronous call of {@link openIterators}. No write starts during that call,
 *   so a switch during it belongs to an operation that started earlier, after the last write had ended.
 *
 * **Progress.** Reads never wait for the gate. A write waits only for reads that began before the previous write ended,
 * so later reads cannot starve it. The queue has one entry per caller that awaits a write, flush or compaction.
 */
export class SnapshotGate {
  readonly #mayBeFull: () => boolean;
  readonly #queue = new SerialQueue();
  #endedWrites = 0;
  /** The reads in progress that began after the last write ended, and those that began before. */
  #currentReads = 0;
  #staleReads = 0;
  #onNoStaleReads: (() => void) | undefined;
  #isRunning = false;

  /** @param mayBeFull false only if the memtable is certain to have room, so that the next write does not switch it */
  constructor(mayBeFull: () => boolean) {
    this.#mayBeFull = mayBeFull;
  }

  /** @param read holds a snapshot until it settles, and must not wait for a write */
  async read<T>(read: () => Promise<T>): Promise<T> {
    const endedWrites = this.#endedWrites;
    this.#currentReads += 1;
    try {
      return await read();
    } finally {
      // If a write has ended meanwhile, it has moved this read to the stale count.
      if (endedWrites === this.#endedWrites) this.#currentReads -= 1;
      else this.#endStaleRead();
    }
  }

  /** Writes run in the order of their calls. */
  write(write: () => Promise<void>): Promise<void> {
    return this.#queue.run(async () => {
      // Without stale reads a switch is harmless, so one is assumed, and the memtable's size is not even queried.
      const maySwitch = this.#staleReads === 0 || this.#mayBeFull();
      if (maySwitch && this.#staleReads > 0) await this.#waitForStaleReads();
      this.#begin({ maySwitch });
      try {
        await write();
      } finally {
        // A failed write may have been applied too.
        this.#isRunning = false;
        this.#endedWrites += 1;
        this.#staleReads += this.#currentReads;
        this.#currentReads = 0;
      }
    });
  }

  /** @param start makes LevelDB switch memtables, and settles only once no later write can precede that switch */
  switchMemtable<T>(start: () => Promise<T>): Promise<T> {
    return this.#queue.run(async () => {
      if (this.#staleReads > 0) await this.#waitForStaleReads();
      this.#begin({ maySwitch: true });
      try {
        return await start();
      } finally {
        this.#isRunning = false;
      }
    });
  }

  /** Resolves when the writes and switches requested so far have ended. */
  idle(): Promise<void> {
    return this.#queue.run(() => Promise.resolve());
  }

  #endStaleRead(): void {
    this.#staleReads -= 1;
    if (this.#staleReads === 0) this.#onNoStaleReads?.();
  }

  async #waitForStaleReads(): Promise<void> {
    await new Promise<void>((resolve) => (this.#onNoStaleReads = resolve));
    this.#onNoStaleReads = undefined;
  }

  #begin({ maySwitch }: { readonly maySwitch: boolean }): void {
    assert(!this.#isRunning, "two LevelDB writes or memtable switches overlap");
    assert(!maySwitch || this.#staleReads === 0, "a stale snapshot is open at a memtable switch");
    this.#isRunning = true;
  }
}

/**
 * Opens iterators that see one state of the database and hold no snapshot, so that a scan of any length neither breaks
 * the invariant of {@link SnapshotGate} nor delays a write. Every iterator must be opened this way.
 *
 * LevelDB reads the snapshot's sequence number when it creates an iterator, and never again. From then on the iterator
 * keeps its view by pinning the memtables and tables of that moment.
 *
 * @param open passes the snapshot to each iterator, and to nothing else: a `getMany` would use it after its release
 */
export function openIterators<T>(db: Pick<Level, "snapshot">, open: (snapshot: Snapshot) => T): T {
  const snapshot = db.snapshot();
  // Each step of an iterator calls these, and `ref` throws once the snapshot is closed.
  snapshot.ref = snapshot.unref = (): void => {};
  try {
    return open(snapshot);
  } finally {
    // Without references, the snapshot is released before `close` returns.
    void snapshot.close();
  }
}
