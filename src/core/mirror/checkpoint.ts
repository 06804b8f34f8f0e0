import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { Handover, Mirror } from "./mirror.ts";

// Each site of a mirror keeps a checkpoint: what it has received, its steps in a promotion, the lag, and a mark by
// which the other site notices a restore.

/**
 * How far this site has received its peer's change feed. The member that runs the mirror, its worker, stores the
 * checkpoint on a majority of the members, so that another one can take over.
 *
 * Invariant: `cursor` and `watermark` cover only records that are already durable on a majority of their replicas. So a
 * worker may resume from any checkpoint of the mirror's epoch, however old: it only receives some records twice.
 * Suppose instead that n1 stored the cursor first, and crashed before it stored that page, which deletes key k. n2
 * would resume after the page. The peer would see the watermark pass k's tombstone and collect it, and k would stay
 * here for ever.
 *
 * `ceiling` is the opposite: a majority stores it before the records that it covers, so it covers even a page that a
 * crashed worker has stored only in part. A promoted site can then give its clients' writes timestamps above everything
 * that it has received.
 */
export interface Checkpoint {
  readonly mirrorId: string;
  /** The mirror's epoch. Progress is valid only within it. */
  readonly epoch: number;
  /** Counts the updates of this checkpoint, so the highest is the newest. */
  readonly sequence: number;
  /** The position in the peer's change feed. */
  readonly cursor?: string | undefined;
  /** No received record has a higher timestamp. */
  readonly ceiling: HlcTimestamp;
  /** This site has everything that the peer's clients wrote up to this timestamp. Tombstone GC relies on it. */
  readonly watermark: HlcTimestamp;

  // A planned promotion makes the target the source, and loses no write:
  //
  // 1. The target reads to the end of the source's logs, which shows that it can, and sets `drainedRevision`.
  // 2. The source sees that, and becomes read-only.
  // 3. The target reads the writes that came in between, sets `drained`, and becomes the source.
  //
  // Each site's `Mirror.revision` counts its changes of state, and so tells one attempt at a promotion from another.

  /** The mirror's revision when this site last completed step 1. */
  readonly drainedRevision?: number | undefined;
  /** Set by step 3. */
  readonly drained?: Drained | undefined;

  // The lag, and the offset between the sites' clocks.

  readonly receivedRecords: number;
  /** Up to when this site's copy is complete, and the peer's. Unlike `watermark`, in wall time, to show the lag. */
  readonly complete?: CompletePoint | undefined;
  readonly peerComplete?: CompletePoint | undefined;
  /** How far the peer's wall clock is ahead of this site's. */
  readonly clockOffsetMs?: number | undefined;
  /** How far its HLC timestamps are ahead. A forced promotion estimates the peer's last fencing token from this. */
  readonly timestampOffsetMs?: number | undefined;
  /** The true clock offset is within this of `clockOffsetMs`. */
  readonly clockOffsetErrorMs?: number | undefined;

  // Detection of a restore.

  /**
   * A counter that grows with this site's progress, across epochs. The peer remembers it. If the peer has seen 7 and no
   * member here has more than 3, this site was restored from older disks (`RestoreCheck`).
   */
  readonly mark?: number | undefined;
  /**
   * Set to `mark` once a majority has stored that. The peer remembers only this. If it remembered a mark that the worker
   * then lost in a crash, this site would look restored.
   */
  readonly storedMark?: number | undefined;
  /** The highest `storedMark` that the peer has shown, and the id of its mirror. */
  readonly peerMark?: { readonly id: string; readonly mark: number } | undefined;
}

/** The source is read-only, and this site has all of its writes. The promotion copies these fields to `Mirror`. */
export interface Drained {
  /** The mirror's revision at this site, and at the peer, when step 3 ended. */
  readonly revision: number;
  readonly peerRevision: number;
  /** Where the old source, as the new target, will start to read this site's change feed. */
  readonly startCursor: string;
  /** Client writes here must get timestamps above this, or the new target would drop them as already received. */
  readonly timestampFloor: HlcTimestamp;
  /** These two identify the old source and its change feed, so that this site can accept that feed's cursors. */
  readonly peerIdentity?: string | undefined;
  readonly handover?: Handover | undefined;
}

/** A copy has every write that was acknowledged before this moment. */
export interface CompletePoint {
  /** By the wall clock of the site that sent the writes. */
  readonly senderMs: number;
  /** By this site's wall clock, so that the lag does not depend on the offset between the sites. */
  readonly localMs: number;
}

/**
 * Merges the members' checkpoints. The progress is that of the newest one in the mirror's current epoch. The ceiling
 * and the marks must never fall, so each is the highest of any; marks also count from earlier epochs.
 */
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
  const ofAnyEpoch = checkpoints
    .filter((each) => each !== undefined)
    .filter(({ mirrorId }) => mirrorId === id);
  // The marks of an earlier peer say nothing about the current one.
  const ofCurrentPeer = ofAnyEpoch.filter(({ peerMark }) => peerMark?.id === peerId);
  return {
    ...newest,
    mark: withHighest(ofAnyEpoch, ({ mark }) => mark)?.mark,
    storedMark: withHighest(ofAnyEpoch, ({ storedMark }) => storedMark)?.storedMark,
    peerMark: withHighest(ofCurrentPeer, ({ peerMark }) => peerMark?.mark)?.peerMark,
  };
}

/** The first checkpoint with the highest such mark; undefined if none has one. */
function withHighest(
  checkpoints: readonly Checkpoint[],
  markOf: (checkpoint: Checkpoint) => number | undefined,
): Checkpoint | undefined {
  let found: Checkpoint | undefined;
  let highest = -1;
  for (const checkpoint of checkpoints) {
    const mark = markOf(checkpoint) ?? -1;
    if (mark > highest) [found, highest] = [checkpoint, mark];
  }
  return found;
}

/** Whether a site (first checkpoint) has a lower mark than its peer (second checkpoint) has seen from it. */
export function isRolledBack(
  { mirrorId, mark = -1 }: Checkpoint,
  { peerMark }: Checkpoint,
): boolean {
  return peerMark?.id === mirrorId && peerMark.mark > mark;
}
