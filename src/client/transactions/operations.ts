import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { base64, base64url, utf8Text } from "../../core/encoding/bytes.ts";
import { copyOfKey } from "../arguments.ts";
import { contentOf } from "../calls/content.ts";
import { copyOfBytes } from "../calls/copies.ts";
import { keyBytes, targetOf } from "../calls/target.ts";
import type { Access } from "../sending/call.ts";
import { textBytes } from "../text-bytes.ts";
import { keepsTtl } from "../updating/keep-ttl.ts";

export type Key = string | Uint8Array;

export interface Address {
  readonly bucket: string;
  readonly key: Key;
  /** The key's URL path, which identifies it. */
  readonly path: string;
}

/** The options of all kinds of operation. */
export interface OperationOptions {
  /** A `strong` bucket. Default `default`. */
  readonly bucket?: string | undefined;
  /** Commit only if the key's current version has this ETag (`*`: any version). */
  readonly ifMatch?: string | undefined;
  /** Commit only if the key has no value. */
  readonly ifAbsent?: boolean | undefined;
  readonly contentType?: string | undefined;
  readonly contentEncoding?: string | undefined;
  /**
   * Time to live in seconds; for an increment, only if it creates the counter. Defaults to the bucket's. A put takes
   * `null` for a value that never expires.
   */
  readonly ttlSeconds?: number | null | undefined;
  /**
   * Keep the key's expiry, so that `ttlSeconds` applies only to a new key. Default: true in `transact`, for a put without
   * `ttlSeconds` of a key that the function has read, unless that is a lease.
   */
  readonly keepTtl?: boolean | undefined;
  /** The integer to add, which may be negative. Default 1. */
  readonly by?: number | undefined;
  /** The lowest result to allow. */
  readonly min?: number | undefined;
  /** The highest result to allow. */
  readonly max?: number | undefined;
}

export const OPTION_NAMES = {
  check: ["bucket"],
  put: ["bucket", "ifMatch", "ifAbsent", "contentType", "contentEncoding", "ttlSeconds", "keepTtl"],
  delete: ["bucket", "ifMatch"],
  increment: ["bucket", "ifMatch", "by", "min", "max", "ttlSeconds"],
} as const;
export type OptionNames = typeof OPTION_NAMES;

export interface Write extends OperationOptions {
  readonly op: "put" | "delete" | "increment";
  readonly value?: Uint8Array;
  /** `keepTtl` is only the default for a key that was read, which does not apply to a lease. */
  readonly isKeptByDefault?: boolean | undefined;
  readonly index: number;
}

/** All that a transaction does to one key. Each `index` is the position of the caller's operation. */
export interface Operation extends Address {
  /** `etag` is null if the key must be absent. */
  readonly check?: { readonly etag: string | null; readonly index?: number };
  /** The function has read the key, and found a lease. */
  readonly lease?: true | undefined;
  readonly write?: Write;
}

export function addressOf(key: Key, bucket: string = DEFAULT_BUCKET): Address {
  return { path: targetOf(key, bucket, {}), bucket, key: copyOfKey(key) };
}

type OnUse = (path: string, access: Access) => void;

/** Validates a transaction's operations and merges those of the same key, because a node accepts one per key. */
export class Operations {
  readonly #byPath = new Map<string, Operation>();
  /** The paths of the keys that the function has read. */
  readonly #read = new Set<string>();
  readonly #source: "builder" | "function";
  readonly #onUse: OnUse | undefined;
  #count = 0;
  #isClosed = false;
  #takesWrites = true;

  /** @param onUse called for each read and write */
  constructor(source: "builder" | "function", onUse?: OnUse) {
    this.#source = source;
    this.#onUse = onUse;
  }

  get all(): readonly Operation[] {
    return [...this.#byPath.values()];
  }

  /** The writes of a function, together with the checks of its reads. */
  withChecks(checks: readonly Operation[]): readonly Operation[] {
    const all = new Map(this.#byPath);
    for (const checked of checks) {
      const own = all.get(checked.path)?.write;
      const write =
        own?.isKeptByDefault === true ? { ...own, keepTtl: keepsTtl({}, checked) } : own;
      all.set(checked.path, { ...checked, ...(write && { write }) });
    }
    return [...all.values()];
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Reads may go on, but the next write closes the transaction. */
  closeWrites(): void {
    this.#takesWrites = false;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** A write that came too late would be lost silently. */
  checkOpen(): void {
    if (this.#isClosed)
      throw new TypeError("the transaction has ended: await all of its work inside its function");
  }

  /** Notes that later puts of the key modify its value. @returns the transaction's write of the key so far */
  read({ path }: Address): Write | undefined {
    this.#read.add(path);
    this.#onUse?.(path, "read");
    return this.#byPath.get(path)?.write;
  }

  check(address: Address, etag: string | null): void {
    this.#add(address, [etag], undefined);
  }

  write(op: Write["op"], key: Key, options: OperationOptions, value?: unknown): void {
    if (!this.#takesWrites) this.close();
    this.checkOpen();
    const { bucket, ifMatch, ifAbsent } = options;
    const etags = [ifMatch, ifAbsent === true ? null : undefined].filter((e) => e !== undefined);
    if (etags.length > 0 && this.#source === "function")
      throw new TypeError("transact takes no ifMatch or ifAbsent: read the key with tx.get()");
    const write = { ...options, ...(op === "put" && storedOf(value, options)) };
    const address = addressOf(key, bucket);
    const isKeptByDefault =
      op === "put" &&
      this.#read.has(address.path) &&
      options.keepTtl === undefined &&
      options.ttlSeconds === undefined;
    if (isKeptByDefault) write.keepTtl = true;
    this.#add(address, etags, { ...write, op, isKeptByDefault, index: this.#count });
    this.#onUse?.(address.path, "write");
  }

  #add(address: Address, etags: readonly (string | null)[], next: Write | undefined): void {
    let { check, write } = this.#byPath.get(address.path) ?? {};
    for (const etag of etags) {
      check ??= { etag, index: this.#count };
      if (check.etag !== etag)
        throw new TypeError("a transaction cannot have two different conditions on one key");
    }
    if (next !== undefined) write = write === undefined ? next : merged(write, next);
    this.#byPath.set(address.path, {
      ...address,
      ...(check && { check }),
      ...(write && { write }),
    });
    this.#count += 1;
  }
}

function storedOf(value: unknown, options: OperationOptions) {
  const { body, contentType } = contentOf(value, options.contentType);
  return { value: typeof body === "string" ? textBytes(body) : copyOfBytes(body), contentType };
}

/** The later of two puts or deletes wins. Increments add up, unless that could hide that the first crosses a bound. */
function merged(first: Write, second: Write): Write {
  if (first.op !== "increment" && second.op !== "increment") {
    if (second.keepTtl !== true) return second;
    // The expiry to keep is the one that the first write leaves. After a delete, the key is new.
    const { ttlSeconds } = first.op === "put" ? first : second;
    return {
      ...second,
      ttlSeconds,
      keepTtl: first.keepTtl,
      isKeptByDefault: first.isKeptByDefault,
    };
  }
  const [a, b] = [Number(first.by ?? 1), Number(second.by ?? 1)];
  const isAlike = (["op", "min", "max", "ttlSeconds"] as const).every(
    (name) => first[name] === second[name],
  );
  if (isAlike && (a * b >= 0 || (first.min ?? first.max) === undefined))
    return { ...first, by: a + b };
  throw new TypeError(
    "a transaction can combine an increment only with other increments of that key that have the same TTL, bounds and direction",
  );
}

export function wireKey({ bucket, key }: Address): object {
  const text = typeof key === "string" ? key : utf8Text(key);
  return text === undefined ? { bucket, key64: base64url(keyBytes(key)) } : { bucket, key: text };
}

export function wireOperation({ check, write, ...address }: Operation): object {
  return {
    op: write?.op ?? "check",
    ...wireKey(address),
    ifMatch: check?.etag ?? undefined,
    ifNoneMatch: check?.etag === null ? "*" : undefined,
    value64: write?.value && base64(write.value),
    contentType: write?.contentType,
    contentEncoding: write?.contentEncoding ?? undefined,
    ttl: write?.ttlSeconds,
    keepTtl: write?.keepTtl === true ? true : undefined,
    // JSON would turn NaN and Infinity into null, which hides them from the error message.
    by: write?.by?.toString(),
    min: write?.min?.toString(),
    max: write?.max?.toString(),
  };
}
