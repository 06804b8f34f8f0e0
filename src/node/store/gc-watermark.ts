import { isTimestamp, NO_TIMESTAMP } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import { damagedEntry, metaKey, encodeMeta, decodeMeta } from "./meta.ts";

const WATERMARK_KEY = metaKey("floor");

/**
 * The two timestamps that make tombstone GC safe on this replica. The write fence (`fence`): client writes at or below
 * it are rejected. The local GC watermark (`floor`): up to it, this replica has on disk everything that any replica
 * has, or a newer version. See docs/design/005-forgetting.md.
 */
export class GcWatermark {
  #fence: HlcTimestamp;
  #floor: HlcTimestamp;

  private constructor([fence, floor]: readonly [HlcTimestamp, HlcTimestamp]) {
    this.#fence = fence;
    this.#floor = floor;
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

  get floor(): HlcTimestamp {
    return this.#floor;
  }

  /** Takes effect immediately. It survives a restart once the returned write is on disk. */
  raise({
    fence = this.#fence,
    floor = this.#floor,
  }: Partial<Pick<GcWatermark, "fence" | "floor">>): StorageWrite {
    this.#fence = fence;
    this.#floor = floor;
    return { key: WATERMARK_KEY, value: encodeMeta(WATERMARK_KEY, [fence, floor]) };
  }
}

const NOTHING = [NO_TIMESTAMP, NO_TIMESTAMP] as const;

function parse(bytes: Uint8Array): readonly [HlcTimestamp, HlcTimestamp] {
  const value = decodeMeta(WATERMARK_KEY, bytes);
  const [fence, floor]: readonly unknown[] = Array.isArray(value) ? value : [];
  if (
    typeof fence === "number" &&
    isTimestamp(fence) &&
    typeof floor === "number" &&
    isTimestamp(floor)
  ) {
    return [fence, floor];
  }
  throw damagedEntry("GC watermark");
}
