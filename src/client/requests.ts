import type { KvError } from "../core/errors.ts";
import { parseKey, parseWriteId } from "../core/ids.ts";
import { isStillHeld } from "../core/version/strong/condition.ts";
import { checkOptions, copyOfKey, spreadable } from "./arguments.ts";
import { batchableRead, batchableWrite } from "./calls/batchable.ts";
import {
  isRetryOf,
  POSTPONED,
  SHARED_START,
  type DeleteOptions,
  type GetOptions,
  type IncrementOptions,
  type PutOptions,
  type RequestOptions,
  type TouchOptions,
} from "./calls/call-options.ts";
import { isStream, streamBytes, type Value } from "./calls/content.ts";
import { copyOfBytes, copyOfValue } from "./calls/copies.ts";
import { incrementCall } from "./calls/increment-call.ts";
import type { IncrementHistory } from "./calls/increment-history.ts";
import { keyBytes, targetOf } from "./calls/target.ts";
import { touchCall, type TouchResponse } from "./calls/touch-call.ts";
import { deleteCall, putCall, type WriteCall, type Writing } from "./calls/write-call.ts";
import { subjectOf, type Failures } from "./failures.ts";
import type { ClientLimits, ClientModules } from "./options.ts";
import { interpretReading, type ReadResult } from "./responses/reading.ts";
import { interpretTimedReading } from "./updating/keep-ttl.ts";
import type { WriteResult } from "./responses/results.ts";
import { activeTraceHeaders } from "./sending/active-trace.ts";
import type { Call, Performed } from "./sending/call.ts";
import { SMALL_BYTES_MAX } from "./sending/call-queue.ts";
import type { CallRunner, ReadBody } from "./sending/call-runner.ts";

/** How long one request of a put with `wait` waits. It also limits how long a node that hangs delays its waiters. */
const WAIT_MS_MAX = 10_000;
/** A node ends its wait early enough for a last attempt to write, so a request asks for this much more. */
const LAST_WRITE_MS = 250;
/** How long the last response may take after the wait has ended. */
const RESPONSE_MS = 1_000;

type Key = string | Uint8Array;

interface Modules extends Pick<ClientModules, "now" | "mintWriteId"> {
  readonly runner: CallRunner;
  readonly failures: Failures;
  readonly increments: IncrementHistory;
}

/**
 * Turns the arguments of `KvClient`'s basic methods into calls, and hands them to the `CallRunner`, which queues, sends
 * and retries them. The methods return the runner's own promise: an `async` method would cost a promise per request.
 */
export class Requests {
  readonly #limits: ClientLimits;
  readonly #modules: Modules;
  readonly #runner: CallRunner;

  constructor(limits: ClientLimits, modules: Modules) {
    this.#limits = limits;
    this.#modules = modules;
    this.#runner = modules.runner;
  }

  /** Calls `start` at once or, if the queue is long, with copies of the arguments when their turn has come. */
  inTurn<Options extends PutOptions, V extends Value | undefined, T>(
    operation: "get" | "put" | "delete",
    start: (key: Key, options: Options, value: V) => Promise<T>,
    key: Key,
    options: Options,
    value: V,
  ): Promise<T> {
    const queue = this.#runner.backloggedQueue();
    const copies = queue && copiesForBacklog(key, options, value);
    if (queue === undefined || copies === undefined) return start(key, options, value);
    if (queue.isFull())
      return Promise.reject(this.#refusal(queue.fullError, operation, key, options));
    // Reassigned, because the callback retains these variables in any case.
    ({ key, options, value } = copies as { key: Key; options: Options; value: V });
    const trace = activeTraceHeaders();
    return queue
      .postpone(options.timeoutMs ?? this.#limits.timeoutMs, options.signal)
      .then((since) => start(key, { ...options, [POSTPONED]: { since, trace } }, value));
  }

  get(key: Key, options: GetOptions): Promise<Performed<ReadResult>> {
    const { bucket, r, version } = options;
    const target = targetOf(key, bucket, { r, version });
    checkOptions(options);
    const timeoutMs = options.timeoutMs ?? this.#limits.timeoutMs;
    return this.#runner.performOnKey({
      method: "GET",
      target,
      headers: {},
      body: undefined,
      writeId: undefined,
      timeoutMs,
      signal: options.signal,
      sharedStart: options[SHARED_START],
      postponed: options[POSTPONED],
      session: options.session,
      batchable: this.#limits.autoBatch ? batchableRead(key, options, timeoutMs) : undefined,
      interpret: options[SHARED_START] === undefined ? interpretReading : interpretTimedReading,
    });
  }

  /** The first step of every write: fixes the write id and the timeout that all its attempts share. */
  writing<Options extends DeleteOptions>(options: Options): Writing<Options> {
    return {
      options,
      writeId: parseWriteId(options.writeId ?? this.#modules.mintWriteId()),
      timeoutMs: options.timeoutMs ?? this.#limits.timeoutMs,
    };
  }

  put(key: Key, value: Value, writing: Writing<PutOptions>) {
    const call = putCallWithCopy(key, value, writing);
    return isStream(value)
      ? this.#runner.performOnKey(call, () => streamBytes(value))
      : this.#performBatchable(key, writing.options, call);
  }

  /** A put with the option `wait`. It may take several requests, and closing the client waits for it as a whole. */
  waitingPut(key: Key, value: Value, writing: Writing<PutOptions>): Promise<WriteResult> {
    const call = putCallWithCopy(key, value, writing);
    const readBody = isStream(value) ? () => streamBytes(value) : undefined;
    return this.#runner.operation(() => waitingPut(call, readBody, this.#modules));
  }

  delete(key: Key, writing: Writing<DeleteOptions>) {
    return this.#performBatchable(key, writing.options, deleteCall(key, writing));
  }

  touch(key: Key, writing: Writing<TouchOptions>): Promise<Performed<TouchResponse>> {
    return this.#runner.performOnKey(touchCall(key, writing));
  }

  increment(key: Key, writing: Writing<IncrementOptions>) {
    const { options, writeId } = writing;
    const increment = { ...spreadable(options), key };
    return this.#modules.increments.track(
      (begin) => this.#runner.performOnKey(incrementCall(key, writing, begin(increment, writeId))),
      (sent) => [sent.value],
    );
  }

  /** Performs a call that writes no key. It is safe to repeat, so it needs no write id. */
  idempotent<T>(
    call: Omit<Call<T>, "writeId" | "timeoutMs" | "signal" | "session">,
    options: RequestOptions & Pick<Call<T>, "session">,
  ): Promise<Performed<T>> {
    return this.#runner.perform({
      ...call,
      writeId: undefined,
      timeoutMs: options.timeoutMs ?? this.#limits.timeoutMs,
      signal: options.signal,
      session: options.session,
      sharedStart: options[SHARED_START],
    });
  }

  /** The error that the call would get from the queue. Preparing calls just to refuse them would stall the others. */
  #refusal(error: KvError, operation: string, key: Key, options: PutOptions): unknown {
    const outcome = isRetryOf(options) === true ? "unknown" : "not-applied";
    const writeId = options.writeId ?? this.#modules.mintWriteId();
    const more = operation === "get" ? undefined : ({ writeId, outcome } as const);
    return this.#modules.failures.named(error, subjectOf(operation, key, options), more);
  }

  /** With the option `autoBatch`, the write may share one batch request with other calls. */
  #performBatchable(key: Key, options: PutOptions, call: WriteCall) {
    const batchable = this.#limits.autoBatch ? batchableWrite(key, options, call) : undefined;
    return this.#runner.performOnKey(Object.assign(call, { batchable }));
  }
}

/** @returns undefined if the call must start now: it has a place in another order, is large, or fails at once */
function copiesForBacklog(key: Key, options: PutOptions, value: Value | undefined) {
  try {
    checkOptions(options);
    parseKey(keyBytes(key));
    const { session, signal, wait, contentType, [SHARED_START]: sharedStart } = options;
    if (session || sharedStart || wait || signal?.aborted || isStream(value)) return undefined;
    const copy = value === undefined ? undefined : copyOfValue(value, contentType);
    if (copy && (copy.value as string | Uint8Array).length > SMALL_BYTES_MAX) return undefined;
    const own = { ...spreadable(options) };
    if (copy?.contentType !== undefined) own.contentType = copy.contentType;
    return { key: copyOfKey(key), options: own, value: copy?.value };
  } catch {
    return undefined;
  }
}

/** Copies the value, because the caller may reuse its buffer. A stream's body stays empty until the runner reads it. */
function putCallWithCopy(key: Key, value: Value, writing: Writing<PutOptions>): WriteCall {
  const call = putCall(key, isStream(value) ? new Uint8Array() : value, writing);
  if (typeof call.body === "object") call.body = copyOfBytes(call.body);
  return call;
}

/**
 * Repeats a put with `wait` until it succeeds or its timeout ends. All requests have the same write id, which keeps the
 * caller's place in the key's wait queue.
 */
async function waitingPut(
  call: WriteCall,
  readBody: ReadBody | undefined,
  { now, runner }: { readonly now: () => number; readonly runner: CallRunner },
): Promise<WriteResult> {
  const body = readBody ? await runner.bodyOf(call, readBody) : call.body;
  const calledAt = now();
  const leftMs = (): number => calledAt + call.timeoutMs - now();
  let { isRetry } = call;
  let retries = 0;
  for (;;) {
    const timeoutMs = leftMs() + RESPONSE_MS;
    const waitMs = Math.min(leftMs(), WAIT_MS_MAX) + LAST_WRITE_MS;
    // The first request is sent even if the client has begun to close. Later ones are new calls, which closing rejects.
    const sharedStart = retries === 0 ? { begunAt: undefined } : call.sharedStart;
    try {
      const poll = { body, isRetry, timeoutMs, waitMs, sharedStart };
      const sent = await runner.perform({ ...call, ...poll, isLongPoll: true });
      const { waitedMs, ...written } = sent.value;
      return {
        ...written,
        ...(waitedMs !== undefined && { waitedMs: Math.floor(sent.sentAt - calledAt) + waitedMs }),
        writeId: call.writeId,
        attempts: retries + sent.attempts,
      };
    } catch (error) {
      if (!isStillHeld(error) || leftMs() < 1) throw error;
      isRetry = error.outcome === "unknown";
      retries += 1;
    }
  }
}
