import type { HttpResponse, Refusal } from "../responses/response.ts";
import type { Call } from "../sending/call.ts";
import { etagOf, interpretReading, type ReadResult } from "../responses/reading.ts";

/** The default of a node's `requestTimeoutMaxMs`. One attempt takes half of it. */
export const WATCH_MS = 30_000;
/** A node reserves time for its final read. With a shorter timeout it would respond immediately, in a busy loop. */
export const WATCH_MIN_MS = 2_000;
/** The pause after a version reappears; equal to the interval at which a node rereads a watched key. */
export const RETURNED_MS = 1_000;

const SHOWN_MAX = 8;

const UNCHANGED = 304;

/**
 * A long poll for the state after `last`. Its result is undefined if nothing changed while the node waited.
 * @throws KvError `answer-invalid` if `last` has a value but no ETag: the node would return that value immediately, in
 * a busy loop
 */
export function watchCall(
  target: string,
  last: ReadResult,
): Pick<
  Call<ReadResult | undefined>,
  "method" | "target" | "headers" | "body" | "isLongPoll" | "interpret"
> {
  return {
    method: "GET",
    target,
    headers: last.kind === "absent" ? {} : { "if-none-match": etagOf(last) },
    body: undefined,
    isLongPoll: true,
    interpret: (response) => interpretChange(response, last),
  };
}

/**
 * The versions that a watch yielded most recently. A write never brings a version back, so a repeat means that
 * partitioned nodes have different versions, and each reports its own as a change.
 */
export class ShownVersions {
  #etags: readonly (string | undefined)[] = [];

  /**
   * Records the version.
   * @returns whether it was yielded before
   */
  add(reading: ReadResult): boolean {
    if (reading.kind === "absent") return false;
    const isBack = this.#etags.includes(reading.etag);
    this.#etags = [...this.#etags, reading.etag].slice(-SHOWN_MAX);
    return isBack;
  }
}

function interpretChange(
  response: HttpResponse,
  last: ReadResult,
): { readonly value: ReadResult | undefined } | Refusal {
  if (response.status === UNCHANGED) return { value: undefined };
  const read = interpretReading(response);
  const isAbsentStill = "value" in read && read.value.kind === "absent" && last.kind === "absent";
  return isAbsentStill ? { value: undefined } : read;
}
