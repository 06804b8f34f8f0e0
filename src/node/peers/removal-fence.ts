import { isCurrentFor, type BucketNames, type RemovalStamp } from "../../core/buckets/removals.ts";
import type { BucketName } from "../../core/ids.ts";
import type { PeerRequest } from "../../core/messages/request.ts";
import { bucketOfRecordKey } from "../../core/record-key.ts";

/** Stands for the stamp of a sender that knows of no removal. */
const UNAWARE: RemovalStamp = { version: 0, released: 0, drained: 0 };

/**
 * Whether the sender and this node may mean different buckets by one name, so that the request must be refused.
 *
 * Invariant: no record crosses between two buckets of the same name. A request that was delayed, or comes from a
 * rolled-back node, could write an old record into the new bucket. If this node is the one that was rolled back, it
 * could return an old record, or acknowledge a new one that it purges when it learns of the new bucket.
 */
export function isFencedByRemoval(
  config: BucketNames,
  stamp: RemovalStamp | undefined,
  request: PeerRequest,
): boolean {
  if (stamp === undefined && config.removals === undefined) return false;
  const { version, released, drained } = stamp ?? UNAWARE;
  const isSenderStale = drained < (config.removals?.released ?? 0);
  if (version === config.version && !isSenderStale) return false;
  if (request.kind === "scan" || request.kind === "tree")
    return isSenderStale || version > config.version;
  const hasMissedRemoval = (config.removals?.last ?? 0) < released;
  return bucketsOf(request).some(
    (name) => hasMissedRemoval || !isCurrentFor(config, name, drained),
  );
}

/** The buckets whose records the request reads or writes. */
function bucketsOf(
  request: Exclude<PeerRequest, { kind: "scan" | "tree" }>,
): readonly BucketName[] {
  switch (request.kind) {
    case "read":
    case "digest":
    case "timestamp":
    case "write":
    case "repair":
    case "promise":
    case "accept":
      return [bucketOfRecordKey(request.key)];
    case "forward":
      return [bucketOfRecordKey(request.forward.key)];
    case "turn":
      return [bucketOfRecordKey(request.turn.key)];
    case "read-many":
    case "digest-many":
      return request.keys.map(bucketOfRecordKey);
    case "timestamp-many":
      return request.queries.map(({ key }) => bucketOfRecordKey(key));
    case "write-many":
      return request.writes.map(({ key }) => bucketOfRecordKey(key));
    case "forward-many":
    case "vote-many":
      return request.requests.map(({ key }) => bucketOfRecordKey(key));
    case "list":
      return [request.list.range.bucket];
    case "log":
      return [request.log.bucket];
    case "sizes":
      return [request.bucket];
    case "convergence":
    case "gc":
    case "coordinator-heartbeat":
    case "document":
    case "heartbeat":
    case "mirror":
    case "missed":
    case "pause":
    case "peer-report":
    case "purge":
    case "report":
    case "usage":
      return [];
  }
}
