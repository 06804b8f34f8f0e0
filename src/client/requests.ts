import { parseWriteId } from "../core/ids.ts";
import { isStillHeld } from "../core/version/strong/condition.ts";
import { checkGuards, checkOptions, spreadable } from "./arguments.ts";
import { batchableIncrement, batchableRead, batchableWrite } from "./calls/batchable.ts";
import {
  SHARED_START,
  type DeleteOptions,
  type GetOptions,
  type IncrementOptions,
  type PutOptions,
  type RequestOptions,
  type TouchOptions,
} from "./calls/call-options.ts";
import { isStream, streamBytes, type Value } from "./calls/content.ts";
import { copyOfBytes } from "./calls/copies.ts";
import { incrementCall } from "./calls/increment-call.ts";
import type { EarlierAttempts, IncrementHistory } from "./calls/increment-history.ts";
import { OPTIONS } from "./calls/option-names.ts";
import { momentText, targetOf } from "./calls/target.ts";
import { touchCall, type TouchResponse } from "./calls/touch-call.ts";
import {
  deleteCall,
  putCall,
  type Draft,
  type WriteCall,
  type Writing,
} from "./calls/write-call.ts";
import type { ClientLimits, ClientModules } from "./options.ts";
import { interpretReading, type ReadResult } from "./responses/reading.ts";
import { interpretTimedReading } from "./updating/keep-ttl.ts";
import type { WriteResult } from "./responses/results.ts";
import { keysOf, type Call, type Performed } from "./sending/call.ts";
import type { Sender, ReadBody } from "./sending/sender.ts";

/** How long one request of a put with `wait` waits. It also limits how long a node that hangs delays its waiters. */
const WAIT_MS_MAX = 10_000;
/** A node ends its wait early enough for a last attempt to write, so a request asks for this much more. */
const LAST_WRITE_MS = 250;
/** How long the last response may take after the wait has ended. */
const RESPONSE_MS = 1_000;

const PLAIN_GET = { op: "get" } as const;

type Key = string | Uint8Array;

interface Modules extends Pick<ClientModules, "now" | "mintWriteId"> {
  readonly sender: Sender;
  readonly increments: IncrementHistory;
}

/**
 * Turns the arguments of `KvClient`'s basic methods into calls, and hands them to the `Sender`, which queues, sends
 * and retries them. The methods return the sender's own promise: an `async` method would cost a promise per request.
 */
export class Requests {
  readonly #limits: ClientLimits;
  readonly #modules: Modules;
  readonly #sender: Sender;

  constructor(limits: ClientLimits, modules: Modules) {
    this.#limits = limits;
    this.#modules = modules;
    this.#sender = modules.sender;
  }

  get(key: Key, options: GetOptions): Promise<Performed<ReadResult>> {
    checkOptions(options, OPTIONS.get);
    const { bucket, r, version } = options;
    const at = momentText("at", options.at);
    const target = targetOf(key, bucket, { r, version, at });
    const timeoutMs = options.timeoutMs ?? this.#limits.timeoutMs;
    const isPlain = (r ?? version ?? at ?? options.session ?? options[SHARED_START]) === undefined;
    return this.#sender.performOnKey({
      method: "GET",
      target,
      headers: {},
      body: undefined,
      writeId: undefined,
      timeoutMs,
      signal: options.signal,
      sharedStart: options[SHARED_START],
      session: options.session,
      mergeable: isPlain ? PLAIN_GET : undefined,
      batchable: this.#limits.autoBatch ? batchableRead(key, options, timeoutMs) : undefined,
      interpret: options[SHARED_START] === undefined ? interpretReading : interpretTimedReading,
    });
  }

  /** The first step of every write: fixes the write id and the timeout that all its attempts share. */
  writing<Options extends DeleteOptions>(options: Options): Writing<Options> {
    checkGuards(options);
    return {
      options,
      writeId: parseWriteId(options.writeId ?? this.#modules.mintWriteId()),
      timeoutMs: options.timeoutMs ?? this.#limits.timeoutMs,
    };
  }

  put(key: Key, value: Value, writing: Writing<PutOptions>) {
    const call = putCallWithCopy(key, value, writing);
    if (!isStream(value)) return this.#performBatchable(key, writing.options, call);
    return this.#sender.writeOperation(call, () => streamedPut(call, value, this.#sender));
  }

  /** A put with the option `wait`. It may take several requests, and closing the client waits for it as a whole. */
  waitingPut(key: Key, value: Value, writing: Writing<PutOptions>): Promise<WriteResult> {
    const call = putCallWithCopy(key, value, writing);
    const readBody = isStream(value) ? () => streamBytes(value) : undefined;
    return this.#sender.writeOperation(call, () => waitingPut(call, readBody, this.#modules));
  }

  delete(key: Key, writing: Writing<DeleteOptions>) {
    return this.#performBatchable(key, writing.options, deleteCall(key, writing));
  }

  touch(key: Key, writing: Writing<TouchOptions>): Promise<Performed<TouchResponse>> {
    return this.#sender.performOnKey(touchCall(key, writing));
  }

  increment(key: Key, writing: Writing<IncrementOptions>) {
    const { options, writeId } = writing;
    const increment = { ...spreadable(options), key };
    const send = (earlier: EarlierAttempts) => {
      const call = incrementCall(key, writing, earlier);
      const mayBatch = this.#limits.autoBatch && this.#limits.ordered;
      const batchable = mayBatch ? batchableIncrement(key, writing, earlier) : undefined;
      return this.#sender.performOnKey({ ...call, batchable });
    };
    return this.#modules.increments.track(
      (begin) => send(begin(increment, writeId)),
      (sent) => [sent.value],
    );
  }

  /** Performs a call that writes no key. It is safe to repeat, so it needs no write id. */
  idempotent<T>(
    call: Omit<Call<T>, "writeId" | "timeoutMs" | "signal" | "session">,
    options: RequestOptions & Pick<Call<T>, "session">,
  ): Promise<Performed<T>> {
    return this.#sender.perform({
      ...call,
      writeId: undefined,
      timeoutMs: options.timeoutMs ?? this.#limits.timeoutMs,
      signal: options.signal,
      session: options.session,
      sharedStart: options[SHARED_START],
    });
  }

  /** With the option `autoBatch`, the write may share one batch request with other calls. */
  #performBatchable(key: Key, options: PutOptions, call: Draft) {
    if (this.#limits.autoBatch) call.batchable = batchableWrite(key, options, call);
    return this.#sender.performOnKey(call);
  }
}

/** Copies the value, because the caller may reuse its buffer. A stream's body stays empty until the sender reads it. */
function putCallWithCopy(key: Key, value: Value, writing: Writing<PutOptions>): Draft {
  const call = putCall(key, isStream(value) ? new Uint8Array() : value, writing);
  if (typeof call.body === "object") call.body = copyOfBytes(call.body);
  return call;
}

/**
 * A Blob keeps its place in the order while it is read. A stream is the application's code, and may take as long as an
 * upload, so its put takes its place when it has ended.
 */
function streamedPut(call: WriteCall, value: Blob | AsyncIterable<unknown>, sender: Sender) {
  const holdsKey = value instanceof Blob && sender.isOrdered;
  const send = async () => {
    const body = await sender.bodyOf(call, () => streamBytes(value), { holdsKey });
    return sender.performOnKey({ ...call, body, isAccepted: true });
  };
  if (!holdsKey) return send();
  return sender.hold({ hasFunction: false }, (hold) => {
    for (const { path } of keysOf(call)) hold.claim(path, "write");
    if (call.session !== undefined) hold.claim(call.session, "write");
    return send();
  });
}

/**
 * Repeats a put with `wait` until it succeeds or its timeout ends. All requests have the same write id, which keeps the
 * caller's place in the key's wait queue.
 */
async function waitingPut(
  call: WriteCall,
  readBody: ReadBody | undefined,
  { now, sender }: { readonly now: () => number; readonly sender: Sender },
): Promise<WriteResult> {
  const body = readBody ? await sender.bodyOf(call, readBody) : call.body;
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
      const sent = await sender.perform({ ...call, ...poll, isLongPoll: true });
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
