import type { OnGroupResponse, ReplicaResponse, Refusal } from "../../core/response.ts";
import { DecodeError, NewerFormatError, type ByteWriter } from "../../core/encoding/codec.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { isKnownTo, type NodeInfo } from "../../core/releases/features.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { areCompatible, isFarFrom } from "../../core/layout/layout.ts";
import { LogRateLimiter } from "../../core/limits/log-rate-limiter.ts";
import {
  encodeDigestResponse,
  encodeTimestampQueryResponse,
  encodeListResponse,
  encodeLogResponse,
  encodeSequencerResponse,
  encodeReadResponse,
  encodeReportResponse,
  encodeScanResponse,
  encodeVoteResponse,
  encodeWriteResponse,
} from "../../core/messages/response.ts";
import type { CoordinatorHeartbeatMessage } from "../../core/messages/coordinator-heartbeat.ts";
import {
  encodeConfigResponse,
  type ConfigResponse,
  type ConfigRequest,
} from "../../core/messages/cluster-config.ts";
import {
  encodeHeartbeatResponse,
  type Heartbeat,
  type HeartbeatResponse,
} from "../../core/messages/heartbeat.ts";
import {
  encodeGroupResponse,
  encodeRecordOrDigest,
  type GroupRequest,
} from "../../core/messages/key-group.ts";
import type { MissedWrites } from "../../core/messages/missed-writes.ts";
import type { Report, PeerReportMessage } from "../../core/messages/report.ts";
import {
  decodeRequest,
  type Envelope,
  type PeerRequest,
  type ReplicaRequest,
  type StrongGroupRequest,
} from "../../core/messages/request.ts";
import {
  encodeTreeResponse,
  type TreeRequest,
  type TreeResponse,
} from "../../core/messages/tree.ts";
import type { ScanRequest, ScanResponse } from "../../core/messages/scan.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Sequencer } from "../../ports/sequencer.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { spanNameOf, type Span } from "../../ports/tracing.ts";
import type { FutureTimestamps } from "../membership/future-timestamps.ts";
import type { CompactionAction } from "../../core/compaction.ts";
import type { ConvergenceAction } from "../../core/convergence.ts";
import type { BucketName } from "../../core/ids.ts";
import { isFencedByRemoval } from "./removal-fence.ts";
import { keyWatermark } from "../../core/mirror/mirror.ts";
import type { Mode } from "../../core/buckets/bucket.ts";

interface PeerServerModules {
  readonly clock: Clock;
  readonly sequencer: Sequencer;
  readonly replica: PeerHandler;
  readonly clusterConfig: () => ClusterConfig;
  readonly onHeartbeat: (heartbeat: Heartbeat) => HeartbeatResponse;
  readonly onCoordinatorHeartbeat: (heartbeat: CoordinatorHeartbeatMessage) => HeartbeatResponse;
  readonly onMissed: (missed: MissedWrites) => void;
  readonly onReport: () => ReplicaResponse<Report>;
  readonly onConvergence: (action: ConvergenceAction) => ReplicaResponse<Report>;
  readonly onPurge: () => ReplicaResponse<Report>;
  /** Never rejects. */
  readonly onGc: (action: CompactionAction | "flush") => Promise<ReplicaResponse<Report>>;
  readonly onUsage: () => ReplicaResponse<Report>;
  readonly onSizes: (bucket: BucketName) => ReplicaResponse<Report>;
  /** Never rejects. */
  readonly onPause: (json: Uint8Array) => Promise<ReplicaResponse<Report>>;
  readonly onMirror: (json: Uint8Array) => Promise<ReplicaResponse<Report>>;
  readonly onPeerReport: (message: PeerReportMessage) => void;
  /**
   * Whether enough members have reported what they remember of this node's data directory. A member reports that itself
   * before it sends queries, but a coordinator-only node remembers nothing.
   */
  readonly isVouchedFor: () => boolean;
  /** No replica has garbage-collected anything with a timestamp above this. */
  readonly highestWatermark: (mode: Mode) => HlcTimestamp;
  /** Never rejects. */
  readonly onScan: (scan: ScanRequest, deadline: Instant) => Promise<ReplicaResponse<ScanResponse>>;
  /** Never rejects. */
  readonly onTree: (request: TreeRequest) => Promise<ReplicaResponse<TreeResponse>>;
  /** Never rejects. */
  readonly onConfig: (query: ConfigRequest, deadline: Instant) => Promise<ConfigResponse>;
  readonly futureTimestamps: FutureTimestamps;
  readonly telemetry: Telemetry;
}

type SendResponse = (encode: (writer: ByteWriter) => void) => void;

interface Requester {
  readonly send: SendResponse;
  readonly nodeInfo: NodeInfo | undefined;
  /** The peer is a coordinator-only node. */
  readonly isCoordinator: boolean;
  /** This node's span for the request, if it is traced. It ends with the response. */
  span: Span | undefined;
}

/**
 * Requests served even to a peer whose epoch is far off: it needs them to catch up, and operators to see its status.
 */
const ANY_EPOCH: ReadonlySet<PeerRequest["kind"]> = new Set([
  "coordinator-heartbeat",
  "document",
  "heartbeat",
  "report",
]);
/** Requests whose response is evidence of what this replica stores, or does not store. */
const QUERIES: ReadonlySet<PeerRequest["kind"]> = new Set([
  "digest",
  "digest-many",
  "timestamp",
  "timestamp-many",
  "list",
  "log",
  "pause",
  "read",
  "read-many",
  "scan",
]);

/** Decodes and dispatches the requests that peers send to this node. */
export class PeerServer {
  readonly #modules: PeerServerModules;
  readonly #newerLines = new LogRateLimiter({ perSecond: 0.1, burst: 1 });

  constructor(modules: PeerServerModules) {
    this.#modules = modules;
  }

  handle(payload: Uint8Array, send: SendResponse, requester?: NodeInfo): void {
    const to: Requester = {
      send,
      nodeInfo: requester,
      isCoordinator: requester?.role === "coordinator",
      span: undefined,
    };
    let message: { envelope: Envelope; request: PeerRequest };
    try {
      message = decodeRequest(payload);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      if (!(error instanceof NewerFormatError)) return refuse(to, "damaged-message");
      this.#reportNewer(requester);
      return refuse(to, "newer-message");
    }
    const { trace } = message.envelope;
    if (trace !== undefined) {
      to.span = this.#modules.telemetry.tracer?.serve(
        `serve ${spanNameOf(message.request.kind)}`,
        trace,
      );
    }
    // Nodes that were started with different peer lists must not count each other's responses.
    const config = this.#modules.clusterConfig();
    const { layout, voters } = config;
    const { epoch, stamp } = message.envelope;
    const isLate = voters !== undefined && isFarFrom(epoch, layout.epoch);
    if (!areCompatible(epoch, layout.epoch) || (isLate && !ANY_EPOCH.has(message.request.kind))) {
      return refuse(to, "epoch-mismatch");
    }
    if (isFencedByRemoval(config, stamp, message.request)) return refuse(to, "epoch-mismatch");
    this.#dispatch(message.request, message.envelope.remainingMs, to);
  }

  #reportNewer(requester: NodeInfo | undefined): void {
    const { clock, telemetry } = this.#modules;
    const suppressed = this.#newerLines.take(clock.now());
    if (suppressed === undefined) return;
    telemetry.log.warn(
      { release: requester?.release, suppressed },
      "a peer sent a request in the format of a newer release",
    );
  }

  #dispatch(request: PeerRequest, remainingMs: number, to: Requester): void {
    const { clock, highestWatermark, isVouchedFor, sequencer, replica } = this.#modules;
    const deadline = clock.now() + remainingMs;
    if (to.isCoordinator && QUERIES.has(request.kind) && !isVouchedFor()) {
      return refuse(to, "resynchronising");
    }
    switch (request.kind) {
      case "read":
        return replica.read(request.key, deadline, encodedBy(encodeReadResponse, to), to.span);
      case "digest":
        return replica.digest(request.key, deadline, encodedBy(encodeDigestResponse, to), to.span);
      case "timestamp":
        return replica.queryTimestamp(
          request,
          deadline,
          encodedBy(encodeTimestampQueryResponse, to),
          to.span,
        );
      case "write": {
        // No object spread here: on Node 20, a spread followed by a property takes 1.5 µs.
        const { key, record, durability } = request;
        this.#modules.futureTimestamps.note(record);
        const write = { key, record, durability, purpose: "client" } as const;
        return replica.write(write, deadline, encodedBy(encodeWriteResponse, to), to.span);
      }
      case "read-many":
      case "digest-many":
      case "timestamp-many":
      case "write-many":
      case "forward-many":
      case "vote-many":
        return this.#dispatchGroup(request, deadline, to);
      case "forward":
        return sequencer.sequence(
          request.forward,
          deadline,
          encodedBy(encodeSequencerResponse, to),
          to.span,
        );
      case "turn":
        return sequencer.turn(request.turn, deadline, encodedBy(encodeWriteResponse, to));
      case "promise":
        return replica.promise(request, deadline, encodedBy(encodeVoteResponse, to), to.span);
      case "accept":
        this.#modules.futureTimestamps.note(request.record);
        return replica.accept(request, deadline, encodedBy(encodeVoteResponse, to), to.span);
      case "list":
        return replica.list(request.list, deadline, encodedBy(encodeListResponse, to));
      case "log":
        return replica.log(request.log, deadline, encodedBy(encodeLogResponse, to));
      case "repair": {
        // The value may have been deleted since it was read. Tombstone GC does not wait for coordinator-only nodes.
        const above = to.isCoordinator
          ? keyWatermark(
              this.#modules.clusterConfig(),
              request.key,
              highestWatermark(request.record.mode),
            )
          : undefined;
        const write = { ...request, durability: "sync", purpose: "repair", above } as const;
        return replica.write(write, deadline, encodedBy(encodeWriteResponse, to), to.span);
      }
      case "heartbeat":
      case "coordinator-heartbeat":
      case "missed":
      case "report":
      case "convergence":
      case "purge":
      case "gc":
      case "usage":
      case "sizes":
      case "mirror":
      case "pause":
      case "peer-report":
      case "scan":
      case "tree":
      case "document":
        return this.#dispatchToNode(request, deadline, to);
    }
  }

  #dispatchToNode(
    request: Exclude<PeerRequest, ReplicaRequest>,
    deadline: Instant,
    to: Requester,
  ): void {
    switch (request.kind) {
      case "heartbeat":
        return sendState(to, this.#modules.onHeartbeat(request.heartbeat));
      case "coordinator-heartbeat":
        return sendState(to, this.#modules.onCoordinatorHeartbeat(request.heartbeat));
      case "missed":
        this.#modules.onMissed(request.missed);
        return encodedBy(encodeWriteResponse, to)({ kind: "ok", value: "applied" });
      case "report":
        return encodedBy(encodeReportResponse, to)(this.#modules.onReport());
      case "convergence":
        return encodedBy(encodeReportResponse, to)(this.#modules.onConvergence(request.action));
      case "purge":
        return encodedBy(encodeReportResponse, to)(this.#modules.onPurge());
      case "gc":
        void this.#modules.onGc(request.action).then(encodedBy(encodeReportResponse, to));
        return;
      case "usage":
        return encodedBy(encodeReportResponse, to)(this.#modules.onUsage());
      case "sizes":
        return encodedBy(encodeReportResponse, to)(this.#modules.onSizes(request.bucket));
      case "peer-report":
        this.#modules.onPeerReport(request.message);
        return encodedBy(encodeWriteResponse, to)({ kind: "ok", value: "applied" });
      case "mirror":
        void this.#modules.onMirror(request.json).then(encodedBy(encodeReportResponse, to));
        return;
      case "pause":
        void this.#modules.onPause(request.json).then(encodedBy(encodeReportResponse, to));
        return;
      case "scan":
        void this.#modules.onScan(request.scan, deadline).then(encodedBy(encodeScanResponse, to));
        return;
      case "tree":
        void this.#modules.onTree(request.tree).then(encodedBy(encodeTreeResponse, to));
        return;
      case "document":
        void this.#modules
          .onConfig(request.question, deadline)
          .then((reported) => to.send((writer) => encodeConfigResponse(writer, reported)));
        return;
    }
  }

  #dispatchGroup(
    request: GroupRequest | StrongGroupRequest,
    deadline: Instant,
    to: Requester,
  ): void {
    const { futureTimestamps, replica, sequencer } = this.#modules;
    const { span } = to;
    const each = <T>(
      encode: (writer: ByteWriter, result: ReplicaResponse<T>) => void,
    ): OnGroupResponse<T> =>
      encodedBy(
        (writer, response) =>
          encodeGroupResponse(writer, response, (inner, one) => encode(inner, knownTo(to, one))),
        to,
      );
    switch (request.kind) {
      case "read-many":
        return replica.readMany(request.keys, deadline, each(encodeRecordOrDigest), span);
      case "digest-many":
        return replica.digestMany(request.keys, deadline, each(encodeDigestResponse), span);
      case "timestamp-many":
        return replica.queryTimestamps(
          request.queries,
          deadline,
          each(encodeTimestampQueryResponse),
          span,
        );
      case "write-many":
        if (request.isMirrored !== true)
          for (const { record } of request.writes) futureTimestamps.note(record);
        return replica.writeMany(request, deadline, each(encodeWriteResponse), span);
      case "forward-many":
        return sequencer.sequenceMany(
          request.requests,
          deadline,
          each(encodeSequencerResponse),
          span,
        );
      case "vote-many":
        for (const vote of request.requests)
          if (vote.kind === "accept") futureTimestamps.note(vote.record);
        return replica.voteMany(request.requests, deadline, each(encodeVoteResponse), span);
    }
  }
}

/** Makes the callback that encodes and sends the result of a request. */
function encodedBy<T>(
  encode: (writer: ByteWriter, result: ReplicaResponse<T>) => void,
  to: Requester,
): (result: ReplicaResponse<T>) => void {
  const { send, span } = to;
  return (result) => {
    span?.end(result.kind === "ok" ? undefined : result.reason);
    send((writer) => encode(writer, knownTo(to, result)));
  };
}

/** An earlier release would treat a reason that it does not know as a corrupt response, with an unknown outcome. */
function knownTo<T>({ nodeInfo }: Requester, result: ReplicaResponse<T>): ReplicaResponse<T> {
  const isNew = result.kind === "refused" && result.reason === "data-lost";
  if (!isNew || isKnownTo(nodeInfo, "loss-refusals")) return result;
  return { kind: "refused", reason: "resynchronising" };
}

function sendState({ nodeInfo, send }: Requester, state: HeartbeatResponse): void {
  const now = isKnownTo(nodeInfo, "heartbeat-clock") ? state.now : undefined;
  send((writer) => encodeHeartbeatResponse(writer, { ...state, now }));
}

function refuse(to: Requester, reason: Refusal): void {
  encodedBy(encodeWriteResponse, to)({ kind: "refused", reason });
}
