import type { ChangedValue } from "../calls/changes-page.ts";
import type { FeedStatus } from "../updating/feed-status.ts";

/** Internal option through which a JSON bucket parses the values. It returns undefined to leave a key out. */
export const DECODE = Symbol("decode");

/** A key's value, or its siblings. */
export type LiveValue = Exclude<ChangedValue, { readonly kind: "absent" }>;

export type LiveCopyStatus =
  | FeedStatus
  /** The copy was closed, or has met a permanent failure. Reading it throws this error. */
  | { readonly state: "ended"; readonly error: unknown };

export interface LiveChange<V> {
  readonly key: string | Uint8Array;
  /** undefined if the key was deleted, has expired, or cannot be read. */
  readonly value: V | undefined;
  /** In a JSON bucket: why the new value cannot be read. */
  readonly error?: unknown;
}

export interface LiveCopyOptions<V = LiveValue> {
  /** @internal */
  readonly [DECODE]?: ((value: LiveValue) => V | undefined) | undefined;
  /** Only keys that start with this string or these bytes. They keep their full names. */
  readonly prefix?: string | Uint8Array | undefined;
  /** The copy ends with `copy-too-large` above this size, in which each key counts 512 bytes extra. Default 64 MiB. */
  readonly bytesMax?: number | undefined;
  /** Reads throw `copy-stale` while `currentAsOf` is longer ago than this. At least 1,000. Default: no limit. */
  readonly staleMsMax?: number | undefined;
  /** Called for each key that changes after `ready`, when the copy already has the change. */
  readonly onChange?: ((change: LiveChange<V>) => void) | undefined;
  /** Called when the `state` of `status` changes. */
  readonly onStatus?: ((status: LiveCopyStatus) => void) | undefined;
  /** Closes the copy. */
  readonly signal?: AbortSignal | undefined;
}
