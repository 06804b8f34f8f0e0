import type { OnGroupResponse, OnResponse } from "../core/response.ts";
import type { Durability } from "../core/buckets/bucket.ts";
import type { HlcTimestamp } from "../core/hlc.ts";
import type {
  DigestResponse,
  TimestampQueryResponse,
  ReadResponse,
} from "../core/messages/response.ts";
import type { LogResponse, LogRequest } from "../core/messages/changes.ts";
import type { GroupWrite, TimestampQuery } from "../core/messages/key-group.ts";
import type { ListResponse, ListRequest } from "../core/messages/list.ts";
import type { Vote, AcceptRequest, PromiseRequest, VoteRequest } from "../core/messages/vote.ts";
import type { RecordKey } from "../core/record-key.ts";
import type { KvRecord } from "../core/version/record.ts";
import type { Instant } from "./clock.ts";
import type { Span } from "./tracing.ts";

export interface ReplicaWrite {
  readonly key: RecordKey;
  readonly record: KvRecord;
  readonly durability: Durability;
  /**
   * A repair carries data that other replicas already have, so it is accepted even while client writes are rejected.
   */
  readonly purpose: "client" | "repair";
  /** A value at or below this timestamp is rejected, because it may have been deleted and its tombstone collected. */
  readonly above?: HlcTimestamp | undefined;
  /** The stored `siblings` record may be from an old disk, and is first corrected with this one up to this watermark. */
  readonly correctsUpTo?: HlcTimestamp | undefined;
  /** Part of the copy of a whole partition, most of which other replicas logged as changes long ago. */
  readonly isCopy?: true;
  /** A client write from the other site of a mirror. Its sender has checked it against the mirror's fence. */
  readonly isMirrored?: boolean | undefined;
  /** One of several keys in a message. */
  readonly isGrouped?: true;
}

/** The requests of {@link PeerHandler} for 1 to `BATCH_ITEMS_MAX` keys at once. Each key succeeds or fails by itself. */
export interface GroupHandler {
  /** May return a digest in place of any record, and does so for large ones, which limits the response's size. */
  readMany(
    keys: readonly RecordKey[],
    deadline: Instant,
    onResponse: OnGroupResponse<ReadResponse | DigestResponse>,
    span?: Span,
  ): void;
  digestMany(
    keys: readonly RecordKey[],
    deadline: Instant,
    onResponse: OnGroupResponse<DigestResponse>,
    span?: Span,
  ): void;
  queryTimestamps(
    queries: readonly TimestampQuery[],
    deadline: Instant,
    onResponse: OnGroupResponse<TimestampQueryResponse>,
    span?: Span,
  ): void;
  writeMany(
    group: GroupWrite,
    deadline: Instant,
    onResponse: OnGroupResponse<"applied">,
    span?: Span,
  ): void;
  /** A promise whose record does not fit into the response is reported as preempted by its own ballot. */
  voteMany(
    requests: readonly VoteRequest[],
    deadline: Instant,
    onResponse: OnGroupResponse<Vote>,
    span?: Span,
  ): void;
}

/**
 * The requests that a coordinator can send to a replica, local or remote. Each call responds exactly once, possibly
 * before it returns. A request whose deadline has passed is rejected, not executed late. `span` is the parent for the
 * replica's spans, if the request is traced.
 */
export interface PeerHandler extends GroupHandler {
  read(key: RecordKey, deadline: Instant, onResponse: OnResponse<ReadResponse>, span?: Span): void;
  /** Like `read`, but returns only a digest, which shows whether two records differ. */
  digest(
    key: RecordKey,
    deadline: Instant,
    onResponse: OnResponse<DigestResponse>,
    span?: Span,
  ): void;
  /** The timestamp query phase: returns the key's newest timestamp, and whether the replica knows this write id. */
  queryTimestamp(
    query: TimestampQuery,
    deadline: Instant,
    onResponse: OnResponse<TimestampQueryResponse>,
    span?: Span,
  ): void;
  /**
   * Merges the record into the stored one. `ok` means that the result, either this record or one that supersedes it, is
   * stored with the requested durability.
   */
  write(
    write: ReplicaWrite,
    deadline: Instant,
    onResponse: OnResponse<"applied">,
    span?: Span,
  ): void;
  /** Paxos phase 1: the replica promises to accept nothing below this ballot, and returns what it has accepted. */
  promise(
    request: PromiseRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void;
  /** Paxos phase 2: the replica stores the proposal unchanged, unless it has promised a higher ballot. */
  accept(
    proposal: AcceptRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void;
  /** One page of the keys in some of the replica's partitions. Rejected if any record in it cannot be trusted. */
  list(
    request: ListRequest,
    deadline: Instant,
    onResponse: OnResponse<ListResponse>,
    span?: Span,
  ): void;
  /** One page of the replica's change log for a bucket. */
  log(request: LogRequest, deadline: Instant, onResponse: OnResponse<LogResponse>): void;
}

export function requestVote(
  replica: Pick<PeerHandler, "accept" | "promise">,
  request: VoteRequest,
  deadline: Instant,
  onResponse: OnResponse<Vote>,
  span?: Span,
): void {
  if (request.kind === "promise") replica.promise(request, deadline, onResponse, span);
  else replica.accept(request, deadline, onResponse, span);
}
