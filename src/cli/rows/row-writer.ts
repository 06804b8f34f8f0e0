import type { PutOptions, RESTORE_START } from "../../client/calls/call-options.ts";
import type { WriteResult } from "../../client/responses/results.ts";
import { KvError } from "../../core/errors.ts";
import { exactExpiry } from "./exact-expiry.ts";
import type { RowClient, RowPutOptions } from "./row-client.ts";
import type { Content, Row } from "./row.ts";
import { unlessLease } from "../../client/prefix/spare-leases.ts";

export interface RowWriteOptions extends Pick<PutOptions, "w" | "durability"> {
  /** For all requests of a row together. */
  readonly timeoutMs: number;
  /** Also overwrites held leases. */
  readonly includeLeases?: boolean | undefined;
  /** Default: a random UUID. */
  readonly newWriteId?: () => string;
}

/** Limits what the writes of a row may replace. */
export type Guard = Pick<RowPutOptions, "context" | "ifAbsent" | "ifMatch" | typeof RESTORE_START>;

/** What to do with a key that already has a value. */
export type Existing = "replace" | "keep";

export type BucketRow = Row & { readonly bucket: string };

export interface RowResult {
  readonly retried: boolean;
  /** Nothing was written, because the row has expired. */
  readonly expired: boolean;
}

export function unexpiredOf({ contents }: Row, nowMs: number): readonly Content[] {
  const living = contents.filter(
    ({ expiresAt }) => expiresAt === undefined || Date.parse(expiresAt) > nowMs,
  );
  // If only tombstones remain beside expired values, writing them would delete newer data.
  const isOver = living.length < contents.length && living.every(({ value }) => value === null);
  return isOver ? [] : living;
}

/**
 * Replaces what a key holds by what its row holds. Where a bucket keeps siblings, the key is read first, and
 * all writes of the row send the context of that read. So they supersede what was there and not each other,
 * whatever the bucket does with writes that have no context.
 */
export class RowWriter {
  readonly #client: RowClient;
  readonly #options: RowWriteOptions;
  /** Buckets that keep a single version: there is no context to read. */
  readonly #single = new Set<string>();

  constructor(client: RowClient, options: RowWriteOptions) {
    this.#client = client;
    this.#options = options;
  }

  write(row: BucketRow): Promise<RowResult> {
    return this.#write(row, undefined);
  }

  /** Writes under the caller's guard, without reading the key. */
  writeGuarded(row: BucketRow, guard: Guard): Promise<RowResult> {
    return this.#write(row, guard);
  }

  async #write(row: BucketRow, explicit: Guard | undefined): Promise<RowResult> {
    const { bucket } = row;
    const contents = unexpiredOf(row, this.#client.now());
    if (contents.length === 0) return { retried: false, expired: true };
    const deadline = this.#client.timeouts.now() + this.#options.timeoutMs;
    const leftMs = () => Math.max(1, deadline - this.#client.timeouts.now());
    const guard = explicit ?? { context: await this.#contextOf(row, leftMs()) };
    const count = contents.length;
    if (guard.context === undefined && count > 1) {
      const detail = `bucket '${bucket}' keeps a single version of each key, but the row has ${count} siblings`;
      throw new KvError("bucket-mode-unfit", detail);
    }
    let retried = false;
    for (const [stored, content] of contents.entries()) {
      try {
        const { attempts } = await this.#store(row, content, { timeoutMs: leftMs(), ...guard });
        retried ||= attempts > 1;
      } catch (error) {
        throw stored === 0 ? error : cutShort(error, `${stored} of ${count} siblings are stored`);
      }
    }
    return { retried, expired: false };
  }

  async #contextOf({ key, bucket }: BucketRow, timeoutMs: number): Promise<string | undefined> {
    if (this.#single.has(bucket)) return undefined;
    const { context } = await this.#client.get(key, { bucket, timeoutMs });
    if (context === undefined) this.#single.add(bucket);
    return context;
  }

  async #store(
    { key, bucket }: BucketRow,
    { value, contentType, contentEncoding, ...end }: Content,
    sent: Guard & Pick<RowPutOptions, "timeoutMs">,
  ): Promise<WriteResult> {
    const { w, durability, includeLeases, newWriteId } = this.#options;
    const writeId = newWriteId?.();
    const options = { bucket, w, durability, writeId, contentType, contentEncoding, ...sent };
    const expiry = exactExpiry(end, this.#client.now());
    const put = (guard = {}): Promise<WriteResult> =>
      this.#client.put(key, value, { ...options, ...expiry, ...guard });
    if (
      includeLeases === true ||
      sent.ifAbsent === true ||
      (sent.context ?? sent.ifMatch) !== undefined
    )
      return put();
    const written = await unlessLease(put);
    if (written !== undefined) return written;
    throw new KvError(
      "condition-unmet",
      "the key is a held lock, which is not overwritten without --include-leases",
    );
  }
}

/** Adds to a sibling's error how many earlier siblings were stored. */
function cutShort(error: unknown, before: string): unknown {
  if (!(error instanceof KvError)) return error;
  const { code, message, data, outcome } = error;
  return new KvError(code, `${before}; ${message}`, { ...data, outcome }, { cause: error });
}
