import { assert } from "../../core/assert.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import { isTimestamp, NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import { damagedEntry, metaKey, encodeMeta, decodeMeta } from "./meta.ts";

const WATERMARK_KEY = metaKey("floor");

/** Every pass of the scrub with a fence above `above` has made this data directory flush what it compared. */
interface FlushedPasses {
  readonly directoryId: string;
  readonly above: HlcTimestamp;
}

/**
 * The two timestamps that make tombstone GC safe on this replica. The write fence (`fence`): client writes at or below
 * it are rejected. The local GC watermark (`local`): up to it, this replica has on disk everything that any replica
 * has, or a newer version. See docs/design/005-tombstone-gc.md.
 */
export class GcWatermark {
  #fence: HlcTimestamp;
  #local: HlcTimestamp;
  #registersAbove: HlcTimestamp | undefined;
  #siblingsAbove: HlcTimestamp | undefined;
  #flushed: FlushedPasses | undefined;

  private constructor([fence, local, registersAbove, siblingsAbove, flushed]: Stored) {
    this.#flushed = flushed;
    this.#siblingsAbove = siblingsAbove;
    this.#registersAbove = registersAbove;
    this.#fence = fence;
    this.#local = local;
  }

  /** @throws KvError `directory-damaged` */
  static async open(storage: Storage): Promise<GcWatermark> {
    const [bytes] = await storage.getMany([WATERMARK_KEY]);
    return new GcWatermark(bytes === undefined ? NOTHING : parse(bytes));
  }

  /** Every new write must have a higher timestamp. */
  get fence(): HlcTimestamp {
    return this.#fence;
  }

  get local(): HlcTimestamp {
    return this.#local;
  }

  /**
   * Only a watermark above this applies to registers. Earlier releases raised theirs without fencing ballots or
   * comparing all registers. undefined until the upgrade is finalised.
   */
  get registersAbove(): HlcTimestamp | undefined {
    return this.#registersAbove;
  }

  /** The same for `siblings` records, which releases up to 0.7.0 neither fenced nor always compared. */
  get siblingsAbove(): HlcTimestamp | undefined {
    return this.#siblingsAbove;
  }

  /** undefined until the upgrade is finalised. */
  get flushed(): FlushedPasses | undefined {
    return this.#flushed;
  }

  /** Takes effect immediately. It survives a restart once the returned write is on disk. */
  raise({
    fence = this.#fence,
    local = this.#local,
    registersAbove = this.#registersAbove,
    siblingsAbove = this.#siblingsAbove,
    flushed = this.#flushed,
  }: Partial<Omit<GcWatermark, "raise">>): StorageWrite {
    this.#fence = fence;
    this.#local = local;
    this.#registersAbove = registersAbove;
    this.#siblingsAbove = siblingsAbove;
    assert(siblingsAbove === undefined || registersAbove !== undefined, "registers come first");
    assert(flushed === undefined || siblingsAbove !== undefined, "siblings come first");
    this.#flushed = flushed;
    const stored = [fence, local, registersAbove, siblingsAbove, flushed].filter(
      (it) => it !== undefined,
    );
    return { key: WATERMARK_KEY, value: encodeMeta(WATERMARK_KEY, stored) };
  }
}

type Stored = readonly [
  fence: HlcTimestamp,
  local: HlcTimestamp,
  registersAbove?: HlcTimestamp,
  siblingsAbove?: HlcTimestamp,
  flushed?: FlushedPasses,
];

const NOTHING = [NO_TIMESTAMP, NO_TIMESTAMP] as const;

function parse(bytes: Uint8Array): Stored {
  const value = decodeMeta(WATERMARK_KEY, bytes);
  const [fence, local, registersAbove, siblingsAbove, flushed]: readonly unknown[] = Array.isArray(
    value,
  )
    ? value
    : [];
  if (!isStoredTimestamp(fence) || !isStoredTimestamp(local)) throw damagedEntry("GC watermark");
  if (!isStoredTimestamp(registersAbove)) return [fence, local];
  if (!isStoredTimestamp(siblingsAbove)) return [fence, local, registersAbove];
  const [directoryId, above] = ["directoryId", "above"].map((name) => fieldsOf(flushed)?.get(name));
  return typeof directoryId === "string" && isStoredTimestamp(above)
    ? [fence, local, registersAbove, siblingsAbove, { directoryId, above }]
    : [fence, local, registersAbove, siblingsAbove];
}

function isStoredTimestamp(value: unknown): value is HlcTimestamp {
  return typeof value === "number" && isTimestamp(value);
}
