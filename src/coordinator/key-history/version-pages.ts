import { END_OF_TIME, NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { Key } from "../../core/ids.ts";
import { lastWriteOf } from "../../core/key-history/replacement.ts";
import type { StoredVersion } from "../../core/key-history/slice.ts";
import { LIST_ENTRIES_MAX } from "../../core/listing/merge-pages.ts";
import { withoutValue } from "../../core/version/metadata-record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { isExpired } from "../../core/version/version.ts";
import type { KeyVersion, VersionsRequest } from "../../ports/history.ts";
import type { Coverage } from "./key-coverage.ts";
import type { KeyHistory } from "./key-history.ts";
import type { PageBuilder, ScopeKey } from "./scope-pages.ts";

/** A page ends with the item that brings its keys and values to this many bytes. */
export const PAGE_BYTES_MAX = 4 * 1024 * 1024;
const VALUES_AT_ONCE = 32;

export type OpenKey = (key: Key, settledUpTo?: HlcTimestamp) => Promise<KeyHistory | undefined>;

type Chosen = KeyVersion | (() => Promise<KeyVersion | undefined>);

interface KeyVersions {
  readonly key: Key;
  readonly history: KeyHistory;
  readonly found: readonly StoredVersion[];
  /** The key has further versions, up to this timestamp. */
  readonly rest: HlcTimestamp | undefined;
}

/** One page of the versions of a scope. */
export class VersionPage implements PageBuilder<KeyVersions | undefined> {
  readonly versions: KeyVersion[] = [];
  readonly keysWanted: number;
  readonly isWanted: ((record: KvRecord) => boolean) | undefined;
  readonly #request: VersionsRequest;
  readonly #coverage: Coverage;
  readonly #open: OpenKey;
  readonly #chosen: Chosen[] = [];
  #bytes = 0;

  constructor(request: VersionsRequest, coverage: Coverage, open: OpenKey) {
    const { limit, since } = request;
    this.#request = request;
    this.#coverage = coverage;
    this.#open = open;
    this.keysWanted = since === undefined ? limit : LIST_ENTRIES_MAX;
    // The transaction of an intent may have committed.
    this.isWanted =
      since === undefined
        ? undefined
        : (record) =>
            lastWriteOf(record) > since || (record.mode === "strong" && record.intents.length > 0);
  }

  async visit({ key, upTo = END_OF_TIME }: ScopeKey): Promise<KeyVersions | undefined> {
    const history = await this.#open(key);
    if (history === undefined) return undefined;
    this.#coverage.checkPurge(history);
    const found: StoredVersion[] = [];
    let bytes = this.#bytes;
    let rest: HlcTimestamp | undefined;
    for await (const stored of this.#selected(history, upTo)) {
      const isFull = this.#isFull(this.#chosen.length + found.length, bytes);
      if (isFull && stored.ref.timestamp !== found.at(-1)?.ref.timestamp) {
        rest = stored.ref.timestamp;
        break;
      }
      found.push(stored);
      bytes += this.#sizeOf(key, stored.valueBytes);
    }
    this.#coverage.checkGap(history);
    return { key, history, found, rest };
  }

  add(visited: KeyVersions | undefined): "more" | "full" | HlcTimestamp {
    if (visited === undefined) return "more";
    const { found, history, key, rest } = visited;
    // Other keys may have filled the page since this one was visited.
    for (const [at, stored] of found.entries()) {
      const { timestamp } = stored.ref;
      const isTie = timestamp === found[at - 1]?.ref.timestamp;
      if (!isTie && this.#isFull(this.#chosen.length, this.#bytes)) return timestamp;
      this.#chosen.push(this.#readerOf(key, stored, history));
      this.#bytes += this.#sizeOf(key, stored.valueBytes);
    }
    return rest ?? (this.#isFull(this.#chosen.length, this.#bytes) ? "full" : "more");
  }

  /** Reads the values, only now that it is known which fit. A version that has just been purged is left out. */
  async finish(): Promise<void> {
    for (let at = 0; at < this.#chosen.length; at += VALUES_AT_ONCE) {
      const some = this.#chosen.slice(at, at + VALUES_AT_ONCE);
      const read = await Promise.all(
        some.map(async (each) => (typeof each === "function" ? each() : each)),
      );
      this.versions.push(...read.filter((each) => each !== undefined));
    }
  }

  /** Those after `since`, or else those that were visible at some covered moment. */
  async *#selected(history: KeyHistory, upTo: HlcTimestamp): AsyncGenerator<StoredVersion> {
    const { since = NO_TIMESTAMP } = this.#request;
    const { bucketFrom } = this.#coverage;
    for await (const stored of history.versions(upTo)) {
      const { replacedAt = END_OF_TIME, version } = stored;
      if (version.timestamp <= since) return;
      if (version.origin?.isPlaceholder === true && version.timestamp > bucketFrom) continue;
      this.#coverage.checkRecorded(version);
      if (version.timestamp > bucketFrom) {
        yield stored;
        continue;
      }
      const wasLive = version.content !== undefined && !isExpired(version, bucketFrom);
      if (wasLive && replacedAt > bucketFrom) yield stored;
      if (history.head.mode !== "siblings") return;
    }
  }

  /** The version, or how to read it. Without values, nothing retains the key's records. */
  #readerOf(key: Key, stored: StoredVersion, history: KeyHistory): Chosen {
    const { replacedAt, valueBytes } = stored;
    const { user, isValueDropped } = stored.version.origin ?? {};
    const facts = { key, user, valueBytes, isValueDropped, isCurrent: replacedAt === undefined };
    if (!this.#request.withValues || isValueDropped === true)
      return { ...facts, version: withoutValue(stored.version) };
    return async () => {
      const version = await history.withValue(stored);
      return version && { ...facts, version };
    };
  }

  #sizeOf(key: Key, valueBytes: number): number {
    return key.length + (this.#request.withValues ? valueBytes : 0);
  }

  #isFull(count: number, bytes: number): boolean {
    return count >= this.#request.limit || bytes >= PAGE_BYTES_MAX;
  }
}
