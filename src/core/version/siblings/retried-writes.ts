import { assert } from "../../assert.ts";
import { DecodeError, type ByteReader, type ByteWriter } from "../../encoding/codec.ts";
import { hash64 } from "../../encoding/hash.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../hlc.ts";
import type { WriteIdHash } from "../write-identity.ts";
import type { Sibling } from "./sibling.ts";
import { ACTOR_BYTES } from "../../encoding/actor.ts";
import type { ActorId } from "../../ids.ts";
import type { Dot } from "../dot.ts";

/** Says which version of a retried write counts; see {@link RetriedWrites}. */
interface Mark extends Dot {
  readonly idHash: WriteIdHash;
}

/**
 * The retried writes of a `siblings` key, stored in its record (docs/design/017-write-ids.md).
 *
 * Two attempts of one write can create two versions. Suppose that the first attempt of PUT A reaches only n1, which
 * then fails, and the retry stores A on n2 and n3. A client reads A and deletes it. Its causal context does not cover
 * n1's version, so A would return with n1. The retry therefore marks its version as the one that counts.
 *
 * Invariant: all versions with a marked write id are one write. A mark never reaches a record before its version does.
 * So if that version is not live there, a client has seen the write and superseded it, or it has expired. The versions
 * of its other attempts may then be discarded although no causal context covers them.
 *
 * The encoding, with sizes in bytes:
 *
 *     collected up to, 8 | count, 1 | marks, newest first: timestamp, 8 | actor, 12 | hash of the write id, 8
 */
export interface RetriedWrites {
  /** Marks up to this GC watermark are dropped, because every replica has merged them. */
  readonly collectedUpTo: HlcTimestamp;
  readonly marks: readonly Mark[];
}

export const NO_RETRIES: RetriedWrites = { collectedUpTo: NO_TIMESTAMP, marks: [] };

/**
 * The most that the count's one byte holds; the oldest marks beyond it are dropped. That is rare: a fault leaves about
 * one mark per key, or one per retry just after a restart.
 */
const MARKS_MAX = 255;
const ID_HASH_BYTES = 8;
/** The actor of a version that was already superseded when it was marked. It matches no live sibling. */
const NO_ACTOR = "0".repeat(2 * ACTOR_BYTES) as ActorId;

/**
 * Adds a mark for the version of this write id and timestamp, which the siblings include or have superseded. If the
 * caller does not know its actor, that is taken from the matching sibling.
 */
export function withMark(
  retried: RetriedWrites,
  siblings: readonly Sibling[],
  { timestamp, idHash, actor }: Omit<Mark, "actor"> & { readonly actor?: ActorId | undefined },
): RetriedWrites {
  const isToMark = (sibling: Sibling): boolean =>
    sibling.timestamp === timestamp && hash64(sibling.version.writeId) === idHash;
  const mark = { timestamp, idHash, actor: actor ?? siblings.find(isToMark)?.actor ?? NO_ACTOR };
  return mergeRetried(retried, { collectedUpTo: NO_TIMESTAMP, marks: [mark] });
}

/** Returns `a` itself if the result equals it. */
export function mergeRetried(a: RetriedWrites, b: RetriedWrites): RetriedWrites {
  if (b === NO_RETRIES) return a;
  const collectedUpTo = Math.max(a.collectedUpTo, b.collectedUpTo) as HlcTimestamp;
  const added = b.marks.filter((mark) => !a.marks.some((own) => compareMarks(own, mark) === 0));
  const marks = [...a.marks, ...added]
    .filter(({ timestamp }) => timestamp > collectedUpTo)
    .toSorted(compareMarks)
    .slice(0, MARKS_MAX);
  const isSame =
    collectedUpTo === a.collectedUpTo &&
    marks.length === a.marks.length &&
    marks.every((mark, at) => mark === a.marks[at]);
  return isSame ? a : { collectedUpTo, marks };
}

export function withoutCollected(retried: RetriedWrites, watermark: HlcTimestamp): RetriedWrites {
  const hasCollected = retried.marks.some(({ timestamp }) => timestamp <= watermark);
  return hasCollected ? mergeRetried(retried, { collectedUpTo: watermark, marks: [] }) : retried;
}

/** The live versions that duplicate a marked version which is no longer live. */
export function supersededDuplicates(
  siblings: readonly Sibling[],
  { marks }: RetriedWrites,
): ReadonlySet<Sibling> {
  const live = siblings
    .filter(({ version }) => version.content !== undefined)
    .map((sibling) => ({ sibling, idHash: hash64(sibling.version.writeId) }));
  const superseded = marks.filter(
    ({ timestamp, actor }) =>
      !live.some(({ sibling }) => sibling.actor === actor && sibling.timestamp === timestamp),
  );
  const duplicates = live.filter(({ idHash }) => superseded.some((mark) => mark.idHash === idHash));
  return new Set(duplicates.map(({ sibling }) => sibling));
}

export function encodeRetried(writer: ByteWriter, { collectedUpTo, marks }: RetriedWrites): void {
  assert(marks.length <= MARKS_MAX, "the number of marks fits into one byte");
  writer.u64(collectedUpTo);
  writer.u8(marks.length);
  for (const { timestamp, actor, idHash } of marks) {
    writer.u64(timestamp);
    writer.hex(actor);
    writer.hex(idHash);
  }
}

/** @throws DecodeError */
export function decodeRetried(reader: ByteReader): RetriedWrites {
  const collectedUpTo = reader.u64() as HlcTimestamp;
  const marks = Array.from({ length: reader.u8() }, () => ({
    timestamp: reader.u64() as HlcTimestamp,
    actor: reader.hex(ACTOR_BYTES) as ActorId,
    idHash: reader.hex(ID_HASH_BYTES) as WriteIdHash,
  }));
  // A record without retried writes omits this section, so no writer produces an empty one.
  if (collectedUpTo === NO_TIMESTAMP && marks.length === 0)
    throw new DecodeError("an empty list of retried writes");
  return { collectedUpTo, marks };
}

/** Newest first. Ties are broken too, so that all replicas encode the same marks as the same bytes. */
function compareMarks(a: Mark, b: Mark): number {
  if (a.timestamp !== b.timestamp) return b.timestamp - a.timestamp;
  const x = a.actor + a.idHash;
  const y = b.actor + b.idHash;
  if (x === y) return 0;
  return x < y ? 1 : -1;
}
