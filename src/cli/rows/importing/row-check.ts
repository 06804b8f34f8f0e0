import { TTL_SECONDS_MAX } from "../../../core/version/version.ts";
import { checkContentHeader } from "../../../core/version/content-header.ts";
import { keyName } from "../../output/json-bytes.ts";
import type { NodeClock } from "../node-clock.ts";
import type { Entry } from "../reading/entry.ts";
import type { Choice } from "../reading/reading.ts";
import type { RowBuckets } from "../row-buckets.ts";
import { unexpiredOf } from "../row-writer.ts";
import { malformed, parseRow, withExplicitExpiries, type Content } from "../row.ts";
import { oversizedValue, Unstorable, type UnstorableKind } from "../unstorable.ts";
import type { SeenKeys } from "./seen-keys.ts";
import type { CheckedRow } from "./unclear-expiry.ts";

/** The buckets of a longer list are not looked up. */
const BUCKETS_MAX = 100;

export interface CheckFlags extends Pick<Choice, "expiresColumn" | "ttlColumn"> {
  readonly dropFarExpiries?: boolean;
  readonly keepLast?: boolean;
  readonly missingTtl?: "default" | "none";
  readonly skip?: readonly UnstorableKind[];
}

/** What the live rows of one bucket ask of it. */
export interface BucketDemands {
  /** The rows that get its default TTL. */
  inheriting: number;
  /** The rows that may be from an old export; see {@link CheckedRow}. */
  unclear: number;
  valueBytesMax: number;
  siblingsMax: number;
}

interface Modules {
  readonly buckets: RowBuckets;
  readonly clock: NodeClock;
  /** undefined: repeated keys are not looked for. */
  readonly seen: SeenKeys | undefined;
  /** The rows are JSON, with all their fields. */
  readonly mayBeExport: boolean;
}

/** Decides what becomes of each row. The preview, the check and the import all use it, so that they agree. */
export class RowCheck {
  /** Rows that will be stored, and those of them to which the file gives an expiry. */
  live = 0;
  expiring = 0;
  expired = 0;
  repeated = 0;
  readonly skipped = new Map<UnstorableKind, number>();
  readonly demands = new Map<string, BucketDemands>();
  readonly #flags: CheckFlags;
  readonly #modules: Modules;

  constructor(flags: CheckFlags, modules: Modules) {
    this.#flags = flags;
    this.#modules = modules;
  }

  /** @returns undefined if the user has asked to skip such a row. @throws if the row is refused */
  readonly rowOf = (entry: Entry): CheckedRow | undefined => {
    try {
      return this.#accept(entry);
    } catch (error) {
      if (!(error instanceof Unstorable && this.#flags.skip?.includes(error.kind))) throw error;
      this.skipped.set(error.kind, (this.skipped.get(error.kind) ?? 0) + 1);
      return undefined;
    }
  };

  #accept(entry: Entry): CheckedRow {
    const { buckets, clock, seen, mayBeExport } = this.#modules;
    const nowMs = clock.now();
    const { ttlColumn, expiresColumn, missingTtl } = this.#flags;
    const read = parseRow(entry.fields());
    const bucket = buckets.of(read.bucket);
    // In a column of expiries, an empty cell means that there is none.
    const hasExpiries = (ttlColumn ?? expiresColumn) !== undefined;
    const { key, contents } =
      hasExpiries || missingTtl === "none" ? withExplicitExpiries(read) : read;
    const isExpiryUnclear =
      mayBeExport &&
      missingTtl === undefined &&
      read.bucket !== undefined &&
      contents.some(lacksExpiry);
    const storable = contents.map((it) => this.#storable(it, nowMs));
    const row = { bucket, key, contents: storable, entry, isExpiryUnclear };
    const live = unexpiredOf(row, nowMs);
    const repeat = seen?.add(row, entry.where);
    if (repeat?.isEqual === false) {
      const detail = `the key ${keyName(key)} repeats that of ${repeat.where}`;
      if (this.#flags.keepLast !== true) {
        const advice =
          "Choose a key column that is unique, or add --keep-last to let later rows win.";
        throw malformed(`${detail}, with other content`, advice);
      }
      // An expired row is not written, so the earlier one would stay.
      if (live.length === 0) throw malformed(`${detail}, but has expired: remove both rows`);
    }
    if (repeat !== undefined) this.repeated += 1;
    this.#count(row, live);
    return row;
  }

  /** Applies the limits of the nodes, which would otherwise refuse the row after others were written. */
  #storable(content: Content, nowMs: number): Content {
    const { value, contentType, contentEncoding, expiresAt } = content;
    const oversized = oversizedValue(value?.length ?? 0);
    if (oversized !== undefined) throw oversized;
    if (contentType !== undefined) checkContentHeader("contentType", contentType);
    if (contentEncoding !== undefined) checkContentHeader("contentEncoding", contentEncoding);
    if (expiresAt === undefined || Date.parse(expiresAt) <= nowMs + TTL_SECONDS_MAX * 1000)
      return content;
    if (this.#flags.dropFarExpiries === true)
      return { ...content, expiresAt: undefined, ttlSeconds: null };
    throw malformed(
      `the expiry ${expiresAt} is more than 10 years away, which is the longest TTL`,
      "--drop-far-expiries stores such rows without an expiry.",
    );
  }

  #count({ bucket, isExpiryUnclear }: CheckedRow, live: readonly Content[]): void {
    if (live.length === 0) return void (this.expired += 1);
    const expires = live.some(
      ({ expiresAt, ttlSeconds }) => expiresAt !== undefined || typeof ttlSeconds === "number",
    );
    this.live += 1;
    if (expires) this.expiring += 1;
    if (this.demands.size >= BUCKETS_MAX && !this.demands.has(bucket)) return;
    const demands = this.demands.getOrInsertComputed(bucket, () => ({
      inheriting: 0,
      unclear: 0,
      valueBytesMax: 0,
      siblingsMax: 0,
    }));
    if (live.some(lacksExpiry)) demands[isExpiryUnclear ? "unclear" : "inheriting"] += 1;
    demands.siblingsMax = Math.max(demands.siblingsMax, live.length);
    for (const { value } of live)
      demands.valueBytesMax = Math.max(demands.valueBytesMax, value?.length ?? 0);
  }
}

function lacksExpiry({ value, expiresAt, ttlSeconds }: Content): boolean {
  return value !== null && (expiresAt ?? ttlSeconds) === undefined;
}
