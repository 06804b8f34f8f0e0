import type { KeyVersion, KvClient } from "../../client/client.ts";
import { contentsOf, etagOf, type ReadResult } from "../../client/responses/reading.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { msOfTimestamp } from "../../core/hlc.ts";
import { timestampOfEtag } from "../../core/version/etag.ts";
import { exactExpiry } from "../rows/exact-expiry.ts";
import type { RowClient } from "../rows/row-client.ts";
import type { Guard } from "../rows/row-writer.ts";
import type { ChangedKey } from "./changed-keys.ts";
import {
  decide,
  isSameState,
  restorable,
  WRITTEN_MEANWHILE,
  type Decision,
  type Stored,
} from "./decide.ts";

/** How often an `lww` key's concurrent write is put back before the rollback only reports it. */
const PUT_BACKS_MAX = 3;

export interface RollbackOptions {
  readonly bucket: string;
  readonly mode: string;
  /** The target, as an absolute moment. */
  readonly to: string;
  readonly dryRun: boolean;
  /** An R that sees every acknowledged write. */
  readonly r: number | undefined;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

export interface RollbackClient extends Pick<RowClient, "get" | "now" | "put"> {
  readonly lookups: Pick<KvClient, "get" | "history">;
}

export type KeyResult = { readonly key: Uint8Array } & (
  | Decision
  | { readonly action: "failed"; readonly error: KvError }
);

/**
 * Rolls back single keys. A write of another client that arrives meanwhile stays:
 *
 * - In a `strong` bucket, the write is conditional on the version that was read.
 * - In a `siblings` bucket, it has that read's causal context, so the other write becomes a sibling.
 * - An `lww` bucket cannot check and write in one step. But its history has the write that came in between, even one
 *   that lost at once, so that write is put back.
 */
export class KeyRollback {
  /** The time of its earliest write, by the clock of the node that dated it. */
  firstWriteMs: number | undefined;
  readonly #options: RollbackOptions;
  readonly #client: RollbackClient;

  constructor(options: RollbackOptions, client: RollbackClient) {
    this.#options = options;
    this.#client = client;
  }

  async run(changed: ChangedKey): Promise<KeyResult> {
    const { key } = changed;
    try {
      return { key, ...(await this.#rollBack(changed)) };
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      return { key, action: "failed", error };
    }
  }

  async #rollBack(changed: ChangedKey): Promise<Decision> {
    const { bucket, dryRun, mode, r, timeoutMs, to } = this.#options;
    const { key, base = to } = changed;
    const past = await this.#readAt(key, base);
    const present = await this.#client.get(key, { bucket, r, timeoutMs });
    const decision = decide(changed, { past, present, nowMs: this.#client.now() });
    if (dryRun || (decision.action !== "restore" && decision.action !== "delete")) return decision;
    const conflict = (reason: string): Decision => ({ ...decision, action: "conflict", reason });
    const [first, ...siblings] = decision.to;
    const guard = guardOf(mode, present);
    let written: Written;
    try {
      written = await this.#put(key, first, guard);
    } catch (error) {
      // After an attempt with an unknown outcome, the condition may have failed because of that attempt.
      if (!hasCode(error, "condition-unmet") || error.outcome === "unknown") throw error;
      return conflict(WRITTEN_MEANWHILE);
    }
    try {
      // With the same context, siblings replace what was read, and not each other.
      for (const sibling of siblings) await this.#put(key, sibling, guard);
      if (mode === "siblings" && !(await this.#holdsOnly(key, decision.to)))
        return conflict(`${WRITTEN_MEANWHILE}, beside or over the restored value`);
      const since = changed.newest.etag;
      const reason = mode === "lww" ? await this.#putBack(key, { since, written }) : undefined;
      return reason === undefined ? decision : conflict(reason);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      const detail = `the key was written, but not checked for a concurrent write, so look at its history; ${error.message}`;
      throw new KvError(error.code, detail, error.data, { cause: error });
    }
  }

  async #holdsOnly(key: Uint8Array, values: readonly Stored[]): Promise<boolean> {
    const { bucket, r, timeoutMs } = this.#options;
    const stored = contentsOf(await this.#client.get(key, { bucket, r, timeoutMs }));
    const nowMs = this.#client.now();
    return isSameState(restorable(stored, nowMs), restorable(values, nowMs));
  }

  /**
   * Restores the write that an `lww` write has replaced unseen, if there is one.
   *
   * @param first `since` is the ETag of the version that the write was meant to replace
   * @returns why the key is not rolled back; undefined if it is
   */
  async #putBack(
    key: Uint8Array,
    first: { readonly since: string; readonly written: Written },
  ): Promise<string | undefined> {
    let { since, written } = first;
    for (let round = 0; ; round++) {
      const other = await this.#otherWrite(written, { key, since });
      if (other === undefined && round === 0) return undefined;
      if (other === undefined || other.isCurrent) return WRITTEN_MEANWHILE;
      if (round === PUT_BACKS_MAX)
        return `${WRITTEN_MEANWHILE}, and that version, ${other.etag}, is overwritten`;
      const [lost] = restorable(
        contentsOf(await this.#readAt(key, other.etag)),
        this.#client.now(),
      );
      since = written.etag ?? other.etag;
      written = await this.#put(key, lost, {});
    }
  }

  /** The newest version after `since` that is not of this write. */
  async #otherWrite(
    { writeId }: Written,
    { key, since }: { readonly key: Uint8Array; readonly since: string },
  ): Promise<KeyVersion | undefined> {
    const { bucket, signal, timeoutMs } = this.#options;
    for await (const one of this.#client.lookups.history(key, { bucket, since, signal, timeoutMs }))
      if (one.writeId !== writeId) return one;
    return undefined;
  }

  #readAt(key: Uint8Array, at: string): Promise<ReadResult> {
    const { bucket, signal, timeoutMs } = this.#options;
    return this.#client.lookups.get(key, { bucket, at, signal, timeoutMs });
  }

  async #put(key: Uint8Array, stored: Stored | undefined, guard: Guard): Promise<Written> {
    const { bucket, timeoutMs } = this.#options;
    const { value = null, contentType, contentEncoding, expiresAt } = stored ?? {};
    // A value that was permanent must not get the bucket's default TTL.
    const expiry = exactExpiry({ expiresAt, ttlSeconds: null }, this.#client.now());
    const options = { bucket, timeoutMs, contentType, contentEncoding, ...expiry, ...guard };
    const written = await this.#client.put(key, value, options);
    const timestamp = timestampOfEtag(written.etag ?? "");
    if (timestamp !== undefined)
      this.firstWriteMs = Math.min(this.firstWriteMs ?? Infinity, msOfTimestamp(timestamp));
    return written;
  }
}

interface Written {
  readonly writeId: string;
  readonly etag: string | undefined;
}

function guardOf(mode: string, present: ReadResult): Guard {
  if (mode === "siblings") return { context: present.context };
  if (mode !== "strong") return {};
  return present.kind === "absent" ? { ifAbsent: true } : { ifMatch: etagOf(present) };
}
