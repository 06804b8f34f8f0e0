import { latin1Text } from "../encoding/bytes.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { Key } from "../ids.ts";
import type { KvRecord } from "../version/record.ts";
import type { Version } from "../version/version.ts";
import { viewOf } from "../version/view.ts";
import type { PageEntry } from "./merge-pages.ts";

/** What a listing knows of a live key without reading its value. */
export interface ListedMetadata {
  /** The live versions without their values, newest first; more than one if the key has siblings. */
  readonly versions: readonly Version[];
  /** The total size of their values; undefined if no replica reported the size of exactly these versions. */
  readonly valueBytes: number | undefined;
}

/**
 * Collects the value sizes that replicas report for a listing with metadata. The coordinator merges records without
 * their values, so it looks up the size afterwards. Sizes are kept by version, because a stale replica reports that of
 * an older value.
 */
export class ListedSizes {
  readonly #sizes = new Map<string, number>();

  add(entries: readonly PageEntry<KvRecord>[]): void {
    for (const { key, value, valueBytes } of entries) {
      if (valueBytes !== undefined) this.#sizes.set(idOf(key, value.versions), valueBytes);
    }
  }

  /** @param merged the merge of the replicas' metadata, which must be live at `clock` */
  metadataOf(key: Key, merged: KvRecord, clock: HlcTimestamp): ListedMetadata {
    const { siblings, version } = viewOf(merged, clock);
    const versions = version === undefined ? siblings : [version];
    return { versions, valueBytes: this.#sizes.get(idOf(key, versions)) };
  }
}

/** Identifies a key with its values. A timestamp and an actor name a version. Tombstones are skipped. */
function idOf(key: Key, versions: readonly Version[]): string {
  const dots = versions.flatMap(({ actor, content, timestamp }) =>
    content ? `${timestamp}@${actor}` : [],
  );
  return `${dots.toSorted().join()} ${latin1Text(key)}`;
}
