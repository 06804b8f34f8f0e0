import { DEFAULT_BUCKET } from "../core/buckets/bucket.ts";
import { excerpt, KvError, type ErrorData } from "../core/errors.ts";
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
      {
        ...data,
        ...more,
        ...(bucket !== undefined && { bucket }),
        ...(key !== undefined && this.#keysInErrors && { key }),
      },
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

  /** `key 'a' in bucket 'b'` */
  placeOf(bucket: string, key: Key | undefined, prefix = ""): string {
    const inBucket = `in bucket ${excerpt(String(bucket))}`;
    if (key === undefined || !isTextOrBytes(key)) return inBucket;
    if (!this.#keysInErrors) return `${prefix}a key ${inBucket}`;
    // A line break in a key could forge a line of the application's log.
    const text = typeof key === "string" ? key.replace(/\p{Cc}/gu, encodeURI) : percentText(key);
    return `${prefix}key ${excerpt(text)} ${inBucket}`;
  }
}
