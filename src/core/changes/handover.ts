import {
  identityOfCursor,
  parseCursor,
  sinceOfCursor,
  type ChangeCursor,
  type CursorScope,
} from "./change-cursor.ts";
import { timestampOfMs, type HlcTimestamp } from "../hlc.ts";
import type { Checkpoint } from "../mirror/checkpoint.ts";
import type { Handover, Mirror } from "../mirror/mirror.ts";
import type { SiteState } from "../mirror/site-messages.ts";

// What a mirror's site learns from the cursors of its peer's change feed, and which of them it accepts. See docs/design/015-mirrors.md.

/** The peer's cluster identity, from a cursor of its change feed if that has one. */
export function peerIdentityOf(local: Mirror, cursor: string | undefined): string | undefined {
  return identityOfCursor(withoutPartition(cursor)) ?? local.peerIdentity;
}

/** @param checkpoint at the end of the logs of a demoting source */
export function handoverFrom(source: SiteState, checkpoint: Checkpoint): Handover | undefined {
  const since = sinceOfCursor(withoutPartition(checkpoint.cursor));
  if (since === undefined) return undefined;
  const keptMs = 1_000 * source.properties.deletesKeptSeconds;
  const kept = timestampOfMs(Math.max(0, source.wallMs - keptMs));
  const collectedUpTo = Math.min(checkpoint.watermark, kept) as HlcTimestamp;
  return { epoch: checkpoint.epoch + 1, since, collectedUpTo };
}

/**
 * A cursor of the old source, if a snapshot with tombstones brings its subscriber up to date.
 *
 * Invariant: this site has every version that the subscriber has seen or a newer one, and every delete that it has
 * not. A planned promotion guarantees the first, for the feed that it drained and until the next epoch. A forced one
 * does not: the subscriber would keep the keys that never arrived here. The second fails if the old source had
 * collected a tombstone above the cursor's fence before this site copied the bucket.
 *
 * @throws KvError `cursor-invalid`
 */
export function handedOverCursor(
  { mirror, ...scope }: CursorScope & { readonly mirror: Mirror | undefined },
  text: string,
): ChangeCursor | undefined {
  const { handover, peerIdentity: identity } = mirror ?? {};
  const { finalisation } = scope.clusterConfig;
  if (handover === undefined || handover.epoch !== mirror?.epoch) return undefined;
  if (!finalisation || identity === undefined || identityOfCursor(text) !== identity)
    return undefined;
  const clusterConfig = { finalisation: { ...finalisation, identity } };
  const cursor = parseCursor({ ...scope, clusterConfig }, text);
  const { fence } = cursor.snapshot?.hasCopy === false ? cursor.snapshot : cursor;
  return cursor.since === handover.since && fence >= handover.collectedUpTo ? cursor : undefined;
}

/** A checkpoint's cursor ends with a dot and a partition. */
function withoutPartition(cursor = ""): string {
  return cursor.replace(/\.\d+$/, "");
}
