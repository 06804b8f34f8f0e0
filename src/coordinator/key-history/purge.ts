import { END_OF_TIME, type HlcTimestamp } from "../../core/hlc.ts";
import {
  markerRecord,
  purgeTombstone,
  type PurgeMarker,
} from "../../core/key-history/purge-marker.ts";
import { lastWriteOf } from "../../core/key-history/replacement.ts";
import { currentVersions } from "../../core/key-history/slice.ts";
import { isExpired, type Version, type VersionRef } from "../../core/version/version.ts";
import type { HistoryScope } from "../../ports/history.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import { scopeBytesOf } from "./key-coverage.ts";
import type { KeyHistory } from "./key-history.ts";
import type { PageBuilder, ScopeKey } from "./scope-pages.ts";
import type { OpenKey } from "./version-pages.ts";
import { refOf } from "../../core/key-history/origin.ts";
import { encodeRecord, type LwwRecord } from "../../core/version/lww/lww-record.ts";
import type { KvRecord } from "../../core/version/record.ts";

/** A step ends once it has erased this many versions of one key, or a little more. */
const KEY_VERSIONS_MAX = 1_000;
/** Keeps the keys that are purged together well below the limit of a replica's commit queue. */
const WRITES_AT_ONCE = 128;

/**
 * One step of a purge.
 *
 * Invariant: a purge erases no live version, and once it has passed a key, no read shows a version that had been
 * replaced before, whichever replicas were down.
 *
 * - It erases only what a quorum shows as replaced or expired. A current version can have an entry too, if an abandoned proposal
 *   replaced it on one replica. A tombstone there would destroy the entry that the version needs later.
 * - It first stores the key's marker on W replicas, which every read of the history meets. So an interrupted purge never
 *   leaves a hole that reads as an older value, and a version that only a replica that is down has stays hidden, unless
 *   it is newer than a current version.
 * - It then stores a tombstone over each entry, and over the entry that a lagging replica has yet to derive from its
 *   record. The tombstone wins every merge, so a replica that returns with the value loses it.
 * - Marker and tombstones are collected like a deleted key: only after all replicas have them, and after
 *   `historySeconds`, when the history no longer covers the moments before the purge.
 */
export class PurgeStep implements PageBuilder<HlcTimestamp | undefined> {
  readonly keysWanted = 250;
  /** An entry that only one replica has must get its tombstone too, before anti-entropy spreads it. */
  readonly readsAllReplicas = true;
  versions = 0;
  readonly #scope: HistoryScope;
  readonly #open: OpenKey;
  readonly #timestamps: Timestamps;

  constructor(scope: HistoryScope, open: OpenKey, timestamps: Timestamps) {
    this.#scope = scope;
    this.#open = open;
    this.#timestamps = timestamps;
  }

  /** @returns the timestamp up to which the key has versions left */
  async visit({ key, upTo = END_OF_TIME }: ScopeKey): Promise<HlcTimestamp | undefined> {
    const history = await this.#open(key);
    if (history === undefined) return undefined;
    const refs: VersionRef[] = [];
    let rest: HlcTimestamp | undefined;
    for await (const slice of history.slices(upTo)) {
      const replaced = slice.versions.filter(({ replacedAt }) => replacedAt !== undefined);
      this.versions += replaced.length;
      // An interrupted purge may have left a tombstone on too few replicas.
      refs.push(...replaced.map(({ ref }) => ref), ...slice.purged);
      rest = slice.rest;
      if (refs.length >= KEY_VERSIONS_MAX) break;
    }
    const now = this.#timestamps.reading();
    const expired = expiredIn(history.head, now);
    refs.push(...expired.map(refOf));
    await this.#erase(history, refs, now);
    if (history.head.mode === "lww" && expired.length > 0) await eraseValue(history, history.head);
    return rest;
  }

  add(rest: HlcTimestamp | undefined): "more" | HlcTimestamp {
    return rest ?? "more";
  }

  async #erase(history: KeyHistory, refs: readonly VersionRef[], now: HlcTimestamp): Promise<void> {
    const { addresses, replicas } = history;
    const own = await this.#timestamps.assignPromptly();
    const marker = this.#markerOf(history, now);
    // A marker that hides more must win over an earlier one, whatever the clocks say.
    const timestamp = Math.max(
      own.timestamp,
      marker.coveredFrom,
      (history.marker?.timestamp ?? 0) + 1,
    ) as HlcTimestamp;
    const dot = { actor: own.actor, timestamp };
    await replicas.erase([
      { key: addresses.marker, record: markerRecord(addresses.marker, dot, marker) },
    ]);
    for (let at = 0; at < refs.length; at += WRITES_AT_ONCE) {
      const keys = refs.slice(at, at + WRITES_AT_ONCE).map((ref) => addresses.of(ref));
      await replicas.erase(keys.map((key) => ({ key, record: purgeTombstone(key, dot) })));
    }
  }

  /** From the key's last write on, its history is intact, unless a value has expired since and is hidden too. */
  #markerOf({ head, marker }: KeyHistory, now: HlcTimestamp): PurgeMarker {
    const lastWrite = lastWriteOf(head);
    const expired = expiredIn(head, now);
    const kept = currentVersions(head).filter((version) => !expired.includes(version));
    const isIntact = kept.length === head.versions.length;
    const keptFrom = Math.min(lastWrite + 1, ...kept.map(({ timestamp }) => timestamp));
    // It replaces the marker of an earlier purge, and must not hide less.
    return {
      keptFrom: Math.max(keptFrom, marker?.keptFrom ?? 0) as HlcTimestamp,
      coveredFrom: Math.max(
        lastWrite,
        isIntact ? 0 : now,
        marker?.coveredFrom ?? 0,
      ) as HlcTimestamp,
      scopeBytes: Math.min(scopeBytesOf(this.#scope), marker?.scopeBytes ?? Infinity),
    };
  }
}

/** A register's value expires only by a proposal, which opening its history has made if it was due. */
function expiredIn(head: KvRecord, now: HlcTimestamp): readonly Version[] {
  return head.mode === "strong"
    ? []
    : currentVersions(head).filter((version) => isExpired(version, now));
}

/**
 * An expired `lww` value would otherwise stay in its record for the span of the history. The tombstone has the value's
 * own timestamp, so it wins over that, and loses against every later write. The scrub removes an expired sibling.
 */
function eraseValue({ replicas }: KeyHistory, { recent, version }: LwwRecord): Promise<void> {
  const { key } = replicas.target;
  // It keeps the expiry, so that a read at a moment does not take it for a delete at that timestamp.
  const tombstone = { ...version, content: undefined };
  return replicas.erase([{ key, record: encodeRecord(key, tombstone, recent) }]);
}
