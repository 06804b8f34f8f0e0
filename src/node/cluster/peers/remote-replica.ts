import type { RunningOperations } from "../../../coordinator/admission/running-operations.ts";
import {
  responseAt,
  type ReplicaResponse,
  type OnGroupResponse,
  type OnResponse,
  type OnResponseAt,
  type Refusal,
} from "../../../core/response.ts";
import type { GroupWrite, TimestampQuery } from "../../../core/messages/key-group.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type {
  DigestResponse,
  TimestampQueryResponse,
  ReadResponse,
} from "../../../core/messages/response.ts";
import type { LogResponse, LogRequest } from "../../../core/messages/changes.ts";
import type { ListResponse, ListRequest } from "../../../core/messages/list.ts";
import type { SequencerResponse, SequencerRequest } from "../../../core/messages/sequencer.ts";
import {
  encodeRequest,
  specOf,
  type PeerRequest,
  type ResponseTo,
} from "../../../core/messages/request.ts";
import type { TurnRequest } from "../../../core/messages/turn.ts";
import type {
  Vote,
  AcceptRequest,
  PromiseRequest,
  VoteRequest,
} from "../../../core/messages/vote.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import type { Sequencer } from "../../../ports/sequencer.ts";
import type { PeerHandler, ReplicaWrite } from "../../../ports/peer-handler.ts";
import type { Span } from "../../../ports/tracing.ts";
import { responseOf } from "../request-peer.ts";
import type { Membership } from "../membership/membership.ts";
import { envelopeOf } from "../../../core/messages/envelope.ts";
import { fromParts } from "./streamed-response.ts";

export interface RemoteReplicaModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly membership: Membership;
  readonly running: Pick<RunningOperations, "drainedRemovals">;
}

/** @returns whether more parts are expected */
type OnPart<Q extends PeerRequest> = (part: ReplicaResponse<ResponseTo<Q["kind"]>>) => boolean;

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
  /** Called with the key of a client write or Paxos accept that did not reach the peer, or got no response. */
  readonly #onMissed: (key: RecordKey) => void;

  constructor(node: NodeId, modules: RemoteReplicaModules, onMissed: (key: RecordKey) => void) {
    this.#onMissed = onMissed;
    this.#node = node;
    this.#modules = modules;
  }

  read(key: RecordKey, deadline: Instant, onResponse: OnResponse<ReadResponse>, span?: Span): void {
    this.#sendIfMet({ kind: "read", key }, deadline, onResponse, span);
  }

  digest(
    key: RecordKey,
    deadline: Instant,
    onResponse: OnResponse<DigestResponse>,
    span?: Span,
  ): void {
    this.#sendIfMet({ kind: "digest", key }, deadline, onResponse, span);
  }

  queryTimestamp(
    { key, idHash, attempt }: TimestampQuery,
    deadline: Instant,
    onResponse: OnResponse<TimestampQueryResponse>,
    span?: Span,
  ): void {
    this.#sendIfMet({ kind: "timestamp", key, idHash, attempt }, deadline, onResponse, span);
  }

  /** A repair ignores `durability` and always uses fsync, because its data was already acknowledged or read. */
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
    this.#sendIfMet({ kind: "read-many", keys }, deadline, onResponse, span);
  }

  digestMany(
    keys: readonly RecordKey[],
    deadline: Instant,
    onResponse: OnGroupResponse<DigestResponse>,
    span?: Span,
  ): void {
    this.#sendIfMet({ kind: "digest-many", keys }, deadline, onResponse, span);
  }

  queryTimestamps(
    queries: readonly TimestampQuery[],
    deadline: Instant,
    onResponse: OnGroupResponse<TimestampQueryResponse>,
    span?: Span,
  ): void {
    this.#sendIfMet({ kind: "timestamp-many", queries }, deadline, onResponse, span);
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

  /** Forwards a write of a `siblings` or `strong` key to its sequencer. */
  sequence(
    request: SequencerRequest,
    deadline: Instant,
    onResponse: OnResponse<SequencerResponse>,
    span?: Span,
  ): void {
    const forward = this.#onPeerClock(request);
    this.#sendIfMet(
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
    this.#sendIfMet(
      { kind: "forward-many", requests: requests.map((request) => this.#onPeerClock(request)) },
      deadline,
      this.#watchingForShutdown(onResponse),
      span,
    );
  }

  sequenceStreamed(
    requests: readonly SequencerRequest[],
    deadline: Instant,
    onResponse: OnResponseAt<SequencerResponse>,
  ): void {
    const onPart = fromParts<SequencerResponse>(requests, (response, at) => {
      this.#noteShutdown(response);
      onResponse(response, at);
    });
    const translated = requests.map((request) => this.#onPeerClock(request));
    const request = { kind: "forward-streamed", requests: translated } as const;
    this.#sendIfMet(request, deadline, onPart, undefined, onPart);
  }

  /**
   * Translates `sentAfter`, a lower bound on when the client sent the write, to the sequencer's monotonic clock. Write
   * ids are remembered for a limited time, so the sequencer must know a write's age to rule out a duplicate. An age
   * computed here would omit the time that the request then waits in the network.
   */
  #onPeerClock(request: SequencerRequest): SequencerRequest {
    const { write } = request;
    if (write.sentAfter === undefined) return request;
    const sentAfter = this.#modules.membership.toPeerClock(this.#node, write.sentAfter);
    return { ...request, write: { ...write, sentAfter } };
  }

  /**
   * A forwarded write gets its timestamp from the sequencer. If it started after its deadline, it could supersede what
   * the client has written since. Other writes already have a timestamp or a ballot, and lose when they are late.
   */
  #peerDeadlineOf({ kind }: PeerRequest, deadline: Instant): number | undefined {
    if (kind !== "forward" && kind !== "forward-many" && kind !== "forward-streamed")
      return undefined;
    return this.#modules.membership.estimatePeerClock(this.#node, deadline);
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
    this.#sendIfMet({ kind: "vote-many", requests }, deadline, reportingMisses, span);
  }

  #watchingForShutdown<T>(onResponse: OnResponse<T>): OnResponse<T> {
    return (response) => {
      this.#noteShutdown(response);
      onResponse(response);
    };
  }

  /** Tells the membership if the sequencer is shutting down, so that the next writes go to another one. */
  #noteShutdown(response: ReplicaResponse<unknown>): void {
    if (response.kind === "refused" && response.reason === "stopping") {
      this.#modules.membership.onPeerStopping(this.#node);
    }
  }

  /** Joins or polls the wait queue of a `strong` key, in which clients wait for a distributed lock (`kv lock`). */
  turn(turn: TurnRequest, deadline: Instant, onResponse: OnResponse<"applied">): void {
    this.#sendIfMet({ kind: "turn", turn }, deadline, onResponse);
  }

  promise(
    request: PromiseRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void {
    this.#sendIfMet({ kind: "promise", ...request }, deadline, onResponse, span);
  }

  accept(
    request: AcceptRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void {
    const reportingMisses = this.#reportingMisses(request.key, onResponse);
    this.#sendIfMet({ kind: "accept", ...request }, deadline, reportingMisses, span);
  }

  list(
    list: ListRequest,
    deadline: Instant,
    onResponse: OnResponse<ListResponse>,
    span?: Span,
  ): void {
    this.#sendIfMet({ kind: "list", list }, deadline, onResponse, span);
  }

  /** Reads one page of the peer's change log. */
  log(log: LogRequest, deadline: Instant, onResponse: OnResponse<LogResponse>): void {
    this.#sendIfMet({ kind: "log", log }, deadline, onResponse);
  }

  #reportingMisses<T>(key: RecordKey, onResponse: OnResponse<T>): OnResponse<T> {
    return (response) => {
      if (isMissed(response)) this.#onMissed(key);
      onResponse(response);
    };
  }

  /**
   * Sends the request only if heartbeats have been exchanged on this connection (the liveness level `met`). Until then
   * the peer may be a new process whose data directory is missing acknowledged writes, so nothing that depends on its
   * stored state can be trusted, including a Paxos vote. Plain writes use `#send`: they only need it to store a record.
   */
  #sendIfMet<Q extends PeerRequest>(
    request: Q,
    deadline: Instant,
    onResponse: OnResponse<ResponseTo<Q["kind"]>>,
    span?: Span,
    onPart?: OnPart<Q>,
  ): void {
    const hasMet = this.#modules.membership.isAtLeast(this.#node, "met");
    if (hasMet) this.#send(request, deadline, onResponse, span, onPart);
    else onResponse({ kind: "refused", reason: "not-sent" });
  }

  /** @param onPart gets the parts of a streamed response. `onResponse` then gets only a failure to receive them. */
  #send<Q extends PeerRequest>(
    request: Q,
    deadline: Instant,
    onResponse: OnResponse<ResponseTo<Q["kind"]>>,
    span?: Span,
    onPart?: OnPart<Q>,
  ): void {
    const { clock, clusterConfig, membership, running } = this.#modules;
    const remainingMs = deadline - clock.now();
    if (remainingMs <= 0) return onResponse({ kind: "refused", reason: "expired" });
    // Bucket removals are numbered, and all of this node's running operations began after number `drainedRemovals`. So
    // the peer can refuse a request from an older operation, which may mean a removed bucket whose name was reused.
    const envelope = envelopeOf(
      clusterConfig(),
      remainingMs,
      span,
      running.drainedRemovals,
      this.#peerDeadlineOf(request, deadline),
    );
    // Tells the failure detector if a healthy peer may be slow: it holds a long poll, or queues for a key or the disk.
    const { isLongPoll, waitsFor } = specOf(request);
    membership.transport.send(this.#node, {
      deadline,
      waitsFor: waitsFor?.(request),
      isLongPoll,
      encode: (writer) => encodeRequest(writer, envelope, request),
      onPart: onPart && ((payload) => onPart(responseOf({ kind: "payload", payload }, request))),
      onReply(reply) {
        if (onPart === undefined || reply.kind !== "payload")
          onResponse(responseOf(reply, request));
      },
    });
  }
}

/**
 * Whether the write needs a repair: its outcome is unknown, or it was refused for a transient reason. After another
 * refusal, such as a full disk, a repair would fail too.
 */
function isMissed(response: ReplicaResponse<unknown>): boolean {
  return (
    response.kind === "unknown" ||
    (response.kind === "refused" && TRANSIENT_REFUSALS.has(response.reason))
  );
}
