import { END_OF_TIME, type HlcTimestamp } from "../../core/hlc.ts";
import { refText } from "../../core/key-history/origin.ts";
import { currentVersions, type StoredVersion } from "../../core/key-history/slice.ts";
import { withoutValue } from "../../core/version/metadata-record.ts";
import { digestOf } from "../../core/version/record.ts";
import { isExpired, type Version } from "../../core/version/version.ts";
import { withoutDuplicates } from "../../core/version/view.ts";
import type { KeySnapshot, SnapshotRequest } from "../../ports/history.ts";
import type { Coverage } from "./key-coverage.ts";
import { isSettled, type KeyHistory } from "./key-history.ts";
import type { PageBuilder, ScopeKey } from "./scope-pages.ts";
import { PAGE_BYTES_MAX, type OpenKey } from "./version-pages.ts";

/** So that a few deleted keys do not cost another listing. */
const KEYS_MIN = 16;

interface SnapshotModules {
  readonly coverage: Coverage;
  readonly now: HlcTimestamp;
  readonly open: OpenKey;
}

/** One page of the keys of a scope, as they were at a moment. */
export class SnapshotPage implements PageBuilder<KeySnapshot | undefined> {
  readonly keys: KeySnapshot[] = [];
  readonly keysWanted: number;
  readonly #request: SnapshotRequest;
  readonly #modules: SnapshotModules;
  #bytes = 0;

  constructor(request: SnapshotRequest, modules: SnapshotModules) {
    this.#request = request;
    this.#modules = modules;
    this.keysWanted = Math.max(KEYS_MIN, request.limit);
  }

  async visit({ key, listed }: ScopeKey): Promise<KeySnapshot | undefined> {
    const { at, withValues } = this.#request;
    const { coverage, open } = this.#modules;
    const unchanged = this.#unchangedVersion(listed);
    if (unchanged !== undefined && unchanged.content === undefined) return undefined;
    if (unchanged !== undefined && !withValues)
      return { key, version: unchanged, siblings: [], valueBytes: listed?.[0]?.valueBytes ?? 0 };
    const history = await open(key, at);
    if (history === undefined) return undefined;
    coverage.checkPurge(history);
    if (at < (history.marker?.coveredFrom ?? 0)) return undefined;
    const hasSiblings = history.head.mode === "siblings";
    const visible = hasSiblings ? await this.#siblingsIn(history) : await this.#versionIn(history);
    const live = visible.filter(
      ({ version }) => version.content !== undefined && !isExpired(version, at),
    );
    // Only their values tell two attempts of one write from two writes with one id.
    const needsValues =
      withValues || new Set(live.map(({ version }) => version.writeId)).size < live.length;
    const read = await Promise.all(live.map((stored) => this.#read(stored, history, needsValues)));
    const distinct = withoutDuplicates(read);
    if (distinct.length === 0) return undefined;
    const shown = live.filter((_, i) => distinct.some((version) => version === read[i]));
    const versions = withValues ? distinct : distinct.map(withoutValue);
    return {
      key,
      version: versions.length === 1 ? versions[0] : undefined,
      siblings: hasSiblings ? versions : [],
      valueBytes: shown.reduce((sum, { valueBytes }) => sum + valueBytes, 0),
    };
  }

  add(snapshot: KeySnapshot | undefined): "more" | "full" {
    if (snapshot === undefined) return "more";
    const { limit, withValues } = this.#request;
    this.keys.push(snapshot);
    this.#bytes += snapshot.key.length + (withValues ? snapshot.valueBytes : 0);
    return this.keys.length >= limit || this.#bytes >= PAGE_BYTES_MAX ? "full" : "more";
  }

  /**
   * The version of a key that has not changed since the moment, if the listing proves that. It cannot for a value that
   * has expired, which a purge may hide, nor for siblings, from which such a value goes without a write.
   */
  #unchangedVersion(listed: ScopeKey["listed"] = []): Version | undefined {
    const { now } = this.#modules;
    const { at } = this.#request;
    const records = listed.map(({ record }) => record);
    const [first] = records;
    if (first === undefined || first.mode === "siblings" || first.timestamp > at) return undefined;
    const isAgreed =
      first.mode === "strong"
        ? isSettled(records, now)
        : records.every((record) => digestOf(record) === digestOf(first));
    const [version] = isAgreed ? currentVersions(first) : [];
    return version && !isExpired(version, now > at ? now : at) ? version : undefined;
  }

  async #versionIn(history: KeyHistory): Promise<readonly StoredVersion[]> {
    const { coverage } = this.#modules;
    const { at } = this.#request;
    let found: readonly StoredVersion[] = [];
    for await (const stored of history.versions(coverage.startOfWalk(at))) {
      if (stored.ref.timestamp <= at) {
        found = [stored];
        break;
      }
      coverage.checkRecorded(stored.version);
    }
    coverage.checkGap(history);
    return found;
  }

  /** A sibling ends with the first version that names it. Any older one may have been there, so this reads them all. */
  async #siblingsIn(history: KeyHistory): Promise<readonly StoredVersion[]> {
    const { at } = this.#request;
    const ended = new Set<string>();
    const visible: StoredVersion[] = [];
    for await (const stored of history.versions(END_OF_TIME)) {
      const { ref, replacedAt = END_OF_TIME, version } = stored;
      if (ref.timestamp > at) {
        this.#modules.coverage.checkRecorded(version);
        continue;
      }
      if (!ended.delete(refText(ref)) && replacedAt > at) visible.push(stored);
      for (const replaced of version.origin?.replaces ?? []) ended.add(refText(replaced));
    }
    return visible;
  }

  /** @throws KvError `history-not-covered` if the value is gone */
  async #read(stored: StoredVersion, history: KeyHistory, needsValue: boolean): Promise<Version> {
    const isDropped = stored.version.origin?.isValueDropped === true;
    const version = needsValue ? await history.withValue(stored) : stored.version;
    if (version !== undefined && !isDropped) return version;
    const cause = isDropped ? "a value was dropped from a full disk" : "it was just purged";
    throw this.#modules.coverage.errorBefore(stored.replacedAt ?? this.#modules.now, cause);
  }
}
