import { ERRORS, KvError } from "../../core/errors.ts";
import { SignalGroups } from "../shared-signal.ts";
import { Fifo } from "./fifo.ts";
import { TIMER_MS_MAX } from "../timer.ts";

export interface KeyRequest {
  /** Consecutive reads run concurrently. A write runs alone. */
  readonly access: "read" | "write";
  /** How long the call may wait while the queue makes no progress. The task must limit its own duration. */
  readonly timeoutMs: number;
  /** Rejects the call at once. A task that has started keeps the key until it ends. */
  readonly signal?: AbortSignal | undefined;
}

interface KeyQueueModules {
  readonly now: () => number;
  /** When the cluster last served any call. Default: when a task of this queue last got a response. */
  readonly servedAt?: () => number;
}

interface Entry {
  readonly key: KeyState;
  readonly request: KeyRequest;
  readonly task: () => Promise<void>;
  readonly reject: (reason: unknown) => void;
  timer: ReturnType<typeof setTimeout> | undefined;
  /** It no longer waits. */
  isOver: boolean;
}

interface KeyState {
  readonly id: string;
  readonly waiting: Fifo<Entry>;
  running: number;
  /** The access of the running tasks. */
  access: KeyRequest["access"];
  /** When a task last got a final response, and the latest temporary failure since then. */
  respondedAt: number;
  failure: KvError | undefined;
}

/**
 * Runs the calls on each key in the order in which they were made: a FIFO readers-writer lock per key.
 *
 * A burst may take longer than one timeout, so calls keep waiting while there is progress. During an outage they fail
 * together, instead of each using up its own timeout in turn.
 */
export class KeyQueue {
  readonly #keys = new Map<string, KeyState>();
  readonly #waitingMax: number;
  readonly #modules: KeyQueueModules;
  readonly #bySignal = new SignalGroups<Entry>((entry, reason) => this.#reject(entry, reason));
  #waiting = 0;
  #respondedAt = -Infinity;

  constructor({ waitingMax }: { readonly waitingMax: number }, modules: KeyQueueModules) {
    this.#waitingMax = waitingMax;
    this.#modules = modules;
  }

  /**
   * Runs `task` once the earlier calls on the key have ended, even if they failed; synchronously if there are none.
   * @throws KvError `overloaded`, `read-timeout` or `write-unavailable` if the task never started; the signal's reason
   */
  run<T>(id: string, request: KeyRequest, task: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      request.signal?.throwIfAborted();
      const key = this.#keys.get(id) ?? this.#open(id);
      const mustWait = key.waiting.firstWaiting() !== undefined || !admits(key, request);
      if (mustWait && this.#waiting >= this.#waitingMax) throw overloaded(this.#waitingMax);
      const inContext = mustWait ? inCurrentContext(task) : task;
      const entry: Entry = {
        key,
        request,
        task: async () => resolve(await inContext()),
        reject,
        timer: undefined,
        isOver: !mustWait,
      };
      if (request.signal !== undefined) this.#bySignal.add(request.signal, entry);
      if (mustWait) this.#enqueue(entry);
      else void this.#execute(entry);
    });
  }

  /** Like {@link run}, for distinct keys. Such tasks cannot deadlock, because each joins all of its queues at once. */
  runOnAll<T>(ids: readonly string[], request: KeyRequest, task: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      let missing = ids.length;
      let end: (result?: Promise<T>) => void;
      const ended = new Promise<T | undefined>((settle) => (end = settle));
      const hold = (): Promise<T | undefined> => {
        if (--missing === 0) end(task());
        return ended;
      };
      Promise.all(ids.map((id) => this.run(id, request, hold))).then(
        ([result]) => resolve(result as T),
        (error: unknown) => {
          // If the wait for one key has failed, the task never starts, and this releases the other keys.
          end();
          reject(error);
        },
      );
    });
  }

  #open(id: string): KeyState {
    const key: KeyState = {
      id,
      waiting: new Fifo(),
      running: 0,
      access: "read",
      respondedAt: -Infinity,
      failure: undefined,
    };
    this.#keys.set(id, key);
    return key;
  }

  #enqueue(entry: Entry): void {
    this.#waiting += 1;
    entry.key.waiting.push(entry);
    this.#checkProgressIn(entry, entry.request.timeoutMs);
  }

  #dequeue(entry: Entry): void {
    this.#waiting -= 1;
    entry.isOver = true;
    clearTimeout(entry.timer);
  }

  async #execute(entry: Entry): Promise<void> {
    const { key, request } = entry;
    key.running += 1;
    key.access = request.access;
    try {
      await entry.task();
      this.#recordResponse(key);
    } catch (error) {
      entry.reject(error);
      if (error instanceof KvError && ERRORS[error.code].retry === "no") this.#recordResponse(key);
      else if (error instanceof KvError) key.failure = error;
    }
    if (request.signal !== undefined) this.#bySignal.delete(request.signal, entry);
    key.running -= 1;
    this.#advance(key);
  }

  #recordResponse(key: KeyState): void {
    this.#respondedAt = this.#modules.now();
    key.respondedAt = this.#respondedAt;
    key.failure = undefined;
  }

  #advance(key: KeyState): void {
    for (let next = key.waiting.firstWaiting(); next; next = key.waiting.firstWaiting()) {
      // An aborted entry is about to be rejected by its signal's listener, which advances the key again.
      if (!admits(key, next.request) || next.request.signal?.aborted === true) return;
      this.#dequeue(next);
      void this.#execute(next);
    }
    if (key.running === 0) this.#keys.delete(key.id);
  }

  #reject(entry: Entry, reason: unknown): void {
    const { signal } = entry.request;
    if (signal !== undefined) this.#bySignal.delete(signal, entry);
    entry.reject(reason);
    if (entry.isOver) return;
    this.#dequeue(entry);
    this.#advance(entry.key);
  }

  #checkProgressIn(entry: Entry, ms: number): void {
    // `setImmediate` lets Node.js read responses that arrived while the event loop was blocked.
    const check = (): unknown => setImmediate(() => this.#checkProgress(entry));
    entry.timer = setTimeout(check, Math.min(ms, TIMER_MS_MAX));
  }

  /** Responses for other keys count until this key fails, because its running call may be queued behind theirs. */
  #checkProgress(entry: Entry): void {
    if (entry.isOver) return;
    const { key, request } = entry;
    const anyRespondedAt = this.#modules.servedAt?.() ?? this.#respondedAt;
    const progressAt = key.failure === undefined ? anyRespondedAt : key.respondedAt;
    const remainingMs = progressAt + request.timeoutMs - this.#modules.now();
    if (remainingMs > 0) this.#checkProgressIn(entry, remainingMs);
    else this.#reject(entry, stalled(request, key.failure));
  }
}

/** A waiting task would otherwise run with the trace span and AsyncLocalStorage of the call before it. */
function inCurrentContext<T>(task: () => Promise<T>): () => Promise<T> {
  let start: () => void;
  const result = new Promise<void>((resolve) => {
    start = resolve;
  }).then(task);
  return () => {
    start();
    return result;
  };
}

function admits(key: KeyState, { access }: KeyRequest): boolean {
  return key.running === 0 || (access === "read" && key.access === "read");
}

function overloaded(waitingMax: number): KvError {
  const detail = `${waitingMax} calls are waiting for earlier calls on their keys (waitingMax): await some before you make more`;
  return new KvError("overloaded", detail);
}

function stalled({ access, timeoutMs }: KeyRequest, cause: KvError | undefined): KvError {
  const last = cause === undefined ? "" : `; last error: ${cause.message}`;
  const detail = `earlier calls on the key made no progress for ${timeoutMs} ms, so nothing was sent${last}`;
  const code = access === "read" ? "read-timeout" : "write-unavailable";
  return new KvError(code, detail, {}, { cause });
}
