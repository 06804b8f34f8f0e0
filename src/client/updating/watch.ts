import type { KvError } from "../../core/errors.ts";
import type { HttpResponse, Refusal } from "../responses/response.ts";
import { linkSignals } from "../shared-signal.ts";
import type { Call } from "../sending/call.ts";
import { etagOf, interpretReading, type ReadResult } from "../responses/reading.ts";
import {
  IDEMPOTENT,
  type GetOptions,
  type RequestOptions,
  type WatchOptions,
} from "../calls/call-options.ts";
import { checkOptions } from "../arguments.ts";
import { OPTIONS } from "../calls/option-names.ts";
import { targetOf } from "../calls/target.ts";
import { subjectOf, type Failures } from "../failures.ts";
import type { ClientModules } from "../options.ts";
import { gatewayWaitMs, outwaitGateway } from "../responses/retry-after.ts";
import { StatusReporter } from "./feed-status.ts";

/** The default of a node's `requestTimeoutMaxMs`. One attempt takes half of it. */
const WATCH_MS = 30_000;
/** A node reserves time for its final read. With a shorter timeout it would respond immediately, in a busy loop. */
const WATCH_MIN_MS = 2_000;
/** The pause after a version reappears; equal to the interval at which a node rereads a watched key. */
const RETURNED_MS = 1_000;

const SHOWN_MAX = 8;

const UNCHANGED = 304;

type WatchCall = Pick<
  Call<ReadResult | undefined>,
  "method" | "target" | "headers" | "body" | "isLongPoll" | "interpret" | "onRetry" | "retriedAs"
>;

interface Modules extends Pick<ClientModules, "sleep"> {
  readonly client: {
    get(key: string | Uint8Array, options: GetOptions): Promise<ReadResult>;
    [IDEMPOTENT](call: WatchCall, options: RequestOptions): Promise<ReadResult | undefined>;
  };
  readonly failures: Failures;
  /** Aborts when the client closes. */
  readonly closing: AbortSignal;
}

/** Performs `KvClient.watch`: reads the key, and then long-polls for a version other than the last one yielded. */
export async function* watchKey(
  key: string | Uint8Array,
  options: WatchOptions,
  modules: Modules,
): AsyncGenerator<ReadResult, never, undefined> {
  checkOptions(options, OPTIONS.watch);
  const { signal, unlink } = linkSignals(options.signal, modules.closing);
  try {
    return yield* readVersions(key, options, signal, modules);
  } finally {
    unlink();
  }
}

async function* readVersions(
  key: string | Uint8Array,
  options: WatchOptions,
  signal: AbortSignal,
  { client, failures, sleep }: Modules,
): AsyncGenerator<ReadResult, never, undefined> {
  const { onStatus, ...readOptions } = options;
  const { bucket, r, timeoutMs = WATCH_MS } = options;
  const waiting = { timeoutMs: Math.max(timeoutMs, WATCH_MIN_MS), signal };
  const reporter = new StatusReporter(onStatus);
  const onRetry = (error: KvError): void => reporter.report({ state: "retrying", error });
  const outwait = (error: KvError) => {
    if (gatewayWaitMs(error) !== undefined) onRetry(error);
    return outwaitGateway(error, signal, { sleep });
  };
  let reading = await client.get(key, readOptions);
  // A long poll would show only at its end that a failure is over.
  const retriedAs = onStatus && { target: targetOf(key, bucket, { r }) };
  const subject = subjectOf("watch", key, { bucket, signal });
  const shown = new ShownVersions();
  for (;;) {
    if (shown.add(reading)) {
      await sleep(RETURNED_MS, signal);
      signal.throwIfAborted();
    }
    yield reading;
    reporter.report({ state: "current" });
    const call = {
      ...watchCall(targetOf(key, bucket, { r, wait: "" }), reading),
      onRetry,
      retriedAs,
    };
    const poll = async (): Promise<ReadResult | undefined> => {
      const sent = reporter.state === "retrying" ? { ...call, ...retriedAs } : call;
      const changed = await client[IDEMPOTENT](sent, waiting);
      if (changed === undefined) reporter.report({ state: "current" });
      return changed;
    };
    let next: ReadResult | undefined;
    while (next === undefined) next = await failures.naming(subject, () => poll().catch(outwait));
    reading = next;
  }
}

/**
 * A long poll for the state after `last`. Its result is undefined if nothing changed while the node waited.
 * @throws KvError `answer-invalid` if `last` has a value but no ETag: the node would return that value immediately, in
 * a busy loop
 */
function watchCall(target: string, last: ReadResult): WatchCall {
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
class ShownVersions {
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
