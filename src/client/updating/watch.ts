import type { HttpResponse, Refusal } from "../responses/response.ts";
import type { Call } from "../sending/attempts.ts";
import { etagOf, interpretReading } from "../responses/reading.ts";
import type { Reading } from "../responses/reading.ts";

/** Nodes wait no longer than this unless their operator says so. One attempt takes half of it. */
export const WATCH_MS = 30_000;
/** A node needs some time for its last read, and one that had no more would answer at once, again and again. */
export const WATCH_MIN_MS = 2_000;
/** The pause after a version that came back, the same after which a node looks again by itself. */
export const RETURNED_MS = 1_000;

const SHOWN_MAX = 8;

const UNCHANGED = 304;

/**
 * Asks for the reading that follows the last one. The result is undefined if nothing changed while the node waited.
 *
 * @throws KvError `answer-invalid` when the last one has a value without an ETag: the node would return the same value
 * at once, again and again
 */
export function watchCall(
  target: string,
  last: Reading,
): Pick<
  Call<Reading | undefined>,
  "method" | "target" | "headers" | "body" | "isPatient" | "interpret"
> {
  return {
    method: "GET",
    target,
    headers: last.kind === "absent" ? {} : { "if-none-match": etagOf(last) },
    body: undefined,
    isPatient: true,
    interpret: (answer) => interpretNews(answer, last),
  };
}

/**
 * The versions that a watch has shown last. No write brings one back: nodes that cannot reach each other have different
 * ones, and each takes its own for news.
 */
export class ShownVersions {
  #etags: readonly (string | undefined)[] = [];

  /** Whether this one was shown before. */
  add(reading: Reading): boolean {
    if (reading.kind === "absent") return false;
    const isBack = this.#etags.includes(reading.etag);
    this.#etags = [...this.#etags, reading.etag].slice(-SHOWN_MAX);
    return isBack;
  }
}

function interpretNews(
  answer: HttpResponse,
  last: Reading,
): { readonly value: Reading | undefined } | Refusal {
  if (answer.status === UNCHANGED) return { value: undefined };
  const read = interpretReading(answer);
  const isAbsentStill = "value" in read && read.value.kind === "absent" && last.kind === "absent";
  return isAbsentStill ? { value: undefined } : read;
}
