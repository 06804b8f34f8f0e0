import { EMPTY_BYTES } from "../encoding/bytes.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { hasEvicted, listedWrites } from "../version/recent-writes.ts";
import type { RecordPair } from "./differences.ts";

export interface ReplicatedWrite {
  /** The timestamp and the hash of the write id, which all keys of a transaction share. */
  readonly id: string;
  /** null: the peer has written the key too often since, or too much later, to tell. */
  readonly atPeer: boolean | null;
}

/** Which of a `strong` key's writes since this time have reached the peer, by the recent writes of both records. */
export function replicatedWrites(
  { local, peer }: RecordPair,
  since: HlcTimestamp,
): readonly ReplicatedWrite[] {
  const [ourList, theirList] = [local?.recent ?? EMPTY_BYTES, peer?.recent ?? EMPTY_BYTES];
  const [ours, theirs] = [listedWrites(ourList), listedWrites(theirList)];
  // A version includes the effects of all earlier ones.
  const sharedUpTo = Math.max(0, ...[...ours].map(([id, at]) => (theirs.has(id) ? at : 0)));
  const evictedHere = [...theirs].filter(([, at]) => hasEvicted(ourList, at));
  return [...new Map([...ours, ...evictedHere])]
    .filter(([, at]) => at >= since)
    .map(([id, at]) => {
      if (theirs.has(id) || at <= sharedUpTo) return { id, atPeer: true };
      return { id, atPeer: hasEvicted(theirList, at) ? null : false };
    });
}
