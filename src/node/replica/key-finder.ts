import type { Failure } from "../../core/response.ts";
import { compareBytes } from "../../core/encoding/bytes.ts";
import { boundsIn } from "../../core/listing/key-range.ts";
import type { KeyRange } from "../../core/listing/key-range.ts";
import { mergePages } from "../../core/listing/merge-pages.ts";
import type { OrderedPage, PageEntry } from "../../core/listing/merge-pages.ts";
import { keyOfRecordKey, parseRecordKey } from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Storage } from "../../ports/storage.ts";

/** Partitions read at a time for one list. */
const SCANS_MAX = 64;
/** How often a list reads further in partitions that hold more than their share of the page's keys. */
const EXTENSIONS_MAX = 64;
/** In how many of them it reads further at a time. */
const EXTENDED_MAX = 16;

export interface KeyQuery {
  readonly range: KeyRange;
  readonly partitions: readonly number[];
  readonly keysMax: number;
  /** Called before each read. @returns why there must not be any more. */
  readonly refusal: () => Failure | undefined;
}

export interface FoundKeys {
  /** The first keys of the range, in the order of the keys themselves: at least one, unless there is none. */
  readonly keys: readonly RecordKey[];
  /** There are no more. */
  readonly ended: boolean;
}

/** What is known of one partition's keys: those read so far, and whether these are all. */
interface Run extends OrderedPage<RecordKey> {
  readonly partition: number;
}

/**
 * Finds the first keys of a range over many partitions, without reading what is stored for them. It reads a little
 * way into each partition, and knows all keys up to the last one of the partition that was read least far.
 */
export class KeyFinder {
  readonly #storage: Pick<Storage, "scanKeys">;

  constructor({ storage }: { readonly storage: Pick<Storage, "scanKeys"> }) {
    this.#storage = storage;
  }

  /** @throws StorageError */
  async find(asked: KeyQuery): Promise<FoundKeys | Failure> {
    const { partitions, keysMax } = asked;
    const share = keysMax / partitions.length;
    // The keys of a page are spread over the partitions by hash: few have many more than their share.
    const runKeys = Math.ceil(share + 3 * Math.sqrt(share)) + 2;
    const runs = new Map<number, Run>(
      partitions.map((partition) => [partition, { partition, entries: [], ended: false }]),
    );
    let open = [...runs.values()];
    for (let extensions = 0; ; extensions++) {
      const failure = await this.#extend(runs, open, { ...asked, runKeys });
      if (failure !== undefined) return failure;
      const all = [...runs.values()];
      const { entries, through } = mergePages(all);
      open = shortest(all);
      if (entries.length < keysMax && open.length > 0 && extensions < EXTENSIONS_MAX) continue;
      const keys = entries.slice(0, keysMax).flatMap(({ values }) => values);
      return { keys, ended: through === undefined && keys.length === entries.length };
    }
  }

  /** Reads a little further in each of the `open` runs. @returns the failure, if there was one. */
  async #extend(
    runs: Map<number, Run>,
    open: readonly Run[],
    { range, refusal, runKeys }: KeyQuery & { readonly runKeys: number },
  ): Promise<Failure | undefined> {
    for (let at = 0; at < open.length; at += SCANS_MAX) {
      const failure = refusal();
      if (failure !== undefined) return failure;
      const some = open.slice(at, at + SCANS_MAX);
      const read = await Promise.all(
        some.map(async (run) => {
          const after = run.entries.at(-1)?.key ?? range.after;
          const page = await this.#storage.scanKeys(
            boundsIn({ ...range, after }, run.partition),
            runKeys,
          );
          const further = page.damaged ? undefined : entriesOf(page.keys);
          if (further === undefined) return undefined;
          return { ...run, entries: [...run.entries, ...further], ended: page.ended };
        }),
      );
      for (const run of read) {
        if (run === undefined) return DAMAGED;
        runs.set(run.partition, run);
      }
    }
    return undefined;
  }
}

/** @returns undefined when something is stored whose very key cannot be read. */
function entriesOf(keys: readonly Uint8Array[]): readonly PageEntry<RecordKey>[] | undefined {
  const entries: PageEntry<RecordKey>[] = [];
  for (const bytes of keys) {
    const address = parseRecordKey(bytes);
    if (address === undefined) return undefined;
    entries.push({ key: keyOfRecordKey(address), value: address });
  }
  return entries;
}

/** The runs that were read least far: they decide where the page ends. */
function shortest(runs: readonly Run[]): Run[] {
  return runs
    .filter(({ ended }) => !ended)
    .toSorted((a, b) => compareBytes(lastOf(a), lastOf(b)))
    .slice(0, EXTENDED_MAX);
}

function lastOf({ entries }: Run): Uint8Array {
  return entries.at(-1)?.key ?? new Uint8Array();
}

export const DAMAGED: Failure = { kind: "refused", reason: "damaged-record" };
