import { quorumOf, refusalOf } from "./response.ts";
import type { HttpResponse, QuorumFacts, Refusal } from "./response.ts";

export interface Written {
  readonly writeId: string;
  readonly etag: string | undefined;
  /**
   * In mode `siblings`: the causal context for this writer's next write. It covers this write only if the writer had
   * seen every earlier version that the node knew.
   */
  readonly context: string | undefined;
  readonly quorum: QuorumFacts;
  /** How many attempts it took; 1 when nothing went wrong. */
  readonly attempts: number;
}

export interface Readiness {
  readonly ready: boolean;
  /** Why the node is not ready. */
  readonly detail: string;
  /** The response's `Date` header: the clock of the node, or of a proxy. undefined if the header is missing. */
  readonly date?: string | undefined;
}

/** For a read that is made only to repair the key: it succeeds whatever it finds, siblings included. */
export function interpretRepair(answer: HttpResponse): { readonly value: undefined } | Refusal {
  const isRead = answer.status === 200 || answer.status === 300;
  if (isRead && quorumOf(answer) !== undefined) return { value: undefined };
  const refusal = refusalOf(answer);
  return refusal.error.code === "key-not-found" ? { value: undefined } : refusal;
}

export function interpretWrite(
  answer: HttpResponse,
): { readonly value: Pick<Written, "etag" | "context" | "quorum"> } | Refusal {
  const { status, headers } = answer;
  const quorum = quorumOf(answer);
  if (status === 204 && quorum !== undefined) {
    return { value: { etag: headers.get("etag"), context: headers.get("kv-context"), quorum } };
  }
  return refusalOf(answer);
}

export function interpretReady(answer: HttpResponse): Readiness {
  const ready = answer.status === 200;
  const detail = ready ? "" : refusalOf(answer).error.message;
  return { ready, detail, date: answer.headers.get("date") };
}
