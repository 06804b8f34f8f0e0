import {
  isCurrentFor,
  type BucketNames,
  type RemovalStamp,
} from "../../../core/buckets/removals.ts";
import { type PeerRequest, specOf } from "../../../core/messages/request.ts";

/** Stands for the stamp of a sender that knows of no removal. */
const NO_REMOVALS: RemovalStamp = { version: 0, released: 0, drained: 0 };

/**
 * Whether the sender and this node may mean different buckets by one name, so that the request must be refused.
 *
 * Invariant: no record crosses between two buckets of the same name. A record's address holds only the bucket's name, so
 * after `carts` is removed and created again, two things could go wrong:
 *
 * - n1 sends a write for the old `carts`, and the message is delayed until the new one exists. The request's `drained`
 *   (the last removal that its operation knew of) is below the new bucket's generation, so it is refused.
 * - This node restarts from a disk that still has the old `carts`. It would return an old record, or acknowledge a new
 *   one that it purges when it learns of the removal. The request's `released` is above the last removal that this node
 *   knows, so it is refused.
 *
 * Removals are numbered from 1. A removal is released, and its name free again, once all members have deleted the
 * records. A bucket's generation is the last released removal at its creation. `stamp` is what the sender knew of this.
 *
 * These are rules 1 and 2 of "Removing a bucket" in docs/design/002-buckets.md.
 */
export function mayCrossGenerations(
  config: BucketNames,
  stamp: RemovalStamp | undefined,
  request: PeerRequest,
): boolean {
  if (stamp === undefined && config.removals === undefined) return false;
  const { version, released, drained } = stamp ?? NO_REMOVALS;
  // The sender may still run an operation that began before a removal whose name is free again.
  const isSenderStale = drained < (config.removals?.released ?? 0);
  // The usual case: with the same configuration, and no such operation, both nodes mean the same buckets.
  if (version === config.version && !isSenderStale) return false;
  const { buckets } = specOf(request);
  if (buckets === "none") return false;
  // The request does not name its buckets, so refuse it if either node may be behind on any of them.
  if (buckets === "any") return isSenderStale || version > config.version;
  const hasMissedRemoval = (config.removals?.last ?? 0) < released;
  return buckets(request).some((name) => hasMissedRemoval || !isCurrentFor(config, name, drained));
}
