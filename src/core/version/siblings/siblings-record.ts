import { CONTEXT_ENTRY_BYTES } from "../../causal/context.ts";
import { newestOf, type ActorEntry, type CausalContext } from "../../causal/vector-clock.ts";
import { readActor } from "../../encoding/actor.ts";
import { latin1Text } from "../../encoding/bytes.ts";
import { CHECKSUM_BYTES, checksumOf, writeChecksum } from "../../encoding/checksum.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../encoding/codec.ts";
import { hash64 } from "../../encoding/hash.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../hlc.ts";
import type { ActorId } from "../../ids.ts";
import type { RecordKey } from "../../record-key.ts";
import { newestListed, RECENT_ENTRY_BYTES, type RecentWrites } from "../recent-writes.ts";
import { Sibling } from "./sibling.ts";
import type { Version } from "../version.ts";
import {
  FORMAT,
  MODE_SIBLINGS,
  MODE_SIBLINGS_PRUNABLE,
  MODE_SIBLINGS_PRUNABLE_RETRIED,
  MODE_SIBLINGS_RETRIED,
} from "../record-format.ts";
import { decodeRetried, encodeRetried, NO_RETRIES, type RetriedWrites } from "./retried-writes.ts";

const TIMESTAMP_BYTES = 8;
/** An entry's actor, `discarded` and count of siblings. */
const ENTRY_HEAD_BYTES = CONTEXT_ENTRY_BYTES + 2;
/** Format, mode, and the counts of recent writes and of actors. */
const FIXED_BYTES = 1 + 1 + 1 + 2;

/**
 * The record of a key in a `siblings` bucket: a dotted version vector set (Almeida, Baquero and Gonçalves,
 * "Scalable and Accurate Causality Tracking", 2014), and the key's recent writes. One state has one encoding,
 * so replicas with the same state have equal bytes:
 *
 *     format 2 | mode 2, 5, 6 or 7 | recent: count, entries of 20 | in modes 5 and 7: retried writes
 *     | in modes 6 and 7: pruned up to, 8 | actors, 2
 *     | for each, ascending: actor, 12 | discarded, 8 | siblings, 2 | siblings, timestamps ascending
 *       | in modes 6 and 7, if it has no siblings: superseded at, 8
 *     | CRC-32 of record key and everything before, 4
 *
 * Sizes in bytes follow a comma; `format` and `mode` are one byte each, shown with their values. The mode byte, unlike
 * the field `mode`, also says which optional parts are present: none (2), `retried` (5), `prunedUpTo` (6) or
 * both (7). A record with `prunedUpTo` is called prunable.
 */
export class SiblingsRecord {
  readonly kind = "record";
  readonly mode = "siblings";
  readonly bytes: Uint8Array;
  /** The ids of the key's latest writes, by which a retry is recognised. */
  readonly recent: RecentWrites;
  readonly entries: readonly ActorEntry[];
  /**
   * Each attempt of a retried write may create a version. This marks the acknowledged one, so that the duplicates can
   * be discarded.
   */
  readonly retried: RetriedWrites;
  /**
   * A GC watermark of this cluster. Entries that were superseded by then are left out, also from every merge with this
   * record. undefined if the record is not prunable: its entries have no `supersededAt`.
   */
  readonly prunedUpTo: HlcTimestamp | undefined;

  /** Only for the codec below: `bytes` must be the encoding of the others. */
  constructor(
    bytes: Uint8Array,
    recent: RecentWrites,
    entries: readonly ActorEntry[],
    retried: RetriedWrites,
    prunedUpTo: HlcTimestamp | undefined,
  ) {
    this.prunedUpTo = prunedUpTo;
    this.retried = retried;
    this.bytes = bytes;
    this.recent = recent;
    this.entries = entries;
  }

  /** The highest timestamp in the record, whether its version is live or discarded. */
  get timestamp(): HlcTimestamp {
    return this.entries.reduce<HlcTimestamp>((max, entry) => {
      const newest = newestOf(entry);
      return newest > max ? newest : max;
    }, NO_TIMESTAMP);
  }

  /**
   * No write that shaped the record has a higher timestamp. This can exceed `timestamp`, because a delete that leaves
   * other values adds no version. A copy that was stripped of `recent` may report too low a value.
   */
  get lastWriteAt(): HlcTimestamp {
    return lastWriteOf(this.entries, this.recent);
  }

  /** What a reader of the record has seen: all of its versions, and all that they superseded. */
  get context(): CausalContext {
    const context = new Map<ActorId, HlcTimestamp>();
    for (const entry of this.entries) context.set(entry.actor, newestOf(entry));
    return context;
  }

  get siblings(): readonly Sibling[] {
    return siblingsOf(this.entries);
  }

  get versions(): readonly Version[] {
    return this.siblings.map(({ version }) => version);
  }
}

/** Several times as fast as `flatMap`, and every write needs it. */
function siblingsOf(entries: readonly ActorEntry[]): readonly Sibling[] {
  const all: Sibling[] = [];
  for (const { siblings } of entries) for (const sibling of siblings) all.push(sibling);
  return all;
}

export function isSiblingsMode(mode: number): boolean {
  return mode === MODE_SIBLINGS || hasRetried(mode) || isPrunable(mode);
}

/**
 * @param entries in any order; those without any version, live or discarded, are left out.
 * @param prunedUpTo makes the record prunable
 */
export function encodeSiblings(
  key: RecordKey,
  entries: readonly ActorEntry[],
  recent: RecentWrites,
  retried = NO_RETRIES,
  prunedUpTo?: HlcTimestamp,
): SiblingsRecord {
  const kept = prunedUpTo === undefined ? entries : pruned(entries, recent, prunedUpTo);
  const ordered = kept.filter((entry) => newestOf(entry) > NO_TIMESTAMP);
  if (!isSortedByActor(ordered)) ordered.sort((a, b) => (a.actor < b.actor ? -1 : 1));
  const headBytes = prunedUpTo === undefined ? FIXED_BYTES : FIXED_BYTES + TIMESTAMP_BYTES;
  const entriesBytes = ordered.reduce((sum, entry) => sum + sizeOf(entry), 0);
  const writer = new ByteWriter(headBytes + recent.length + entriesBytes + CHECKSUM_BYTES);
  writer.u8(FORMAT);
  writer.u8(modeOf(retried, prunedUpTo));
  writer.u8(recent.length / RECENT_ENTRY_BYTES);
  writer.bytes(recent);
  if (retried !== NO_RETRIES) encodeRetried(writer, retried);
  if (prunedUpTo !== undefined) writer.u64(prunedUpTo);
  writer.u16(ordered.length);
  for (const { actor, discarded, siblings, supersededAt } of ordered) {
    writer.hex(actor);
    writer.u64(discarded);
    writer.u16(siblings.length);
    for (const { bytes } of siblings) writer.bytes(bytes);
    if (prunedUpTo !== undefined && supersededAt !== undefined) writer.u64(supersededAt);
  }
  writeChecksum(writer, key);
  const written = writer.written();
  // Decoded again, so that the result does not keep the records that it was made of in memory.
  return decodeSiblings(written, bodyOf(written));
}

/**
 * Decodes bytes whose checksum has been verified.
 *
 * @param reader positioned after the mode, and ending before the checksum
 * @throws DecodeError
 */
export function decodeSiblings(bytes: Uint8Array, reader: ByteReader): SiblingsRecord {
  const recent = reader.bytes(reader.u8() * RECENT_ENTRY_BYTES);
  const mode = bytes[1] ?? MODE_SIBLINGS;
  const retried = hasRetried(mode) ? decodeRetried(reader) : NO_RETRIES;
  const prunedUpTo = isPrunable(mode) ? (reader.u64() as HlcTimestamp) : undefined;
  const entries: ActorEntry[] = [];
  for (let left = reader.u16(); left > 0; left--) {
    const entry = decodeEntry(bytes, reader, prunedUpTo);
    if (entry.actor <= (entries.at(-1)?.actor ?? "")) throw new DecodeError("actors out of order");
    entries.push(entry);
  }
  reader.finish();
  return new SiblingsRecord(bytes, recent, entries, retried, prunedUpTo);
}

/**
 * The digest by which replicas' records are compared: a hash of the actors and their timestamps, followed by the
 * record's checksum, which covers the other fields, such as the recent write ids.
 */
export function siblingsDigest({ bytes, entries }: SiblingsRecord): string {
  const identity = entries.map(({ actor, discarded, siblings }) => [
    actor,
    discarded,
    ...siblings.map(({ timestamp }) => timestamp),
  ]);
  return hash64(JSON.stringify(identity)) + latin1Text(checksumOf(bytes));
}

/**
 * Leaves out the entries whose `supersededAt` is at or below the watermark. An entry that has just lost its last
 * version gets the time of the record's last write, which is no earlier than the write that superseded it.
 *
 * Invariant: no version is removed, and an entry goes only when every replica has stored it and no older copy of the
 * record can arrive, which is what the watermark means (docs/design/005-tombstone-gc.md). The entry's `discarded` does
 * not show that: a version that is a year old may have been superseded a second ago, on two replicas of three. Without
 * the entry, the next merge with the third would bring that version back.
 */
function pruned(
  entries: readonly ActorEntry[],
  recent: RecentWrites,
  watermark: HlcTimestamp,
): readonly ActorEntry[] {
  // Above the watermark, so that such an entry is never pruned at once.
  const lastWriteAt = Math.max(lastWriteOf(entries, recent), watermark + 1) as HlcTimestamp;
  const kept: ActorEntry[] = [];
  for (const { actor, discarded, siblings, supersededAt = lastWriteAt } of entries) {
    if (siblings.length > 0) kept.push({ actor, discarded, siblings });
    else if (supersededAt > watermark) kept.push({ actor, discarded, siblings, supersededAt });
  }
  return kept;
}

function lastWriteOf(entries: readonly ActorEntry[], recent: RecentWrites): HlcTimestamp {
  let last: number = newestListed(recent);
  for (const entry of entries) last = Math.max(last, newestOf(entry), entry.supersededAt ?? 0);
  return last as HlcTimestamp;
}

function isSortedByActor(entries: readonly ActorEntry[]): boolean {
  let previous = "";
  for (const { actor } of entries) {
    if (actor <= previous) return false;
    previous = actor;
  }
  return true;
}

function modeOf(retried: RetriedWrites, prunedUpTo: HlcTimestamp | undefined): number {
  if (prunedUpTo === undefined)
    return retried === NO_RETRIES ? MODE_SIBLINGS : MODE_SIBLINGS_RETRIED;
  return retried === NO_RETRIES ? MODE_SIBLINGS_PRUNABLE : MODE_SIBLINGS_PRUNABLE_RETRIED;
}

function hasRetried(mode: number): boolean {
  return mode === MODE_SIBLINGS_RETRIED || mode === MODE_SIBLINGS_PRUNABLE_RETRIED;
}

function isPrunable(mode: number): boolean {
  return mode === MODE_SIBLINGS_PRUNABLE || mode === MODE_SIBLINGS_PRUNABLE_RETRIED;
}

function sizeOf({ siblings, supersededAt }: ActorEntry): number {
  if (supersededAt !== undefined) return ENTRY_HEAD_BYTES + TIMESTAMP_BYTES;
  return ENTRY_HEAD_BYTES + siblings.reduce((sum, { bytes }) => sum + bytes.length, 0);
}

/** A reader for what lies between the format and mode bytes and the checksum. */
function bodyOf(bytes: Uint8Array): ByteReader {
  const reader = new ByteReader(bytes, 0, bytes.length - CHECKSUM_BYTES);
  reader.skip(2);
  return reader;
}

function decodeEntry(
  bytes: Uint8Array,
  reader: ByteReader,
  prunedUpTo: HlcTimestamp | undefined,
): ActorEntry {
  const actor = readActor(reader);
  const discarded = reader.u64() as HlcTimestamp;
  const siblings: Sibling[] = [];
  let before = discarded;
  for (let left = reader.u16(); left > 0; left--) {
    const sibling = Sibling.decode(actor, bytes, reader);
    if (sibling.timestamp <= before)
      throw new DecodeError("timestamps out of order, or already discarded");
    before = sibling.timestamp;
    siblings.push(sibling);
  }
  if (prunedUpTo === undefined || siblings.length > 0) return { actor, discarded, siblings };
  return { actor, discarded, siblings, supersededAt: reader.u64() as HlcTimestamp };
}
