import { isTextOrBytes, spreadable } from "../../client/arguments.ts";
import type { GetOptions, IncrementOptions, KvClient, PutOptions } from "../../client/client.ts";
import { contentOf, isStream } from "../../client/calls/content.ts";
import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { base64, utf8Text } from "../../core/encoding/bytes.ts";
import { intercept } from "./intercept.ts";

const CALLS_MAX = 1_000_000;
const KINDS = ["get", "put", "delete", "increment"] as const;

type Key = string | Uint8Array;
type Options = GetOptions & PutOptions & IncrementOptions;

/** One call of a client, or one operation of a batch. */
export interface Call {
  readonly kind: (typeof KINDS)[number];
  readonly bucket: string;
  readonly key: Key;
  /** The bucket and the key, as the history shows them. */
  readonly name: string;
  /** What a put stores; undefined if a read need not return the same bytes. */
  readonly text: string | undefined;
  readonly options: Options;
  readonly process: number;
  readonly call: number;
  ending?: Ending;
}

type Ending = { readonly at: number } & PromiseSettledResult<unknown>;

/** The calls of several clients, on one clock. */
export class CallLog {
  readonly calls: Call[] = [];
  /** Why each of these keys cannot be checked, by name. */
  readonly unchecked = new Map<string, string>();
  readonly #now: () => number;
  readonly #running = new Set<Promise<unknown>>();
  #processes = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** @returns the functions that restore the client */
  watch(client: KvClient): readonly (() => void)[] {
    // A process makes one call at a time, so a client with concurrent calls is several processes.
    const idle: number[] = [];
    const single = KINDS.map((kind) =>
      intercept(client, kind, (proceed, args) => {
        const [key, value, options] = kind === "put" ? args : [args[0], undefined, args[1]];
        const call = this.#begin({ kind, key, value, options }, idle);
        if (call === undefined) return proceed(...args);
        const sent = proceed(...args.slice(0, kind === "put" ? 2 : 1), call.options);
        return this.#follow(sent, (ending) => this.#end(call, ending, idle));
      }),
    );
    const leases = ["touch", "lock", "tryLock", "elect", "register"].map((method) =>
      intercept(client, method, (proceed, args) => {
        const key = method === "register" ? `${String(args[0])}/${String(args[1])}` : args[0];
        const options = args[{ elect: 2, register: 3 }[method] ?? 1];
        this.#exclude(key, bucketIn(options), `${method}() has written it`);
        return proceed(...args);
      }),
    );
    return [
      ...single,
      ...leases,
      intercept(client, "batch", (proceed, args) => this.#batch(proceed, args, idle)),
      intercept(client, "transaction", (proceed) => this.#watchTransaction(proceed())),
      intercept(client, "transact", (proceed, [work, ...rest]) =>
        proceed(
          typeof work === "function" ? (tx: unknown) => work(this.#watchTransaction(tx)) : work,
          ...rest,
        ),
      ),
    ];
  }

  /** Each call has a timeout. */
  async untilIdle(): Promise<void> {
    await Promise.allSettled(this.#running);
  }

  #batch(
    proceed: (...args: unknown[]) => unknown,
    [operations, ...rest]: unknown[],
    idle: number[],
  ): unknown {
    if (!Array.isArray(operations)) return proceed(operations, ...rest);
    const calls = operations.map((operation: unknown) => {
      const { op, key, value, ...options } = spreadable(
        Object(operation) as Record<string, unknown>,
      );
      if (op === "touch") this.#exclude(key, bucketIn(options), "touch() has written it");
      const kind = KINDS.find((it) => it === op);
      return kind && this.#begin({ kind, key, value, options }, idle);
    });
    const identified = operations.map((it: object, index) =>
      calls[index] === undefined ? it : { ...spreadable(it), ...calls[index].options },
    );
    return this.#follow(proceed(identified, ...rest), (ending) => {
      for (const [index, call] of calls.entries()) {
        if (call !== undefined)
          this.#end(
            call,
            ending.status === "rejected" ? ending : itemOf(ending.value, index),
            idle,
          );
      }
    });
  }

  #watchTransaction(transaction: unknown, bucket?: string): unknown {
    for (const method of ["put", "delete", "increment"]) {
      intercept(transaction as object, method, (proceed, args) => {
        this.#exclude(
          args[0],
          bucket ?? bucketIn(args[method === "put" ? 2 : 1]),
          "a transaction has written it",
        );
        return proceed(...args);
      });
    }
    intercept(transaction as object, "in", (proceed, [handle]) =>
      this.#watchTransaction(proceed(handle), (handle as { readonly name: string }).name),
    );
    return transaction;
  }

  /** @returns undefined if the client will reject the arguments, or if the call asks for one particular version */
  #begin(
    {
      kind,
      key,
      value,
      options = {},
    }: Pick<Call, "kind"> & Record<"key" | "value" | "options", unknown>,
    idle: number[],
  ): Call | undefined {
    if (!isKey(key) || typeof options !== "object" || options === null) return undefined;
    const own: Options = { ...spreadable(options) };
    if (own.version !== undefined) return undefined;
    if (this.calls.length === CALLS_MAX)
      throw new RangeError(`a recorder holds at most ${CALLS_MAX} calls`);
    const bucket = bucketIn(own);
    const call: Call = {
      kind,
      bucket,
      key: typeof key === "string" ? key : Uint8Array.from(key),
      name: nameOf(bucket, key),
      text: kind === "put" ? storedText(value, own) : undefined,
      // An aborted call does not report its id. An increment keeps its own, because a caller's id changes its meaning.
      options:
        kind === "put" || kind === "delete"
          ? { ...own, writeId: own.writeId ?? crypto.randomUUID() }
          : own,
      process: idle.pop() ?? this.#processes++,
      call: this.#now(),
    };
    this.calls.push(call);
    return call;
  }

  #follow(sent: unknown, onEnd: (ending: PromiseSettledResult<unknown>) => void): Promise<unknown> {
    const ended = Promise.allSettled([sent]).then(([ending]) => {
      this.#running.delete(ended);
      onEnd(ending);
      return sent;
    });
    this.#running.add(ended);
    return ended;
  }

  #end(call: Call, ending: PromiseSettledResult<unknown>, idle: number[]): void {
    // The caller may change its result.
    const value = ending.status === "fulfilled" &&
      call.kind === "get" && { value: structuredClone({ ...(ending.value as object) }) };
    call.ending = { ...ending, ...value, at: this.#now() };
    // A failed write may become visible later, like another client's.
    if (ending.status === "fulfilled" || call.kind === "get") idle.push(call.process);
  }

  #exclude(key: unknown, bucket: string, reason: string): void {
    if (isKey(key)) this.unchecked.set(nameOf(bucket, key), reason);
  }
}

function itemOf(results: unknown, index: number): PromiseSettledResult<unknown> {
  const value = (results as readonly { readonly kind: string; readonly error?: unknown }[])[index];
  return value?.kind === "failed"
    ? { status: "rejected", reason: value.error }
    : { status: "fulfilled", value };
}

function isKey(key: unknown): key is Key {
  return isTextOrBytes(key);
}

function bucketIn(options: unknown): string {
  return String((Object(options) as Options).bucket ?? DEFAULT_BUCKET);
}

function nameOf(bucket: string, key: Key): string {
  return `${bucket}/${textOf(key)}`;
}

export function textOf(content: Key): string {
  return typeof content === "string" ? content : (utf8Text(content) ?? `base64:${base64(content)}`);
}

function storedText(value: unknown, { contentEncoding }: Options): string | undefined {
  if (isStream(value) || typeof contentEncoding === "string") return undefined;
  try {
    return textOf(contentOf(value).body);
  } catch {
    // The client rejects the call with the same error.
    return undefined;
  }
}
