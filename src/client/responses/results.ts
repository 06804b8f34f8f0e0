import type { Outcome } from "../../core/errors.ts";
import {
  quorumOf,
  refusalOf,
  type HttpResponse,
  type QuorumFacts,
  type Refusal,
} from "./response.ts";

export interface WriteResult {
  readonly writeId: string;
  readonly etag: string | undefined;
  /**
   * In mode `siblings`: the causal context for this writer's next write. It covers this write only if the writer had
   * seen every earlier version that the node knew.
   */
  readonly context: string | undefined;
  readonly quorum: QuorumFacts;
  /** When the value expires (ISO 8601). Absent if it does not, and in mode `siblings`. */
  readonly expiresAt?: string | undefined;
  /** In mode `strong`: a number that is higher for each later version of the key. Absent if a later put superseded this one unsent. */
  readonly fencingToken?: number;
  /**
   * With `wait`: the TTL began no earlier than this long after the call. Absent if an earlier attempt turned out to
   * have been applied; the TTL then counts from the first call with this write id.
   */
  readonly waitedMs?: number;
  /** How many attempts it took; 1 when nothing went wrong. */
  readonly attempts: number;
  /** After a delete in mode `strong`: whether the key had a value. Absent if that is not known, as after some retries. */
  readonly removed?: boolean;
}

interface Updated extends Pick<WriteResult, "writeId" | "etag" | "quorum" | "attempts"> {
  /** When the value expires (ISO 8601). undefined if it has no TTL, or if a retry found it already replaced. */
  readonly expiresAt: string | undefined;
}

export interface Touched extends Updated {
  readonly kind: "touched";
}

/** The key has no value, and the touch did not create one. */
interface Untouched {
  readonly kind: "absent";
  /**
   * Present only after a retry: an earlier attempt may have renewed a value that has since gone. It may also be delayed,
   * and change the TTL of a value that is written later. A touch with `ifMatch` cannot do that.
   */
  readonly outcome?: "unknown";
  /** Present if the outcome is `unknown`. */
  readonly writeId?: string;
}

export type TouchResult = Touched | Untouched;

export interface Counted extends Updated {
  readonly kind: "counted";
  /** The counter immediately after this increment. */
  readonly value: number;
}

/** The increment would have crossed `min` or `max`, so the counter is unchanged. */
export interface Limited {
  readonly kind: "limited";
  /** The counter's current value. */
  readonly value: number;
  /** When the counter expires (ISO 8601), which for a rate limiter is the end of the window. */
  readonly expiresAt: string | undefined;
  /** `unknown` after a retry: a delayed earlier attempt could still count, once the bound allows it. */
  readonly outcome: Outcome;
  /** Present if the outcome is `unknown`. */
  readonly writeId?: string;
}

export type IncrementResult = Counted | Limited;

export interface Readiness {
  readonly ready: boolean;
  /** Why the node is not ready. */
  readonly detail: string;
  /** The response's `Date` header: the clock of the node, or of a proxy. undefined if the header is missing. */
  readonly date?: string | undefined;
}

/** For a read that is made only to repair the key: it succeeds whatever it finds, siblings included. */
export function interpretRepair(response: HttpResponse): { readonly value: undefined } | Refusal {
  const isRead = response.status === 200 || response.status === 300;
  if (isRead && quorumOf(response) !== undefined) return { value: undefined };
  const refusal = refusalOf(response);
  return refusal.error.code === "key-not-found" ? { value: undefined } : refusal;
}

export function interpretWrite(
  response: HttpResponse,
): { readonly value: Omit<WriteResult, "attempts" | "writeId"> } | Refusal {
  const { status, headers } = response;
  const quorum = quorumOf(response);
  if (status === 204 && quorum !== undefined) {
    const [token, waited] = [headers.get("kv-fencing-token"), headers.get("kv-waited-ms")];
    const [removed, expiresAt] = [headers.get("kv-removed"), headers.get("kv-expires-at")];
    return {
      value: {
        etag: headers.get("etag"),
        context: headers.get("kv-context"),
        quorum,
        ...(expiresAt !== undefined && { expiresAt }),
        ...(token !== undefined && { fencingToken: Number(token) }),
        ...(waited !== undefined && { waitedMs: Number(waited) }),
        ...(removed !== undefined && { removed: removed === "true" }),
      },
    };
  }
  return refusalOf(response);
}

/** Completes the result of a put or delete with what only the client knows. */
export function writtenResult(
  {
    value,
    attempts,
  }: { readonly value: Omit<WriteResult, "attempts" | "writeId">; readonly attempts: number },
  writeId: string,
): WriteResult {
  return Object.assign(value, { writeId, attempts });
}

/**
 * Completes the result of a touch or an increment whose last attempt changed nothing. As for an error, that says nothing
 * about an earlier attempt.
 */
export function unappliedResult<
  Result extends { readonly kind: string; readonly outcome?: Outcome },
>(
  result: Result,
  { mayBeApplied, writeId }: { readonly mayBeApplied: boolean; readonly writeId: string },
): Result {
  if (!mayBeApplied && result.outcome !== "unknown") return result;
  return Object.assign(result, { outcome: "unknown", writeId });
}

export function interpretReady(response: HttpResponse): Readiness {
  const ready = response.status === 200;
  const detail = ready ? "" : refusalOf(response).error.message;
  return { ready, detail, date: response.headers.get("date") };
}
