import { RETRY_HORIZON_MS } from "../../core/attempts/attempt.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { RECENT_MS } from "../../core/version/recent-writes.ts";
import { refusalOf } from "../responses/response.ts";
import { textBytes } from "../text-bytes.ts";
import type { Call, KeyUse } from "./call.ts";

/** More keys than this have abandoned writes only in an outage of many minutes. The oldest are forgotten. */
const KEYS_MAX = 100_000;

export interface AbandonedWrite {
  readonly writeId: string;
  /** No later than its first attempt. */
  readonly sentAt: number;
  /** Sends it again as a retry, within this timeout. */
  readonly repeat: ((timeoutMs: number) => Promise<unknown>) | undefined;
}

interface Abandoned {
  writes: readonly AbandonedWrite[];
  readonly until: number;
}

/** The call that is about to be sent. */
interface NextWrite {
  readonly writeIds: readonly (string | undefined)[];
  readonly timeoutMs: number;
}

interface Modules {
  readonly now: () => number;
  readonly mintWriteId: () => string;
  /** Performs a call outside the order. */
  readonly perform: (call: Call<unknown>) => Promise<unknown>;
}

/**
 * The writes that have ended with the outcome `unknown`, and whose requests may still arrive.
 *
 * Invariant: for a minute after it has abandoned a write, the client sends no other write of that key until the nodes
 * know the abandoned one's id. Suppose that a gateway holds `put(k, A)` back beyond its timeout, and `put(k, B)` is then
 * acknowledged: A would arrive as a new write, and replace B. Once the nodes know its id, they apply it no more.
 *
 * - A `strong` bucket **cancels** A, so that it is never applied unless it already has been.
 * - The other modes cannot, so there A is **repeated**, but only if B is about to replace any value. Otherwise A could
 *   destroy what another client has written since it failed.
 */
export class AbandonedWrites {
  /** By path, the oldest first. */
  readonly #abandoned = new Map<string, Abandoned>();
  /** By path and write id, the oldest first: the id under which the application's own retry is sent. */
  readonly #cancelled = new Map<string, { readonly writeId: string; readonly until: number }>();
  readonly #modules: Modules;

  constructor(modules: Modules) {
    this.#modules = modules;
  }

  add({ path, overwrites }: KeyUse, write: AbandonedWrite): void {
    if (overwrites === undefined) return;
    const earlier = this.#abandoned.get(path)?.writes ?? [];
    if (earlier.some(({ writeId }) => writeId === write.writeId)) return;
    const own = overwrites === "always" ? write : { ...write, repeat: undefined };
    const until = this.#modules.now() + RETRY_HORIZON_MS;
    this.#abandoned.delete(path);
    this.#abandoned.set(path, { writes: [...earlier, own], until });
    this.#forgetOld(this.#abandoned);
  }

  get paths(): readonly string[] {
    return [...this.#abandoned.keys()];
  }

  /** The nodes know this id now. */
  remove(path: string, writeId: string | undefined): void {
    const abandoned = this.#abandoned.size === 0 ? undefined : this.#abandoned.get(path);
    if (abandoned === undefined) return;
    abandoned.writes = abandoned.writes.filter((write) => write.writeId !== writeId);
    if (abandoned.writes.length === 0) this.#abandoned.delete(path);
  }

  /** Whether a write of these keys must {@link settle} first. */
  precede(keys: readonly KeyUse[]): boolean {
    if (this.#abandoned.size === 0) return false;
    this.#forgetOld(this.#abandoned);
    return keys.some(({ path, access }) => access === "write" && this.#abandoned.has(path));
  }

  /** @throws KvError with the outcome `not-applied` if a late request could still undo the next write */
  async settle(keys: readonly KeyUse[], next: NextWrite): Promise<void> {
    const written = keys.filter(({ access }) => access === "write");
    const ends = await Promise.allSettled(written.map((key) => this.#settleKey(key, next)));
    const cause: unknown = ends.find((end) => end.status === "rejected")?.reason;
    if (cause === undefined) return;
    if (!(cause instanceof KvError)) throw cause;
    const detail = `an earlier write of the key has an unknown outcome and could undo this one, so nothing was sent; last error: ${cause.message}`;
    const { retryAfterMs } = cause.data;
    const code = cause.status === 429 ? cause.code : "write-unavailable";
    throw new KvError(code, detail, retryAfterMs === undefined ? {} : { retryAfterMs }, { cause });
  }

  /** A cancelled write was never applied, but the nodes would refuse its id. @returns the id to send in its place */
  substituteFor(
    keys: readonly Pick<KeyUse, "path">[],
    writeId: string | undefined,
  ): string | undefined {
    if (this.#cancelled.size === 0 || writeId === undefined) return undefined;
    this.#forgetOld(this.#cancelled);
    return keys.map(({ path }) => this.#cancelled.get(`${path} ${writeId}`)).find(Boolean)?.writeId;
  }

  async #settleKey({ path, overwrites }: KeyUse, next: NextWrite): Promise<void> {
    const writes = this.#abandoned.get(path)?.writes ?? [];
    const timeoutMs = next.timeoutMs / 2;
    // The application's own retry needs no protection from itself.
    for (const write of writes.filter(({ writeId }) => !next.writeIds.includes(writeId))) {
      const isKnown = await this.#cancel(path, write.writeId, timeoutMs);
      const isRecent = this.#modules.now() - write.sentAt < RETRY_HORIZON_MS;
      if (!isKnown && overwrites === "always" && isRecent)
        await write.repeat?.(timeoutMs).catch(throwIfTemporary);
      this.remove(path, write.writeId);
    }
  }

  /**
   * The nodes record the id of a retried transaction that they reject, and no version has this one's ETag.
   * @returns whether they know the id now; false if they take no such transaction
   */
  async #cancel(path: string, writeId: string, timeoutMs: number): Promise<boolean> {
    const { perform, mintWriteId, now } = this.#modules;
    const [, , , bucket = "", key64] = path.split("/");
    const operations = [{ op: "delete", bucket, key64, ifMatch: '"none"' }];
    const error = await perform({
      method: "POST",
      target: "/v1/transaction",
      keys: [{ bucket, path, access: "write" }],
      headers: { "content-type": "application/json" },
      body: textBytes(JSON.stringify({ operations })),
      writeId,
      isRetry: true,
      timeoutMs,
      signal: undefined,
      interpret: (response) => {
        const refusal = refusalOf(response);
        // A gateway that blocks the route responds in its own way.
        return refusal.error.code === "answer-invalid" ? { value: undefined } : refusal;
      },
    }).catch(throwIfTemporary);
    if (!hasCode(error, "condition-unmet")) return hasCode(error, "write-id-reused");
    this.#cancelled.set(`${path} ${writeId}`, { writeId: mintWriteId(), until: now() + RECENT_MS });
    return true;
  }

  #forgetOld(entries: Map<string, { readonly until: number }>): void {
    const now = this.#modules.now();
    for (const [name, { until }] of entries) {
      if (until > now && entries.size <= KEYS_MAX) return;
      entries.delete(name);
    }
  }
}

/** A full disk refuses the late request too, and the next write may be the delete that frees space. */
function throwIfTemporary(error: unknown): unknown {
  if (error instanceof KvError && error.retry !== "no" && error.code !== "no-space") throw error;
  return error;
}
