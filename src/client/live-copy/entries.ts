import { copyUnpooled, latin1Text, utf8Text } from "../../core/encoding/bytes.ts";
import type { ChangedValue } from "../calls/changes-page.ts";
import { keyBytes } from "../calls/target.ts";
import type { LiveChange, LiveValue } from "./options.ts";

/** Roughly what the objects, the ETag and the other metadata of one key take. */
const ENTRY_BYTES = 512;

interface Entry<V> extends LiveChange<V> {
  readonly etag: string | undefined;
  readonly bytes: number;
}

/** The keys of a live copy, and their size. */
export class Entries<V> {
  readonly #decode: (value: LiveValue) => V | undefined;
  readonly #byId = new Map<string, Entry<V>>();
  #bytes = 0;

  constructor(decode: (value: LiveValue) => V | undefined) {
    this.#decode = decode;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get size(): number {
    return this.#byId.size;
  }

  get(key: string | Uint8Array): LiveChange<V> | undefined {
    return this.#byId.get(idOf(key));
  }

  values(): MapIterator<LiveChange<V>> {
    return this.#byId.values();
  }

  /** @returns undefined if it changes nothing, as when the feed repeats a change */
  apply(change: ChangedValue): LiveChange<V> | undefined {
    const { key, etag } = change;
    const id = idOf(key);
    const before = this.#byId.get(id);
    if (change.kind !== "absent" && before !== undefined && before.etag === etag) return undefined;
    const after = change.kind === "absent" ? undefined : this.#entryOf(change);
    if (after === undefined) this.#byId.delete(id);
    else this.#byId.set(id, after);
    this.#bytes += (after?.bytes ?? 0) - (before?.bytes ?? 0);
    return after ? changeOf(after) : before && { key, value: undefined };
  }

  /** The changes that lead from `earlier` to these entries. */
  *changesSince(earlier: Entries<V>): Generator<LiveChange<V>, void> {
    for (const [id, { key }] of earlier.#byId) {
      if (!this.#byId.has(id)) yield { key, value: undefined };
    }
    for (const [id, entry] of this.#byId) {
      if (earlier.#byId.get(id)?.etag !== entry.etag) yield changeOf(entry);
    }
  }

  /** One value that cannot be decoded must not end the copy, so its error is kept for those who read that key. */
  #entryOf(change: LiveValue): Entry<V> | undefined {
    const { key, etag } = change;
    let bytes = ENTRY_BYTES + keyBytes(key).length;
    for (const content of change.kind === "value" ? [change] : change.siblings) {
      const { value } = content;
      bytes += value.length;
      // A short value may be a slice of a pool, which it would keep in memory.
      if (value.buffer.byteLength > value.length)
        Object.assign(content, { value: copyUnpooled(value) });
    }
    try {
      const value = this.#decode(change);
      return value === undefined ? undefined : { key, etag, bytes, value };
    } catch (error) {
      return { key, etag, bytes, value: undefined, error };
    }
  }
}

function changeOf<V>({ key, value, error }: Entry<V>): LiveChange<V> {
  return value === undefined ? { key, value, error } : { key, value };
}

/** No key that is text starts with a lone surrogate. */
function idOf(key: string | Uint8Array): string {
  return typeof key === "string" ? key : (utf8Text(key) ?? `\uD800${latin1Text(key)}`);
}
