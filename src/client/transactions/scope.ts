import { shown } from "../arguments.ts";
import type { Absent, Found } from "../responses/reading.ts";
import type { Key } from "./operations.ts";

/** Internal method through which a JSON bucket takes part in transactions. */
export const SCOPE = Symbol("scope");

export type SetByBucket = "bucket" | "contentType" | "contentEncoding";

/** How one view of a transaction finds its bucket and converts its values. `Read` is the result of a `get`. */
export interface Scope<Read> {
  options(options: object): object;
  encode(value: unknown): { readonly value: unknown; readonly contentType?: string };
  decode(key: Key, entry: Found | Absent): Read;
}

/** Keys of any bucket, with values as in the client's `put` and `get`. */
export const UNSCOPED: Scope<Found | Absent> = {
  options: (options) => options,
  encode: (value) => ({ value }),
  decode: (_, entry) => entry,
};

/** The result of `jsonBucket<T>()`. */
export interface TypedBucket<T> {
  [SCOPE](): Scope<T | undefined>;
}

export function scopeOf<T>(bucket: TypedBucket<T>): Scope<T | undefined> {
  if (SCOPE in Object(bucket)) return bucket[SCOPE]();
  throw new TypeError(`in() takes the result of jsonBucket(), not ${shown(bucket)}`);
}
