import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { Handover, Mirror } from "./mirror.ts";

/** A mirror's progress within one epoch. It is stored after its data, so a worker may resume from any checkpoint. */
export interface Checkpoint {
  readonly mirrorId: string;
  readonly epoch: number;
  /** Counts the updates. */
  readonly sequence: number;
  /** The position in the peer's change feed. */
  readonly cursor?: string | undefined;
  /** No received record has a higher timestamp. Unlike the rest, it is stored before the data. */
  readonly ceiling: HlcTimestamp;
  /** This site has everything that the peer's clients wrote up to this timestamp. */
  readonly watermark: HlcTimestamp;
  /** The revision of the promotion in which this site last reached the end of every replica's log. */
  readonly drainedRevision?: number | undefined;
  readonly drained?: Drained | undefined;
  readonly receivedRecords: number;
  /** Of this site's copy, and of the peer's. */
  readonly complete?: CompletePoint | undefined;
  readonly peerComplete?: CompletePoint | undefined;
  /** How far the peer's wall clock, and its timestamps, are ahead of this site's wall clock. */
  readonly clockOffsetMs?: number | undefined;
  readonly timestampOffsetMs?: number | undefined;
  /** The true clock offset is within this of `clockOffsetMs`. */
  readonly clockOffsetErrorMs?: number | undefined;
  /** Grows with this site's progress, across epochs. A majority of the members has stored at least `storedMark`. */
  readonly mark?: number | undefined;
  readonly storedMark?: number | undefined;
  /** The highest `storedMark` that the peer has shown, and the id of its mirror. */
  readonly peerMark?: { readonly id: string; readonly mark: number } | undefined;
}

/** The source is read-only, and this site has all of its writes. */
export interface Drained {
  /** The revisions of the promotion at both sites. */
  readonly revision: number;
  readonly peerRevision: number;
  /** For the fields of `Mirror` with these names. */
  readonly startCursor: string;
  readonly timestampFloor: HlcTimestamp;
  readonly peerIdentity?: string | undefined;
  readonly handover?: Handover | undefined;
}

/** A copy has every write that was acknowledged before this moment. */
export interface CompletePoint {
  /** By the sender's wall clock. */
  readonly senderMs: number;
  /** By this site's wall clock, so that the lag does not depend on the offset between the sites. */
  readonly localMs: number;
}

/** The newest of the checkpoints that belong to the mirror's current epoch, with the highest ceiling and marks. */
export function newestCheckpoint(
  { id, epoch, peerId }: Mirror,
  checkpoints: readonly (Checkpoint | undefined)[],
): Checkpoint {
  let newest: Checkpoint = {
    mirrorId: id,
    epoch,
    sequence: 0,
    ceiling: NO_TIMESTAMP,
    watermark: NO_TIMESTAMP,
    receivedRecords: 0,
  };
  for (const other of checkpoints) {
    if (other?.mirrorId !== id || other.epoch !== epoch) continue;
    const ceiling = Math.max(newest.ceiling, other.ceiling) as HlcTimestamp;
    newest = { ...(other.sequence > newest.sequence ? other : newest), ceiling };
  }
  let mark: number | undefined;
  let storedMark: number | undefined;
  let peerMark: Checkpoint["peerMark"];
  for (const other of checkpoints) {
    if (other?.mirrorId !== id) continue;
    if ((other.mark ?? -1) > (mark ?? -1)) ({ mark } = other);
    if ((other.storedMark ?? -1) > (storedMark ?? -1)) ({ storedMark } = other);
    if (other.peerMark?.id === peerId && (other.peerMark?.mark ?? -1) > (peerMark?.mark ?? -1))
      ({ peerMark } = other);
  }
  return { ...newest, mark, storedMark, peerMark };
}

/** Whether the other site remembers a mark that this checkpoint has not reached. */
export function isRolledBack(
  { mirrorId, mark = -1 }: Checkpoint,
  { peerMark }: Checkpoint,
): boolean {
  return peerMark?.id === mirrorId && peerMark.mark > mark;
}
