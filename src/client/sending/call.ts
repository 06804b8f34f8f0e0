import type { Concurrency } from "../../core/batch-order.ts";
import type { KvError } from "../../core/errors.ts";
import type { HttpResponse, JsonObject, Refusal } from "../responses/response.ts";
import type { Session } from "../session.ts";
import type { Outcomes } from "./progress.ts";
import type { HttpRequest } from "../endpoints/exchange.ts";

/** The start time that several calls share, so that one timeout covers them all. */
export interface SharedStart {
  /** When the first request was sent. */
  begunAt: number | undefined;
}

/** Waiting for earlier calls counts towards no timeout, not even that of a transaction that has begun. */
export function discountWait(start: SharedStart | undefined, waitedMs: number): void {
  if (start?.begunAt !== undefined) start.begunAt += waitedMs;
}

export type Access = "read" | "write";

/**
 * What a write does to a value that was written after it, if it arrives late. `always`: it replaces that value whatever
 * it is. `maybe`: it depends on a condition or on that value. undefined: its ETag or causal context spares the value, or
 * it adds to it.
 */
export type Overwrites = "always" | "maybe" | undefined;

export interface KeyUse {
  /** The key's URL path, which identifies it. */
  readonly path: string;
  readonly access: Access;
  readonly overwrites?: Overwrites;
}

/** A call that a later put of its key may stand for (`merging.ts`). */
export type Mergeable =
  | { readonly op: "get" }
  | {
      readonly op: "put";
      readonly ttlSeconds: number | null | undefined;
      /** Its own W and durability, if any. Without them, a read would return it once it is acknowledged. */
      readonly quorum: string | undefined;
    };

/** One client call, which may take several attempts. */
export interface Call<T> {
  readonly method: HttpRequest["method"];
  /** Path and query, without `timeout`. */
  readonly target: string;
  /** With the option `sites`: the bucket whose site gets the call, if `target` names none of its keys. */
  readonly bucket?: string | undefined;
  /** The distinct keys of a transaction or an atomic read. */
  readonly keys?: readonly (KeyUse & { readonly bucket: string })[];
  /** For a write of the key that `target` names. */
  readonly overwrites?: Overwrites;
  readonly mergeable?: Mergeable | undefined;
  /** Paths of keys. The proposer of the last in lock order gets the call, instead of that of the first of `keys`. */
  readonly routedBy?: readonly string[] | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | string | undefined;
  /** Whether it changes the cluster; undefined: a PUT or DELETE without a write id does. */
  readonly changes?: boolean | undefined;
  /** The size of the request body, if it differs from that of `body`. */
  readonly bytes?: number | undefined;
  /** Present on writes; the same on every attempt. */
  readonly writeId: string | undefined;
  /** An earlier call under this write id may have reached a node. */
  readonly isRetry?: boolean | undefined;
  /** Replaces `body` for a batch that writes: each write in it has its own id, and the number of the attempt. */
  readonly batchBody?: (attempt: number) => Uint8Array;
  readonly timeoutMs: number;
  /** A long poll: neither `attemptsMax` nor the retry budget ends the call. */
  readonly isLongPoll?: boolean;
  /** Receives each `no-space` after which the call is retried, because that rarely ends by itself. */
  readonly onNoSpace?: ((error: KvError) => void) | undefined;
  /** Receives each failure after which the call is retried, except a first one while other endpoints are left. */
  readonly onRetry?: ((error: KvError) => void) | undefined;
  /** What a long poll's retries send instead, so that the caller learns at once that the failure is over. */
  readonly retriedAs?: Pick<Call<T>, "target" | "waitMs" | "attemptTimeoutMs"> | undefined;
  /** With `isLongPoll`: the node responds without waiting, and the request must not queue behind those that wait. */
  readonly hasPriority?: boolean;
  /** Replaces the client's timeout for one attempt. */
  readonly attemptTimeoutMs?: number | undefined;
  /** How long the node may wait for a change. Each attempt's timeout is extended by this much. */
  readonly waitMs?: number | undefined;
  readonly signal: AbortSignal | undefined;
  /** The signal prevents further attempts, but the call ends only with the one in flight. */
  readonly finishesAttempt?: boolean;
  /** For a batch: called if it ends without results, and an attempt has an unknown outcome. */
  readonly onAbandoned?: (firstSentAt: number) => void;
  /** Calls with the same start share a deadline, and are queued ahead of calls that have not started. */
  readonly sharedStart?: SharedStart | undefined;
  /** It belongs to an operation that closing waits for, and so may start while the client closes. */
  readonly isAccepted?: boolean | undefined;
  readonly session?: Session | undefined;
  /** Present if the first attempt may share a batch request with other calls. */
  readonly batchable?: Batchable<T> | undefined;
  /** Parses the value from a successful response, or the error from any other. */
  readonly interpret: (response: HttpResponse) => Interpreted<T> | Refusal;
}

export interface Interpreted<T> {
  readonly value: T;
  /** For an explicit batch, whose response is successful even if all of its operations have failed. */
  readonly outcomes?: Outcomes;
}

/** A call as an operation of a batch. */
export interface Batchable<T> {
  /** Only calls of the same group share a request with other keys' calls. */
  readonly group: string;
  readonly concurrency?: Concurrency;
  /** Equal for calls to the same key. A match between different keys or buckets is harmless. */
  readonly key: string;
  /** Roughly the size of the operation. */
  readonly bytes: number;
  /** The operation in its wire format. */
  operation(): object;
  /**
   * @param date the response's `Date` header in ISO 8601
   * @returns what `interpret` returns for the same result of a single request; undefined for an error or invalid JSON
   */
  valueIn(result: JsonObject, date: string | undefined): T | undefined;
}

export interface Performed<T> {
  readonly value: T;
  readonly attempts: number;
  /** An earlier attempt of the write, in this call or another, has an unknown outcome. */
  readonly mayBeApplied: boolean;
  /** No later than when the successful attempt was sent. */
  readonly sentAt: number;
}

export function keysOf<T>(call: Call<T>): readonly KeyUse[] {
  if (call.keys !== undefined) return call.keys;
  const { target, overwrites } = call;
  const queryAt = target.indexOf("?");
  const path = queryAt === -1 ? target : target.slice(0, queryAt);
  return [{ path, access: isWrite(call) ? "write" : "read", overwrites }];
}

export function isWrite<T>(call: Call<T>): boolean {
  return call.writeId !== undefined || call.batchBody !== undefined || changesCluster(call);
}

/** Whether the call changes the cluster configuration. Such a change is idempotent, so it needs no write id. */
export function changesCluster<T>({ changes, method, writeId }: Call<T>): boolean {
  return writeId === undefined && (changes ?? (method === "PUT" || method === "DELETE"));
}
