// Real LevelDB against a Map, with write buffers so small that it compacts all the time, while scans and lookups are in
// progress. The seed fixes the operations; LevelDB's threads decide how they interleave.
import { setTimeout } from "node:timers/promises";
import { Level } from "level";
import { expect, onTestFinished, test, vi } from "vitest";
import { LevelStorage } from "../../../src/node/io/level/level-storage.ts";
import type { StorageWrite } from "../../../src/ports/storage.ts";
import { seededBytes, splitKeys } from "../../support/leveldb.ts";
import { SEED } from "../../support/seed.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const KEYS = Array.from({ length: 24 }, (_, i) => Buffer.from(`k${String(i).padStart(3, "0")}`));
const ALL = { after: Buffer.from("k"), before: Buffer.from("l") };
const ROUNDS = 5;
const BATCHES_PER_ROUND = 40;
const VALUE_BYTES = 100_000;
/** How long a slow `getMany` holds its snapshot, unless the round ends first. Writes may wait for it. */
const SLOW_LOOKUP_MS = 500;

/** The version of each key; 0 if it is absent. */
type State = readonly number[];

class Model {
  readonly failures: string[] = [];
  /** The state after each batch that has been started. */
  readonly #states: State[] = [KEYS.map(() => 0)];
  #acknowledged = 0;
  #versions = 0;
  readonly #random: (bytes: number) => Buffer;

  constructor(seed: number) {
    this.#random = seededBytes(seed);
  }

  /** Writes each key several times, because tables can only be split between versions that are compacted together. */
  async write(storage: LevelStorage): Promise<void> {
    const state = [...(this.#states.at(-1) ?? [])];
    const at = this.below(KEYS.length);
    const writes = Array.from({ length: 1 + this.below(4) }, (): StorageWrite => {
      const value = this.below(5) === 0 ? undefined : this.#random(4 + this.below(2 * VALUE_BYTES));
      state[at] = value === undefined ? 0 : ++this.#versions;
      value?.writeUInt32BE(this.#versions);
      return { key: KEYS[at] ?? Buffer.of(), value };
    });
    const number = this.#states.push(state) - 1;
    await storage.batch(writes, { sync: false });
    this.#acknowledged = number;
  }

  /** A read must return one state, at least as new as the last batch that was acknowledged before it. */
  async check(name: string, read: () => Promise<State>): Promise<void> {
    const oldest = this.#acknowledged;
    const found = await read();
    const allowed = this.#states.slice(oldest);
    if (allowed.some((state) => state.every((version, i) => version === found[i]))) return;
    const wrong = KEYS.filter((_, i) => !allowed.some((state) => state[i] === found[i]));
    this.failures.push(`${name} after batch ${oldest} is wrong for [${wrong.join(", ")}]`);
  }

  below(limit: number): number {
    return this.#random(4).readUInt32BE() % limit;
  }
}

function versionOf(value: Uint8Array | undefined): number {
  return value === undefined ? 0 : Buffer.from(value.subarray(0, 4)).readUInt32BE();
}

async function lookUp(storage: LevelStorage): Promise<State> {
  return (await storage.getMany(KEYS)).map(versionOf);
}

async function scan(storage: LevelStorage, reverse: boolean): Promise<State> {
  const bounds = { entriesMax: KEYS.length, bytesMax: 2 ** 30 };
  const { entries } = await storage.scan({ ...ALL, reverse }, bounds);
  const values = new Map(entries.map(({ key, value }) => [Buffer.from(key).toString(), value]));
  return KEYS.map((key) => versionOf(values.get(key.toString())));
}

interface Opened {
  readonly storage: LevelStorage;
  readonly db: Level;
}

async function open(path: string, writeBufferBytes: number): Promise<Opened> {
  const opens = vi.spyOn(Level.prototype, "open");
  const storage = await LevelStorage.open(path, { writeBufferBytes });
  onTestFinished(() => storage.close());
  const db = opens.mock.contexts.at(-1);
  opens.mockRestore();
  if (!(db instanceof Level)) throw new Error("LevelDB was not opened");
  return { storage, db };
}

/** Starts a scan that keeps its iterator open until the writes of the round have ended, so they must not wait for it. */
function slowScan({ storage, db }: Opened, roundEnded: Promise<void>): Promise<State> {
  vi.spyOn(db, "iterator").mockImplementationOnce((options) => {
    const iterator = Level.prototype.iterator.call(db, options);
    const close = iterator.close.bind(iterator);
    iterator.close = () => roundEnded.then(close);
    return iterator;
  });
  return scan(storage, false);
}

/** Starts a `getMany` that holds its snapshot for as long as it would on a slow disk. */
function slowLookUp({ storage, db }: Opened, roundEnded: Promise<void>): Promise<State> {
  vi.spyOn(db, "getMany").mockImplementationOnce(async (keys) => {
    const snapshot = db.snapshot();
    await Promise.race([setTimeout(SLOW_LOOKUP_MS), roundEnded]);
    const values = await db.getMany(keys, { snapshot });
    await snapshot.close();
    return values;
  });
  return lookUp(storage);
}

async function runRound(opened: Opened, model: Model, slowRead: typeof slowScan): Promise<void> {
  const { storage, db } = opened;
  const round = new AbortController();
  const ended = new Promise<void>((resolve) =>
    round.signal.addEventListener("abort", () => resolve()),
  );
  const repeat = async (name: string, read: () => Promise<State>): Promise<void> => {
    while (!round.signal.aborted) await model.check(name, read);
  };
  const running = [
    repeat("getMany", () => lookUp(storage)),
    repeat("scan", () => scan(storage, false)),
    repeat("reverse scan", () => scan(storage, true)),
  ];
  for (let i = 0; i < BATCHES_PER_ROUND; i++) {
    if (i % 10 === 0) running.push(model.check("a slow read", () => slowRead(opened, ended)));
    await model.write(storage);
    // A split shows long before the wrong read to which it can lead.
    model.failures.push(...splitKeys(db).map((key) => `${key} is split over two tables`));
    if (model.below(10) === 0) running.push(storage.flush());
  }
  round.abort();
  await Promise.all(running);
  await model.check("the last getMany", () => lookUp(storage));
}

test.each([
  ["scans", 64 * 1024, slowScan],
  ["lookups", 64 * 1024, slowLookUp],
  // Here it is mostly `flush` that switches memtables.
  ["lookups", 4 * 1024 * 1024, slowLookUp],
])(
  `with slow %s and write buffers of %d bytes, reads are current and no key is split over tables (FC_SEED=${SEED})`,
  async (_, writeBufferBytes, slowRead) => {
    const path = temporaryFolder();
    const model = new Model(SEED);
    for (let round = 0; round < ROUNDS; round++) {
      const opened = await open(path, writeBufferBytes);
      await runRound(opened, model, slowRead);
      await opened.storage.close();
      expect([...new Set(model.failures)]).toEqual([]);
    }
  },
);
