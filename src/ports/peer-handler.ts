import type { OnResponse } from "../core/response.ts";
import type { Durability } from "../core/buckets/bucket.ts";
import type { HlcTimestamp } from "../core/hlc.ts";
import type {
  DigestResponse,
  TimestampQueryResponse,
  ReadResponse,
} from "../core/messages/response.ts";
import type { LogResponse, LogRequest } from "../core/messages/changes.ts";
import type { ListResponse, ListRequest } from "../core/messages/list.ts";
import type { AcceptRequest, PromiseRequest } from "../core/messages/request.ts";
import type { Vote } from "../core/messages/vote.ts";
import type { RecordKey } from "../core/record-key.ts";
import type { KvRecord } from "../core/version/record.ts";
import type { WriteIdHash } from "../core/version/write-identity.ts";
import type { Instant } from "./clock.ts";

export interface ReplicaWrite {
  readonly key: RecordKey;
  readonly record: KvRecord;
  readonly durability: Durability;
  /** A repair carries what other replicas already hold, so a replica takes it even while it refuses client writes. */
  readonly purpose: "client" | "repair";
  /** A value that is not stamped above this may have been deleted, and the delete forgotten: it is refused. */
  readonly above?: HlcTimestamp | undefined;
  /** It comes with the whole partition, most of which others have told of long ago. */
  readonly isCopy?: true;
}

/**
 * What one replica does for a coordinator. The local replica and every remote one are this same
 * interface. Each call answers exactly once, perhaps before it returns; a request whose deadline
 * has passed is refused, not done late.
 */
export interface PeerHandler {
  read(key: RecordKey, deadline: Instant, onResponse: OnResponse<ReadResponse>): void;
  /** As `read`, but answers only with a digest, which shows whether two records differ. */
  digest(key: RecordKey, deadline: Instant, onResponse: OnResponse<DigestResponse>): void;
  /** The newest stamp that the replica stores for the key, and what it knows of this write. */
  learn(
    question: { readonly key: RecordKey; readonly idHash: WriteIdHash },
    deadline: Instant,
    onResponse: OnResponse<TimestampQueryResponse>,
  ): void;
  /**
   * Merges the record into what is stored. `ok` means that the result, this record or one that
   * supersedes it, has the durability asked for.
   */
  write(write: ReplicaWrite, deadline: Instant, onResponse: OnResponse<"applied">): void;
  /**
   * First phase of a proposal: the replica promises to accept nothing below this ballot, and tells what it has
   * accepted.
   */
  promise(request: PromiseRequest, deadline: Instant, onResponse: OnResponse<Vote>): void;
  /** Second phase: the replica stores the proposal as it is, unless it has promised a higher ballot. */
  accept(proposal: AcceptRequest, deadline: Instant, onResponse: OnResponse<Vote>): void;
  /** One page of the keys in some of the replica's partitions; refused if any record in it is in doubt. */
  list(request: ListRequest, deadline: Instant, onResponse: OnResponse<ListResponse>): void;
  /** What the replica remembers of the changes in a bucket. */
  log(request: LogRequest, deadline: Instant, onResponse: OnResponse<LogResponse>): void;
}
