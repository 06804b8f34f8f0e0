import type { RunningOperations } from "../../coordinator/admission/running-operations.ts";
import {
  responseAt,
  type ReplicaResponse,
  type OnGroupResponse,
  type OnResponse,
  type Refusal,
} from "../../core/response.ts";
import type { GroupWrite, TimestampQuery } from "../../core/messages/key-group.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type {
  DigestResponse,
  TimestampQueryResponse,
  ReadResponse,
} from "../../core/messages/response.ts";
import type { LogResponse, LogRequest } from "../../core/messages/changes.ts";
import type { ListResponse, ListRequest } from "../../core/messages/list.ts";
import type { SequencerResponse, SequencerRequest } from "../../core/messages/sequencer.ts";
import {
  encodeRequest,
  specOf,
  type PeerRequest,
  type ResponseTo,
} from "../../core/messages/request.ts";
import type { TurnRequest } from "../../core/messages/turn.ts";
import type { Vote, AcceptRequest, PromiseRequest, VoteRequest } from "../../core/messages/vote.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Sequencer } from "../../ports/sequencer.ts";
import type { PeerHandler, ReplicaWrite } from "../../ports/peer-handler.ts";
import type { Span } from "../../ports/tracing.ts";
import { responseOf } from "../request-peer.ts";
import type { Membership } from "../membership/membership.ts";
import { isKnownTo } from "../../core/releases/features.ts";
import { envelopeOf } from "../../core/messages/envelope.ts";

export interface RemoteReplicaModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly membership: Membership;
  readonly running: Pick<RunningOperations, "drainedRemovals">;
}

/** Rejections of a write that are transient, so that a repair shortly afterwards can succeed. */
const TRANSIENT_REFUSALS: ReadonlySet<Refusal> = new Set<Refusal>(["not-sent", "overloaded"]);

/**
 * A replica on another node, behind the same interfaces as the local one. Each method sends one request of
 * `core/messages/request.ts`, which `PeerServer` receives on that node. Writes that the replica misses are reported to
 * `onMissed`, so that they are repaired later.
 */
export class RemoteReplica implements PeerHandler, Sequencer {
  readonly #node: NodeId;
  readonly #modules: RemoteReplicaModules;
  /** Called with the key of a client write that did not reach the peer, or got no response. */
  readonly #onMissed: (key: RecordKey) => void;

  constructor(node: NodeId, modules: RemoteReplicaModules, onMissed: (key: RecordKey) => void) {
    this.#onMissed = onMissed;
    this.#node = node;
    this.#modules = modules;
  }

  read(key: RecordKey, deadline: Instant, onResponse: OnResponse<ReadResponse>, span?: Span): void {
    this.#query({ kind: "read", key }, deadline, onResponse, span);
  }

  digest(
    key: RecordKey,
    deadline: Instant,
    onResponse: OnResponse<DigestResponse>,
    span?: Span,
  ): void {
    this.#query({ kind: "digest", key }, deadline, onResponse, span);
  }

  queryTimestamp(
    { key, idHash, attempt }: TimestampQuery,
    deadline: Instant,
    onResponse: OnResponse<TimestampQueryResponse>,
    span?: Span,
  ): void {
    this.#query({ kind: "timestamp", key, idHash, attempt }, deadline, onResponse, span);
  }

  /** A repair has no `durability`. It always uses fsync, because its data was already acknowledged or read. */
  write(
    { key, record, durability, purpose }: ReplicaWrite,
    deadline: Instant,
    onResponse: OnResponse<"applied">,
    span?: Span,
  ): void {
    if (purpose === "repair") {
      return this.#send({ kind: "repair", key, record }, deadline, onResponse, span);
    }
    const request = { kind: "write", key, record, durability } as const;
    this.#send(request, deadline, this.#reportingMisses(key, onResponse), span);
  }

  readMany(
    keys: readonly RecordKey[],
    deadline: Instant,
    onResponse: OnGroupResponse<ReadResponse | DigestResponse>,
    span?: Span,
  ): void {
    this.#query({ kind: "read-many", keys }, deadline, onResponse, span);
  }

  digestMany(
    keys: readonly RecordKey[],
    deadline: Instant,
    onResponse: OnGroupResponse<DigestResponse>,
    span?: Span,
  ): void {
    this.#query({ kind: "digest-many", keys }, deadline, onResponse, span);
  }

  queryTimestamps(
    queries: readonly TimestampQuery[],
    deadline: Instant,
    onResponse: OnGroupResponse<TimestampQueryResponse>,
    span?: Span,
  ): void {
    this.#query({ kind: "timestamp-many", queries }, deadline, onResponse, span);
  }

  writeMany(
    { writes, durability, isMirrored }: GroupWrite,
    deadline: Instant,
    onResponse: OnGroupResponse<"applied">,
    span?: Span,
  ): void {
    const reportingMisses: OnGroupResponse<"applied"> = (response) => {
      writes.forEach(({ key }, at) => {
        if (isMissed(responseAt(response, at))) this.#onMissed(key);
      });
      onResponse(response);
    };
    this.#send(
      { kind: "write-many", writes, durability, isMirrored },
      deadline,
      reportingMisses,
      span,
    );
  }

  /** Forwards a write of a `siblings` or `strong` key to its sequencer: the replica that runs that key's writes. */
  sequence(
    request: SequencerRequest,
    deadline: Instant,
    onResponse: OnResponse<SequencerResponse>,
    span?: Span,
  ): void {
    const forward = this.#onPeerClock(request);
    this.#query(
      { kind: "forward", forward },
      deadline,
      this.#watchingForShutdown(onResponse),
      span,
    );
  }

  sequenceMany(
    requests: readonly SequencerRequest[],
    deadline: Instant,
    onResponse: OnGroupResponse<SequencerResponse>,
    span?: Span,
  ): void {
    this.#query(
      { kind: "forward-many", requests: requests.map((request) => this.#onPeerClock(request)) },
      deadline,
      this.#watchingForShutdown(onResponse),
      span,
    );
  }

  /**
   * Translates `sentAfter`, an instant at which the client had not yet sent this attempt, to the monotonic clock of the
   * sequencer, the peer that will run the write. Unlike an age, a reading of that clock lets the sequencer see how long
   * the request has waited in the network or in its socket.
   */
  #onPeerClock(request: SequencerRequest): SequencerRequest {
    if (request.sentAfter === undefined) return request;
    const sentAfter = this.#modules.membership.readingBefore(this.#node, request.sentAfter);
    return { ...request, sentAfter };
  }

  voteMany(
    requests: readonly VoteRequest[],
    deadline: Instant,
    onResponse: OnGroupResponse<Vote>,
    span?: Span,
  ): void {
    const reportingMisses: OnGroupResponse<Vote> = (response) => {
      requests.forEach(({ kind, key }, at) => {
        if (kind === "accept" && isMissed(responseAt(response, at))) this.#onMissed(key);
      });
      onResponse(response);
    };
    this.#query({ kind: "vote-many", requests }, deadline, reportingMisses, span);
  }

  /** Tells the membership if the sequencer is shutting down, so that the next writes go to another one. */
  #watchingForShutdown<T>(onResponse: OnResponse<T>): OnResponse<T> {
    return (response) => {
      if (response.kind === "refused" && response.reason === "stopping") {
        this.#modules.membership.stopping(this.#node);
      }
      onResponse(response);
    };
  }

  /** Joins or polls the wait queue of a `strong` key, in which the clients that want a lock wait for their turn. */
  turn(turn: TurnRequest, deadline: Instant, onResponse: OnResponse<"applied">): void {
    this.#query({ kind: "turn", turn }, deadline, onResponse);
  }

  promise(
    request: PromiseRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void {
    this.#query({ kind: "promise", ...request }, deadline, onResponse, span);
  }

  accept(
    request: AcceptRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void {
    const reportingMisses = this.#reportingMisses(request.key, onResponse);
    this.#query({ kind: "accept", ...request }, deadline, reportingMisses, span);
  }

  list(
    request: ListRequest,
    deadline: Instant,
    onResponse: OnResponse<ListResponse>,
    span?: Span,
  ): void {
    const peer = this.#modules.membership.nodeInfoOf(this.#node);
    // `withWork` asks for the number of records scanned, which a peer of an earlier release would not understand.
    const withWork = request.withWork && isKnownTo(peer, "list-work");
    const list = { ...request, withWork };
    this.#query({ kind: "list", list }, deadline, onResponse, span);
  }

  log(log: LogRequest, deadline: Instant, onResponse: OnResponse<LogResponse>): void {
    this.#query({ kind: "log", log }, deadline, onResponse);
  }

  /**
   * Wraps the callback so that a missed write is reported to `onMissed`. A write that was rejected for lack of disk
   * space is not: its repair would need that space too.
   */
  #reportingMisses<T>(key: RecordKey, onResponse: OnResponse<T>): OnResponse<T> {
    return (response) => {
      if (isMissed(response)) this.#onMissed(key);
      onResponse(response);
    };
  }

  /**
   * Sends a query, but only to a peer that has exchanged heartbeats on this connection. Any other peer may be a new
   * process whose data directory is missing acknowledged writes, so its response cannot be trusted. Writes to such a
   * peer are harmless, and use `#send`.
   */
  #query<Q extends PeerRequest>(
    request: Q,
    deadline: Instant,
    onResponse: OnResponse<ResponseTo<Q["kind"]>>,
    span?: Span,
  ): void {
    const hasMet = this.#modules.membership.isAtLeast(this.#node, "met");
    if (hasMet) this.#send(request, deadline, onResponse, span);
    else onResponse({ kind: "refused", reason: "not-sent" });
  }

  #send<Q extends PeerRequest>(
    request: Q,
    deadline: Instant,
    onResponse: OnResponse<ResponseTo<Q["kind"]>>,
    span?: Span,
  ): void {
    const { clock, clusterConfig, membership, running } = this.#modules;
    const remainingMs = deadline - clock.now();
    if (remainingMs <= 0) return onResponse({ kind: "refused", reason: "expired" });
    // `drainedRemovals` is the last bucket removal that all of this node's running operations know of. It lets the peer
    // refuse a request that may be meant for an earlier bucket with the same name.
    const envelope = envelopeOf(clusterConfig(), remainingMs, span, running.drainedRemovals);
    // Some requests take long even on a healthy peer. These fields tell the failure detector which, and why.
    const { isLongPoll, waitsFor } = specOf(request);
    membership.transport.send(this.#node, {
      deadline,
      waitsFor: waitsFor?.(request),
      isLongPoll,
      encode: (writer) => encodeRequest(writer, envelope, request),
      onReply: (reply) => onResponse(responseOf(reply, request)),
    });
  }
}

/** Whether the peer may lack the write: its outcome is unknown, or it was refused for a transient reason. */
function isMissed(response: ReplicaResponse<unknown>): boolean {
  return (
    response.kind === "unknown" ||
    (response.kind === "refused" && TRANSIENT_REFUSALS.has(response.reason))
  );
}
