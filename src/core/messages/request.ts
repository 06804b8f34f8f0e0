import type { Durability } from "../buckets/bucket.ts";
import type { RemovalStamp } from "../buckets/removals.ts";
import type { CompactionAction } from "../compaction.ts";
import type { ConvergenceAction } from "../convergence.ts";
import { copyBytes } from "../encoding/bytes.ts";
import { ByteReader, DecodeError, NewerFormatError, type ByteWriter } from "../encoding/codec.ts";
import { isBucketName, KEY_BYTES_MAX, type BucketName } from "../ids.ts";
import type { WritePurpose } from "../limits/free-space.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import type { Epoch } from "../layout/layout.ts";
import type { RecordKey } from "../record-key.ts";
import { TRACE_STATE_BYTES_MAX, type TraceContext } from "../trace-context.ts";
import { readBallot, writeBallot, type Ballot } from "../version/strong/ballot.ts";
import { RECORD_OVERHEAD_BYTES_MAX, type KvRecord } from "../version/record.ts";
import type { StrongRecord } from "../version/strong/strong-record.ts";
import type { WriteIdHash } from "../version/write-identity.ts";
import { decodeLogRequest, encodeLogRequest, type LogRequest } from "./changes.ts";
import {
  decodeConfigRequest,
  encodeConfigRequest,
  readSealed,
  writeSealed,
  type ConfigRequest,
} from "./cluster-config.ts";
import {
  decodeCoordinatorHeartbeat,
  encodeCoordinatorHeartbeat,
  type CoordinatorHeartbeatMessage,
} from "./coordinator-heartbeat.ts";
import { decodeHeartbeat, encodeHeartbeat, type Heartbeat } from "./heartbeat.ts";
import {
  decodeEach,
  decodeGroupKeys,
  decodeGroupWrites,
  decodeKey,
  decodeQuery,
  encodeGroupRequest,
  encodeQuery,
  encodeKey,
  encodeSized,
  receivedRecord,
  ID_HASH_BYTES,
  type GroupRequest,
  type TimestampQuery,
} from "./key-group.ts";
import {
  decodeList,
  encodeList,
  selectionOf,
  type ListRequest,
  type ListSelection,
} from "./list.ts";
import {
  decodeSequencerRequest,
  encodeSequencerRequest,
  type SequencerRequest,
} from "./sequencer.ts";
import { decodeMissed, encodeMissed, type MissedWrites } from "./missed-writes.ts";
import { decodePeerReport, encodePeerReport, type PeerReportMessage } from "./report.ts";
import { decodeScan, encodeScan, type ScanRequest } from "./scan.ts";
import { decodeTreeRequest, encodeTreeRequest, type TreeRequest } from "./tree.ts";
import { decodeTurnRequest, encodeTurnRequest, type TurnRequest } from "./turn.ts";

/** A request from a coordinator to a replica. */
export type ReplicaRequest =
  | { readonly kind: "read"; readonly key: RecordKey }
  | { readonly kind: "digest"; readonly key: RecordKey }
  | ({ readonly kind: "timestamp" } & TimestampQuery)
  | {
      readonly kind: "write";
      readonly key: RecordKey;
      readonly record: KvRecord;
      readonly durability: Durability;
    }
  | GroupRequest
  | { readonly kind: "forward"; readonly forward: SequencerRequest }
  | { readonly kind: "turn"; readonly turn: TurnRequest }
  | { readonly kind: "list"; readonly list: ListRequest }
  | { readonly kind: "log"; readonly log: LogRequest }
  | VoteRequest
  | StrongGroupRequest
  /** A record that other replicas already store. */
  | { readonly kind: "repair"; readonly key: RecordKey; readonly record: KvRecord };

/** The two phases of a proposal for a key of a `strong` bucket. */
export type VoteRequest =
  | ({ readonly kind: "promise" } & PromiseRequest)
  | ({ readonly kind: "accept" } & AcceptRequest);

/** The number of requests, then each one's length and body; a vote starts with its kind. Needs `strong-groups`. */
export type StrongGroupRequest =
  | { readonly kind: "forward-many"; readonly requests: readonly SequencerRequest[] }
  | { readonly kind: "vote-many"; readonly requests: readonly VoteRequest[] };

export interface PromiseRequest {
  readonly key: RecordKey;
  readonly ballot: Ballot;
  /** The write ids that the acceptor is to look up; at least one. Needs the feature `attempts`. */
  readonly idHashes?: readonly WriteIdHash[] | undefined;
  /** Only with `idHashes`: they are those of increments. On the wire, one byte follows them. */
  readonly areIncrements?: boolean | undefined;
  readonly purpose: WritePurpose;
}

export interface AcceptRequest {
  readonly key: RecordKey;
  readonly record: StrongRecord;
  readonly purpose: WritePurpose;
}

/** Any request between two nodes. */
export type PeerRequest =
  | ReplicaRequest
  | { readonly kind: "heartbeat"; readonly heartbeat: Heartbeat }
  /** Requests the node's status report, on behalf of an operator. */
  | { readonly kind: "report" }
  /** Requests the number of keys and bytes that the member stores. */
  | { readonly kind: "usage" }
  /** Requests how far the member has purged the removed buckets. Requires the feature `removals`. */
  | { readonly kind: "purge" }
  /** Requests the size of each partition of a bucket with a quota. */
  | { readonly kind: "sizes"; readonly bucket: BucketName }
  /** Requests whether the member is behind, and may start a repair, on behalf of an operator. */
  | { readonly kind: "convergence"; readonly action: ConvergenceAction }
  /** `flush` requires the feature `sync-barriers`, and the other actions `compaction`. */
  | { readonly kind: "gc"; readonly action: CompactionAction | "flush" }
  /** A `MemberRequest` about a mirror. Requires the feature `mirrors`. */
  | { readonly kind: "mirror"; readonly json: Uint8Array }
  /** A `PauseRequest`. Requires the feature `transactions`. */
  | { readonly kind: "pause"; readonly json: Uint8Array }
  /** These three are sent by coordinator-only nodes. */
  | { readonly kind: "coordinator-heartbeat"; readonly heartbeat: CoordinatorHeartbeatMessage }
  | { readonly kind: "missed"; readonly missed: MissedWrites }
  | { readonly kind: "peer-report"; readonly message: PeerReportMessage }
  | { readonly kind: "scan"; readonly scan: ScanRequest }
  | { readonly kind: "tree"; readonly tree: TreeRequest }
  | { readonly kind: "document"; readonly question: ConfigRequest };

/** Travels with every request. */
export interface Envelope {
  readonly epoch: Epoch;
  /** Milliseconds left until the operation's deadline when the request was sent. */
  readonly remainingMs: number;
  /** The sender's span, if the request is sampled. It needs the feature `traces`, and its state `trace-state`. */
  readonly trace?: TraceContext | undefined;
  /** Set once the configuration has `removals`. */
  readonly stamp?: RemovalStamp | undefined;
}

/** @param drained as in `RemovalStamp`; it may be omitted for a request that carries no record */
export function envelopeOf(
  { layout, removals, version }: ClusterConfig,
  remainingMs: number,
  trace?: TraceContext,
  drained?: number,
): Envelope {
  const stamp = removals && {
    version,
    released: removals.released,
    drained: drained ?? removals.last,
  };
  return { epoch: layout.epoch, remainingMs, trace, stamp };
}

export const PROTOCOL_VERSION = 9;

const KIND_BYTES = 1;
const TRACE_ID_BYTES = 16;
const SPAN_ID_BYTES = 8;
const STAMP_BYTES = KIND_BYTES + 12;
const ENVELOPE_BYTES =
  12 + STAMP_BYTES + KIND_BYTES + TRACE_ID_BYTES + SPAN_ID_BYTES + 2 + TRACE_STATE_BYTES_MAX;
const RECORD_KEY_BYTES_MAX = 2 + 3 + 64 + KEY_BYTES_MAX;

/** The largest payload in a cluster with this limit on value size. */
export function payloadBytesMax(valueBytesMax: number): number {
  return (
    KIND_BYTES + ENVELOPE_BYTES + RECORD_KEY_BYTES_MAX + RECORD_OVERHEAD_BYTES_MAX + valueBytesMax
  );
}

// Each has an even number of bits set, so one flipped bit never turns a kind into another.
const REQUEST_READ = 0x03;
const REQUEST_TIMESTAMP_QUERY = 0x05;
const REQUEST_WRITE_SYNC = 0x06;
const REQUEST_WRITE_ASYNC = 0x09;
const REQUEST_HEARTBEAT = 0x0a;
const REQUEST_SCAN = 0x0c;
const REQUEST_DIGEST = 0x0f;
const REQUEST_REPAIR = 0x11;
const REQUEST_PROMISE = 0x14;
const REQUEST_ACCEPT = 0x17;
const REQUEST_PROMISE_REPAIR = 0x1d;
const REQUEST_ACCEPT_REPAIR = 0x1e;
const REQUEST_SEQUENCE = 0x18;
const REQUEST_CONFIG = 0x1b;
const REQUEST_LOG = 0x24;
const REQUEST_COORDINATOR_HEARTBEAT = 0x27;
const REQUEST_MISSED = 0x28;
const REQUEST_REPORT = 0x2b;
const REQUEST_PEER_REPORT = 0x2d;
/** Followed by a trace id, a span id, and a request of any other kind. */
const REQUEST_TRACED = 0x7e;
/** The same, with a `tracestate` and its 16-bit length after the span id. */
const REQUEST_TRACED_WITH_STATE = 0x7d;
/** Followed by a `RemovalStamp` and a request. It comes after the trace context. */
const REQUEST_STAMPED = 0x7b;
const REQUEST_PURGE = 0xd1;
const REQUEST_USAGE = 0x35;
const REQUEST_SIZES = 0xc3;
const REQUEST_CONVERGENCE = 0x6a;
const REQUEST_START_REPAIR = 0x6c;
const REQUEST_GC = { flush: 0xe1, show: 0xe2, compact: 0xe4 } as const;
const REQUEST_TURN = 0x3c;
const REQUEST_TREE = 0x59;
const REQUEST_READ_MANY = 0x41;
const REQUEST_DIGEST_MANY = 0x42;
const REQUEST_TIMESTAMP_QUERY_MANY = 0x44;
/** Timestamp queries with their attempts. */
const REQUEST_ATTEMPT_QUERY = 0xc9;
const REQUEST_ATTEMPT_QUERY_MANY = 0xca;
const REQUEST_WRITE_MANY_SYNC = 0x47;
const REQUEST_WRITE_MANY_ASYNC = 0x48;
const REQUEST_WRITE_MANY_MIRRORED = 0xc5;
const REQUEST_MIRROR = 0xc6;
const REQUEST_PAUSE = 0xb4;
const REQUEST_SEQUENCE_MANY = 0x81;
const REQUEST_VOTE_MANY = 0x82;
const REQUEST_LISTS = {
  all: 0x12,
  alive: 0x21,
  keys: 0x22,
} as const satisfies Record<ListSelection, number>;

export function encodeRequest(writer: ByteWriter, envelope: Envelope, request: PeerRequest): void {
  if (envelope.trace !== undefined) encodeTrace(writer, envelope.trace);
  if (envelope.stamp !== undefined) encodeStamp(writer, envelope.stamp);
  writer.u8(kindByte(request));
  writer.u32(envelope.epoch.number);
  writer.u32(envelope.epoch.hash);
  writer.u32(Math.max(0, Math.ceil(envelope.remainingMs)));
  encodeBody(writer, request);
}

function encodeStamp(writer: ByteWriter, { version, released, drained }: RemovalStamp): void {
  writer.u8(REQUEST_STAMPED);
  writer.u32(version);
  writer.u32(released);
  writer.u32(drained);
}

function encodeTrace(writer: ByteWriter, { traceId, spanId, state }: TraceContext): void {
  writer.u8(state === undefined ? REQUEST_TRACED : REQUEST_TRACED_WITH_STATE);
  writer.hex(traceId);
  writer.hex(spanId);
  if (state === undefined) return;
  writer.u16(state.length);
  for (let at = 0; at < state.length; at++) writer.u8(state.charCodeAt(at));
}

function encodeBody(writer: ByteWriter, request: PeerRequest): void {
  switch (request.kind) {
    case "heartbeat":
      return encodeHeartbeat(writer, request.heartbeat);
    case "coordinator-heartbeat":
      return encodeCoordinatorHeartbeat(writer, request.heartbeat);
    case "missed":
      return encodeMissed(writer, request.missed);
    case "report":
    case "convergence":
    case "purge":
    case "gc":
    case "usage":
      return;
    case "sizes":
      return writer.shortText(request.bucket);
    case "mirror":
    case "pause":
      return writeSealed(writer, request.json);
    case "peer-report":
      return encodePeerReport(writer, request.message);
    case "scan":
      return encodeScan(writer, request.scan);
    case "tree":
      return encodeTreeRequest(writer, request.tree);
    case "list":
      return encodeList(writer, request.list);
    case "log":
      return encodeLogRequest(writer, request.log);
    case "document":
      return encodeConfigRequest(writer, request.question);
    case "read":
    case "digest":
      return encodeKey(writer, request.key);
    case "timestamp":
      return encodeQuery(writer, request);
    case "read-many":
    case "digest-many":
    case "timestamp-many":
    case "write-many":
      return encodeGroupRequest(writer, request);
    case "forward":
      return encodeForward(writer, request.forward);
    case "forward-many":
      writer.u16(request.requests.length);
      return request.requests.forEach((each) => encodeSized(writer, each, encodeForward));
    case "vote-many":
      writer.u16(request.requests.length);
      return request.requests.forEach((each) => encodeSized(writer, each, encodeVoteRequest));
    case "turn":
      encodeKey(writer, request.turn.key);
      return encodeTurnRequest(writer, request.turn);
    case "promise":
      encodeKey(writer, request.key);
      writeBallot(writer, request.ballot);
      request.idHashes?.forEach((idHash) => writer.hex(idHash));
      return request.areIncrements === true ? writer.u8(1) : undefined;
    case "write":
    case "accept":
    case "repair":
      encodeKey(writer, request.key);
      return writer.bytes(request.record.bytes);
  }
}

function encodeForward(writer: ByteWriter, request: SequencerRequest): void {
  encodeKey(writer, request.key);
  encodeSequencerRequest(writer, request);
}

function encodeVoteRequest(writer: ByteWriter, request: VoteRequest): void {
  writer.u8(kindByte(request));
  encodeBody(writer, request);
}

function kindByte(request: PeerRequest): number {
  switch (request.kind) {
    case "read":
      return REQUEST_READ;
    case "digest":
      return REQUEST_DIGEST;
    case "timestamp":
      return request.attempt === undefined ? REQUEST_TIMESTAMP_QUERY : REQUEST_ATTEMPT_QUERY;
    case "read-many":
      return REQUEST_READ_MANY;
    case "digest-many":
      return REQUEST_DIGEST_MANY;
    case "timestamp-many":
      return request.queries[0]?.attempt === undefined
        ? REQUEST_TIMESTAMP_QUERY_MANY
        : REQUEST_ATTEMPT_QUERY_MANY;
    case "write-many":
      if (request.isMirrored === true) return REQUEST_WRITE_MANY_MIRRORED;
      return request.durability === "sync" ? REQUEST_WRITE_MANY_SYNC : REQUEST_WRITE_MANY_ASYNC;
    case "forward":
      return REQUEST_SEQUENCE;
    case "forward-many":
      return REQUEST_SEQUENCE_MANY;
    case "vote-many":
      return REQUEST_VOTE_MANY;
    case "turn":
      return REQUEST_TURN;
    case "promise":
      return request.purpose === "client" ? REQUEST_PROMISE : REQUEST_PROMISE_REPAIR;
    case "accept":
      return request.purpose === "client" ? REQUEST_ACCEPT : REQUEST_ACCEPT_REPAIR;
    case "repair":
      return REQUEST_REPAIR;
    case "write":
      return request.durability === "sync" ? REQUEST_WRITE_SYNC : REQUEST_WRITE_ASYNC;
    case "heartbeat":
      return REQUEST_HEARTBEAT;
    case "coordinator-heartbeat":
      return REQUEST_COORDINATOR_HEARTBEAT;
    case "missed":
      return REQUEST_MISSED;
    case "report":
      return REQUEST_REPORT;
    case "convergence":
      return request.action === "repair" ? REQUEST_START_REPAIR : REQUEST_CONVERGENCE;
    case "purge":
      return REQUEST_PURGE;
    case "gc":
      return REQUEST_GC[request.action];
    case "usage":
      return REQUEST_USAGE;
    case "sizes":
      return REQUEST_SIZES;
    case "mirror":
      return REQUEST_MIRROR;
    case "pause":
      return REQUEST_PAUSE;
    case "peer-report":
      return REQUEST_PEER_REPORT;
    case "scan":
      return REQUEST_SCAN;
    case "tree":
      return REQUEST_TREE;
    case "list":
      return REQUEST_LISTS[selectionOf(request.list)];
    case "document":
      return REQUEST_CONFIG;
    case "log":
      return REQUEST_LOG;
  }
}

/**
 * Keys and small records in the result are views of the payload, which must not change afterwards.
 *
 * @throws DecodeError; the sender then gets `damaged-message` or `newer-message`
 */
export function decodeRequest(payload: Uint8Array): { envelope: Envelope; request: PeerRequest } {
  const reader = new ByteReader(payload);
  const first = reader.u8();
  const trace = decodeTrace(reader, first);
  const second = trace === undefined ? first : reader.u8();
  const stamp =
    second === REQUEST_STAMPED
      ? { version: reader.u32(), released: reader.u32(), drained: reader.u32() }
      : undefined;
  const kind = stamp === undefined ? second : reader.u8();
  const epoch = { number: reader.u32(), hash: reader.u32() };
  const envelope = { epoch, remainingMs: reader.u32(), trace, stamp };
  return { envelope, request: decodeBody(reader, kind) };
}

function decodeTrace(reader: ByteReader, kind: number): TraceContext | undefined {
  if (kind !== REQUEST_TRACED && kind !== REQUEST_TRACED_WITH_STATE) return undefined;
  const ids = { traceId: reader.hex(TRACE_ID_BYTES), spanId: reader.hex(SPAN_ID_BYTES) };
  return kind === REQUEST_TRACED ? ids : { ...ids, state: reader.text(reader.u16()) };
}

function decodeBody(reader: ByteReader, kind: number): PeerRequest {
  switch (kind) {
    case REQUEST_READ:
      return { kind: "read", key: lastKey(reader) };
    case REQUEST_DIGEST:
      return { kind: "digest", key: lastKey(reader) };
    case REQUEST_TIMESTAMP_QUERY:
    case REQUEST_ATTEMPT_QUERY: {
      const { key, idHash, attempt } = decodeQuery(reader, kind === REQUEST_ATTEMPT_QUERY);
      return withoutBody(reader, { kind: "timestamp", key, idHash, attempt });
    }
    case REQUEST_WRITE_SYNC:
      return decodeWrite(reader, "sync");
    case REQUEST_WRITE_ASYNC:
      return decodeWrite(reader, "async");
    case REQUEST_READ_MANY:
      return { kind: "read-many", keys: decodeGroupKeys(reader) };
    case REQUEST_DIGEST_MANY:
      return { kind: "digest-many", keys: decodeGroupKeys(reader) };
    case REQUEST_TIMESTAMP_QUERY_MANY:
    case REQUEST_ATTEMPT_QUERY_MANY: {
      const decode = () => decodeQuery(reader, kind === REQUEST_ATTEMPT_QUERY_MANY);
      return { kind: "timestamp-many", queries: decodeEach(reader, decode) };
    }
    case REQUEST_WRITE_MANY_SYNC:
      return { kind: "write-many", writes: decodeGroupWrites(reader), durability: "sync" };
    case REQUEST_WRITE_MANY_ASYNC:
      return { kind: "write-many", writes: decodeGroupWrites(reader), durability: "async" };
    case REQUEST_WRITE_MANY_MIRRORED: {
      const writes = decodeGroupWrites(reader);
      return { kind: "write-many", writes, durability: "sync", isMirrored: true };
    }
    case REQUEST_SEQUENCE:
      return { kind: "forward", forward: decodeForward(reader) };
    case REQUEST_SEQUENCE_MANY:
      return { kind: "forward-many", requests: decodeEachSized(reader, decodeForward) };
    case REQUEST_VOTE_MANY:
      return { kind: "vote-many", requests: decodeEachSized(reader, decodeVoteRequest) };
    case REQUEST_TURN:
      return { kind: "turn", turn: decodeTurnRequest(reader, decodeKey(reader)) };
    case REQUEST_PROMISE:
    case REQUEST_PROMISE_REPAIR:
    case REQUEST_ACCEPT:
    case REQUEST_ACCEPT_REPAIR:
      return decodeVoteRequest(reader, kind);
    case REQUEST_REPAIR: {
      const key = decodeKey(reader);
      return { kind: "repair", key, record: lastRecord(reader, key) };
    }
    default:
      return decodeOtherBody(reader, kind);
  }
}

/** The requests that are not about single keys. */
function decodeOtherBody(reader: ByteReader, kind: number): PeerRequest {
  switch (kind) {
    case REQUEST_PAUSE:
      return { kind: "pause", json: copyBytes(readSealed(reader)) };
    case REQUEST_MIRROR:
      return { kind: "mirror", json: copyBytes(readSealed(reader)) };
    case REQUEST_HEARTBEAT:
      return { kind: "heartbeat", heartbeat: decodeHeartbeat(reader) };
    case REQUEST_COORDINATOR_HEARTBEAT:
      return { kind: "coordinator-heartbeat", heartbeat: decodeCoordinatorHeartbeat(reader) };
    case REQUEST_MISSED:
      return { kind: "missed", missed: decodeMissed(reader) };
    case REQUEST_REPORT:
      return withoutBody(reader, { kind: "report" });
    case REQUEST_CONVERGENCE:
      return withoutBody(reader, { kind: "convergence", action: "show" });
    case REQUEST_START_REPAIR:
      return withoutBody(reader, { kind: "convergence", action: "repair" });
    case REQUEST_GC.flush:
      return withoutBody(reader, { kind: "gc", action: "flush" });
    case REQUEST_GC.show:
      return withoutBody(reader, { kind: "gc", action: "show" });
    case REQUEST_GC.compact:
      return withoutBody(reader, { kind: "gc", action: "compact" });
    case REQUEST_SIZES:
      return decodeSizes(reader);
    case REQUEST_PURGE:
      return withoutBody(reader, { kind: "purge" });
    case REQUEST_USAGE:
      return withoutBody(reader, { kind: "usage" });
    case REQUEST_PEER_REPORT:
      return { kind: "peer-report", message: decodePeerReport(reader) };
    case REQUEST_SCAN:
      return { kind: "scan", scan: decodeScan(reader) };
    case REQUEST_TREE: {
      const tree = decodeTreeRequest(reader);
      reader.finish();
      return { kind: "tree", tree };
    }
    case REQUEST_LISTS.all:
      return { kind: "list", list: decodeList(reader, "all") };
    case REQUEST_LISTS.alive:
      return { kind: "list", list: decodeList(reader, "alive") };
    case REQUEST_LISTS.keys:
      return { kind: "list", list: decodeList(reader, "keys") };
    case REQUEST_LOG:
      return { kind: "log", log: decodeLogRequest(reader) };
    case REQUEST_CONFIG:
      return { kind: "document", question: decodeConfigRequest(reader) };
    default:
      throw new NewerFormatError(`unknown request kind ${kind}`);
  }
}

function withoutBody(reader: ByteReader, request: PeerRequest): PeerRequest {
  reader.finish();
  return request;
}

function decodeEachSized<T>(reader: ByteReader, decode: (item: ByteReader) => T): readonly T[] {
  return decodeEach(reader, () => decode(reader.part(reader.u32())));
}

function decodeForward(reader: ByteReader): SequencerRequest {
  const key = decodeKey(reader);
  return decodeSequencerRequest(reader.rest(), key);
}

function decodeVoteRequest(reader: ByteReader, kind: number = reader.u8()): VoteRequest {
  switch (kind) {
    case REQUEST_PROMISE:
      return decodePromise(reader, "client");
    case REQUEST_PROMISE_REPAIR:
      return decodePromise(reader, "repair");
    case REQUEST_ACCEPT:
      return decodeAccept(reader, "client");
    case REQUEST_ACCEPT_REPAIR:
      return decodeAccept(reader, "repair");
    default:
      throw new DecodeError(`a request of kind ${kind} in a group of votes`);
  }
}

function decodePromise(reader: ByteReader, purpose: WritePurpose): VoteRequest {
  const key = decodeKey(reader);
  const ballot = readBallot(reader);
  if (reader.ended) return { kind: "promise", key, ballot, purpose };
  const rest = reader.rest();
  const areIncrements = rest.length > ID_HASH_BYTES && rest.length % ID_HASH_BYTES === 1;
  const ids = new ByteReader(rest, 0, rest.length - Number(areIncrements));
  const idHashes: WriteIdHash[] = [];
  while (!ids.ended) idHashes.push(ids.hex(ID_HASH_BYTES) as WriteIdHash);
  return {
    kind: "promise",
    key,
    ballot,
    purpose,
    idHashes,
    ...(areIncrements && { areIncrements }),
  };
}

function decodeAccept(reader: ByteReader, purpose: WritePurpose): VoteRequest {
  const key = decodeKey(reader);
  const record = lastRecord(reader, key);
  if (record.mode !== "strong") throw new DecodeError("invalid proposal");
  return { kind: "accept", key, record, purpose };
}

function decodeWrite(reader: ByteReader, durability: Durability): PeerRequest {
  const key = decodeKey(reader);
  return { kind: "write", key, record: lastRecord(reader, key), durability };
}

function lastRecord(reader: ByteReader, key: RecordKey): KvRecord {
  return receivedRecord(key, reader.rest());
}

/** Reads a key that must be the last field. */
function lastKey(reader: ByteReader): RecordKey {
  const key = decodeKey(reader);
  reader.finish();
  return key;
}

function decodeSizes(reader: ByteReader): PeerRequest {
  const bucket = reader.shortText();
  if (!isBucketName(bucket)) throw new DecodeError("invalid bucket name");
  return withoutBody(reader, { kind: "sizes", bucket });
}
