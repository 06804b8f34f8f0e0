import { DEFAULT_BUCKET } from "../core/buckets/bucket.ts";
import { excerpt, KvError, type ErrorCode, type ErrorData } from "../core/errors.ts";
import { copyOfKey, isTextOrBytes } from "./arguments.ts";
import { SHARED_START, type CallOptions } from "./calls/call-options.ts";
import { percentText } from "./calls/target.ts";

type Key = string | Uint8Array;

/** What a call does, as its errors say. */
export interface Subject {
  readonly operation: string;
  readonly bucket?: string | undefined;
  readonly key?: Key | undefined;
  readonly signal: AbortSignal | undefined;
  /** The call is a step of an `update`, which names the error itself. */
  readonly isStep?: boolean;
}

/** The arguments are not validated yet, and the caller may change them before the call fails. */
export function subjectOf(
  operation: string,
  key: Key | undefined,
  options: CallOptions | undefined,
): Subject {
  const bucket = options?.bucket ?? DEFAULT_BUCKET;
  const isStep = options?.[SHARED_START] !== undefined;
  return { operation, bucket, key: copyOfKey(key), signal: options?.signal, isStep };
}

/** Adds the operation, bucket and key to the errors that reach the application. */
export class Failures {
  readonly #keysInErrors: boolean;
  readonly #plainErrors: boolean;
  readonly #named = new WeakSet<KvError>();

  constructor(options: { readonly keysInErrors: boolean; readonly plainErrors: boolean }) {
    this.#keysInErrors = options.keysInErrors;
    this.#plainErrors = options.plainErrors;
  }

  /**
   * Call it in the method that the application awaits. The result is a new error, because several calls may share one,
   * and because only an error that is created there has the application's frames in its stack.
   * @param more fields to add to the error's `data`
   */
  named(
    error: unknown,
    { operation, bucket, key, signal, isStep }: Subject,
    more?: ErrorData,
  ): unknown {
    if (!(error instanceof KvError) || error === signal?.reason || this.#named.has(error))
      return error;
    if (isStep === true) return error;
    const { code, message, data, cause } = error;
    const place = bucket === undefined ? "" : ` ${this.placeOf(bucket, key, "of ")}`;
    const named = new KvError(
      code,
      this.#plainErrors ? message : `${operation}${place}: ${message}`,
      this.withKey({ ...data, ...more, ...(bucket !== undefined && { bucket }) }, key),
      cause === undefined ? undefined : { cause },
    );
    this.#named.add(named);
    return named;
  }

  /** Like {@link named}, for a call that is too slow for the extra promise to matter. */
  async naming<T>(subject: Subject, call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (error) {
      throw this.named(error, subject);
    }
  }

  /**
   * Adds the property `key`. Without `keysInErrors` it is a getter that is not enumerable, so that a program can read it,
   * but neither `JSON.stringify` nor any form of `util.inspect` shows it.
   */
  withKey<Holder extends object>(holder: Holder, key: Key | undefined): Holder {
    if (key === undefined) return holder;
    if (this.#keysInErrors) return Object.assign(holder, { key });
    return Object.defineProperty(holder, "key", { get: () => key, configurable: true });
  }

  /** An error whose cause the client has found itself. */
  about(
    { bucket = DEFAULT_BUCKET, key }: { readonly bucket: string | undefined; readonly key: Key },
    code: ErrorCode,
    describe: (place: string) => string,
    { cause, ...data }: ErrorData & ErrorOptions = {},
  ): KvError {
    const own = this.withKey({ ...data, bucket }, key);
    const detail = describe(this.#keysInErrors ? quoted(key) : this.placeOf(bucket, key));
    return new KvError(code, detail, own, cause === undefined ? undefined : { cause });
  }

  /** `key 'a' in bucket 'b'` */
  placeOf(bucket: string, key: Key | undefined, prefix = ""): string {
    const inBucket = `in bucket ${excerpt(String(bucket))}`;
    if (key === undefined || !isTextOrBytes(key)) return inBucket;
    if (!this.#keysInErrors) return `${prefix}a key ${inBucket}`;
    return `${prefix}key ${quoted(key)} ${inBucket}`;
  }
}

/** A line break in a key could forge a line of the application's log. */
function quoted(key: Key): string {
  return excerpt(typeof key === "string" ? key.replace(/\p{Cc}/gu, encodeURI) : percentText(key));
}
