import type { Durability } from "../buckets/bucket.ts";
import type { CompactionAction } from "../compaction.ts";
import type { ConvergenceAction } from "../convergence.ts";
import { copyBytes, copyUnpooled } from "../encoding/bytes.ts";
import { ByteReader, DecodeError, NewerFormatError, type ByteWriter } from "../encoding/codec.ts";
import { isBucketName, KEY_BYTES_MAX, type BucketName } from "../ids.ts";
import type { WritePurpose } from "../limits/free-space.ts";
import { type RecordKey, bucketOfRecordKey } from "../record-key.ts";
import { RECORD_OVERHEAD_BYTES_MAX, type KvRecord } from "../version/record.ts";
import {
  decodeLogRequest,
  encodeLogRequest,
  type LogRequest,
  type LogResponse,
} from "./changes.ts";
import {
  decodeConfigRequest,
  encodeConfigRequest,
  readChecksummed,
  writeChecksummed,
  type ConfigRequest,
  type ConfigResponse,
} from "./cluster-config.ts";
import {
  decodeCoordinatorHeartbeat,
  encodeCoordinatorHeartbeat,
  type CoordinatorHeartbeatMessage,
} from "./coordinator-heartbeat.ts";
import {
  decodeHeartbeat,
  encodeHeartbeat,
  type Heartbeat,
  decodeHeartbeatResponse,
  encodeHeartbeatResponse,
  type HeartbeatResponse,
} from "./heartbeat.ts";
import {
  decodeEach,
  decodeGroupKeys,
  decodeGroupWrites,
  decodeKey,
  decodeQuery,
  encodeQuery,
  encodeKey,
  receivedRecord,
  type TimestampQuery,
  decodeEachSized,
  encodeEach,
  encodeEachSized,
  encodeGroupWrites,
  type GroupWrite,
} from "./key-group.ts";
import {
  decodeList,
  encodeList,
  selectionOf,
  type ListRequest,
  type ListSelection,
  type ListResponse,
} from "./list.ts";
import {
  decodeSequencerRequest,
  encodeSequencerRequest,
  type SequencerRequest,
  type SequencerResponse,
} from "./sequencer.ts";
import { decodeMissed, encodeMissed, type MissedWrites } from "./missed-writes.ts";
import {
  decodePeerReport,
  encodePeerReport,
  type PeerReportMessage,
  type ReportBytes,
} from "./report.ts";
import { decodeScan, encodeScan, type ScanRequest, type ScanResponse } from "./scan.ts";
import {
  decodeTreeRequest,
  encodeTreeRequest,
  type TreeRequest,
  decodeTreeResponse,
  encodeTreeResponse,
  type TreeResponse,
} from "./tree.ts";
import {
  decodeHistoryRequest,
  encodeHistoryRequest,
  type HistoryPart,
  type HistoryRequest,
} from "./history.ts";
import { decodeTurnRequest, encodeTurnRequest, type TurnRequest } from "./turn.ts";
import { assert } from "../assert.ts";
import type { ReplicaResponse, ResponsePart } from "../response.ts";
import {
  decodeEnveloped,
  encodeEnvelope,
  ENVELOPE_BYTES_MAX,
  ENVELOPE_TAGS,
  type Envelope,
} from "./envelope.ts";
import {
  decodeAccept,
  decodePromise,
  encodePromise,
  type AcceptRequest,
  type PromiseRequest,
  type Vote,
  type VoteRequest,
} from "./vote.ts";
import {
  decodeDigestResponse,
  decodeGroupResponse,
  decodeHistoryResponse,
  decodeListResponse,
  decodeLogResponse,
  decodeReadResponse,
  decodeReportResponse,
  decodeResponsePart,
  decodeScanResponse,
  decodeSequencerResponse,
  decodeTimestampQueryResponse,
  decodeVoteResponse,
  decodeWriteResponse,
  encodeDigestResponse,
  encodeGroupResponse,
  encodeHistoryResponse,
  encodeListResponse,
  encodeLogResponse,
  encodeReadResponse,
  encodeReportResponse,
  encodeResponsePart,
  encodeScanResponse,
  encodeSequencerResponse,
  encodeTimestampQueryResponse,
  encodeVoteResponse,
  encodeWriteResponse,
  decodeConfigReply,
  encodeConfigReply,
  decodeRecordOrDigest,
  encodeRecordOrDigest,
  encodeFailure,
  finished,
  type DigestResponse,
  type ReadResponse,
  type TimestampQueryResponse,
} from "./response.ts";

// Every request that one node can send to another, in one table. To add a request:
//
// 1. Add a row to `REQUESTS`. Its types, its encoding and the checks that a receiver applies all follow from the row.
// 2. Add its handler: in `node/cluster/peers/replica-handlers.ts` if it concerns keys, and otherwise in `node/wiring/peering.ts`.
// 3. The previous release does not know the request, so send it only once `isFinal` holds for the new one.
//
// `envelope.ts` shows where the tag and the body stand on the wire.

/** Peers whose versions differ reject each other's handshake, so a change rules out a rolling upgrade. */
export const PROTOCOL_VERSION = 9;

/** What the table says about requests of type `Q`, to which the receiver responds with an `R` or a failure. */
interface Row<Q, R> {
  /** Writes the body. A request without one omits this. */
  readonly encode?: (writer: ByteWriter, request: Q) => void;
  readonly response: ResponseCodec<Q, R>;
  /**
   * The buckets whose records the request reads or writes. With them, `node/cluster/peers/generation-check.ts` keeps a
   * request for a removed bucket away from a new one of the same name. `any`: the request does not say which buckets it
   * reaches.
   */
  readonly buckets: "none" | "any" | ((request: Q) => readonly BucketName[]);
  /**
   * The response is evidence of what the replica stores or lacks. A member refuses such a request from a
   * coordinator-only node until a majority has had the chance to report that its disk was rolled back. Requests from
   * members are not affected, so one that only members send does not need the flag.
   */
  readonly isQuery?: true;
  /**
   * Served even to a peer whose layout epoch is far from this node's: it needs this to catch up, or to show its status.
   */
  readonly isServedInAnyEpoch?: true;
  /** A healthy receiver may hold the request until its deadline. */
  readonly isLongPoll?: true;
  readonly waitsFor?: (request: Q) => QueueingCause | undefined;
}

interface ResponseCodec<Q, R> {
  readonly encode: (writer: ByteWriter, response: ReplicaResponse<R>) => void;
  /** @throws DecodeError */
  readonly decode: (payload: Uint8Array, request: Q) => ReplicaResponse<R>;
}

/** Like a `ResponseCodec`, for one key. It serves both a request for one (`forOne`) and a group (`forEachOf`). */
interface KeyCodec<Item, R> {
  readonly encode: ResponseCodec<Item, R>["encode"];
  /** @throws DecodeError */
  readonly decode: (reader: ByteReader, item: Item) => ReplicaResponse<R>;
}

/**
 * What a request may have to queue behind on a healthy peer, so that the failure detector does not blame the peer for
 * the wait. `key`: earlier requests for the same key. `disk`: other large values that are being stored.
 */
export type QueueingCause = "key" | "disk";

/** A replica commits records above this size after smaller ones. */
const SMALL_RECORD_BYTES_MAX = 64 * 1024;

type Request<K extends string, Fields = unknown> = { readonly kind: K } & Fields;
type Keyed = { readonly key: RecordKey };
type KeyedRecord = Keyed & { readonly record: KvRecord };
type Each<R> = readonly ReplicaResponse<R>[];

const APPLIED = { encode: encodeWriteResponse, decode: decodeWriteResponse };
const REPORT = { encode: encodeReportResponse, decode: decodeReportResponse };
const DIGEST = { encode: encodeDigestResponse, decode: decodeDigestResponse };
const TIMESTAMP = { encode: encodeTimestampQueryResponse, decode: decodeTimestampQueryResponse };
const VOTE: KeyCodec<Keyed, Vote> = {
  encode: encodeVoteResponse,
  decode: (reader, { key }) => decodeVoteResponse(reader, key),
};
const FORWARDED: KeyCodec<Keyed, SequencerResponse> = {
  encode: encodeSequencerResponse,
  decode: (reader, { key }) => decodeSequencerResponse(reader, key),
};
/**
 * Unlike other responses, a heartbeat's has no leading status byte, so it cannot express a refusal. One that is sent
 * anyway is too short to decode, and the sender sees a corrupt response.
 */
const HEARTBEAT: ResponseCodec<unknown, HeartbeatResponse> = {
  encode: (writer, response) =>
    response.kind === "ok"
      ? encodeHeartbeatResponse(writer, response.value)
      : encodeFailure(writer, response),
  decode: (payload) => ({ kind: "ok", value: decodeHeartbeatResponse(payload) }),
};

/**
 * The tag gives the purpose, because a nearly full disk still accepts repairs but no client writes. A `vote-many`
 * request repeats these tags before its items.
 */
const PROMISE_TAGS = { client: 0x14, repair: 0x1d };
const ACCEPT_TAGS = { client: 0x17, repair: 0x1e };

/**
 * A tag is the byte that identifies a request on the wire. Every tag has an even number of bits set, so that one
 * flipped bit never turns a request into another.
 */
const REQUESTS = {
  // From a coordinator to a replica, about one key. `ports/peer-handler.ts` and `ports/sequencer.ts` describe these.

  read: row<Request<"read", Keyed>, ReadResponse>({
    tag: 0x03,
    encode: (writer, { key }) => encodeKey(writer, key),
    decode: (reader) => finished(reader, { kind: "read", key: decodeKey(reader) }),
    response: forOne({
      encode: encodeReadResponse,
      decode: (reader, { key }) => decodeReadResponse(reader, key),
    }),
    buckets: bucketOfKey,
    isQuery: true,
  }),
  /** Like `read`, but returns only a digest by which records are compared. */
  digest: row<Request<"digest", Keyed>, DigestResponse>({
    tag: 0x0f,
    encode: (writer, { key }) => encodeKey(writer, key),
    decode: (reader) => finished(reader, { kind: "digest", key: decodeKey(reader) }),
    response: forOne(DIGEST),
    buckets: bucketOfKey,
    isQuery: true,
  }),
  /**
   * The first phase of a write: the key's newest timestamp, and whether the write was already applied. `withAttempt`
   * also announces this attempt to the replica, so that another attempt of the same write can find it.
   */
  timestamp: rowWithVariants<
    Request<"timestamp", TimestampQuery>,
    TimestampQueryResponse,
    "plain" | "withAttempt"
  >({
    tags: { plain: 0x05, withAttempt: 0xc9 },
    variantOf: ({ attempt }) => (attempt === undefined ? "plain" : "withAttempt"),
    encode: encodeQuery,
    decode: (reader, variant) => {
      const { key, idHash, attempt } = decodeQuery(reader, variant === "withAttempt");
      return finished(reader, { kind: "timestamp", key, idHash, attempt });
    },
    response: forOne(TIMESTAMP),
    buckets: bucketOfKey,
    isQuery: true,
  }),
  write: rowWithVariants<
    Request<"write", KeyedRecord & { readonly durability: Durability }>,
    "applied",
    Durability
  >({
    tags: { sync: 0x06, async: 0x09 },
    variantOf: ({ durability }) => durability,
    encode: encodeKeyedRecord,
    decode: (reader, durability) => {
      const key = decodeKey(reader);
      return { kind: "write", key, record: receivedRecord(key, reader.rest()), durability };
    },
    response: forOne(APPLIED),
    buckets: bucketOfKey,
    waitsFor: diskIfLarge,
  }),
  /** Writes a record that other replicas already store. */
  repair: row<Request<"repair", KeyedRecord>, "applied">({
    tag: 0x11,
    encode: encodeKeyedRecord,
    decode: (reader) => {
      const key = decodeKey(reader);
      return { kind: "repair", key, record: receivedRecord(key, reader.rest()) };
    },
    response: forOne(APPLIED),
    buckets: bucketOfKey,
    waitsFor: diskIfLarge,
  }),
  /** `promise` (prepare) and `accept` are the two Paxos phases of a `strong` key. */
  promise: rowWithVariants<Request<"promise", PromiseRequest>, Vote, WritePurpose>({
    tags: PROMISE_TAGS,
    variantOf: ({ purpose }) => purpose,
    encode: encodePromise,
    decode: decodePromise,
    response: forOne(VOTE),
    buckets: bucketOfKey,
  }),
  accept: rowWithVariants<Request<"accept", AcceptRequest>, Vote, WritePurpose>({
    tags: ACCEPT_TAGS,
    variantOf: ({ purpose }) => purpose,
    encode: encodeKeyedRecord,
    decode: decodeAccept,
    response: forOne(VOTE),
    buckets: bucketOfKey,
    waitsFor: diskIfLarge,
  }),
  /** Hands a whole write to the key's sequencer. */
  forward: row<Request<"forward", { readonly forward: SequencerRequest }>, SequencerResponse>({
    tag: 0x18,
    encode: (writer, { forward }) => encodeForward(writer, forward),
    decode: (reader) => ({ kind: "forward", forward: decodeForward(reader) }),
    response: forOne({
      encode: encodeSequencerResponse,
      decode: (reader, { forward }) => decodeSequencerResponse(reader, forward.key),
    }),
    buckets: ({ forward }) => bucketOfKey(forward),
    waitsFor: () => "key",
  }),
  /** Waits in the queue of a key that is used as a lock. */
  turn: row<Request<"turn", { readonly turn: TurnRequest }>, "applied">({
    tag: 0x3c,
    encode: (writer, { turn }) => encodeTurnRequest(writer, turn),
    decode: (reader) => ({ kind: "turn", turn: decodeTurnRequest(reader) }),
    response: forOne(APPLIED),
    buckets: ({ turn }) => bucketOfKey(turn),
    isLongPoll: true,
  }),

  // The same for several keys at once. The response has one entry for each key.

  "read-many": row<
    Request<"read-many", { readonly keys: readonly RecordKey[] }>,
    Each<ReadResponse | DigestResponse>
  >({
    tag: 0x41,
    encode: (writer, { keys }) => encodeEach(writer, keys, encodeKey),
    decode: (reader) => ({ kind: "read-many", keys: decodeGroupKeys(reader) }),
    response: forEachOf(({ keys }) => keys, {
      encode: encodeRecordOrDigest,
      decode: decodeRecordOrDigest,
    }),
    buckets: ({ keys }) => keys.map(bucketOfRecordKey),
    isQuery: true,
  }),
  "digest-many": row<
    Request<"digest-many", { readonly keys: readonly RecordKey[] }>,
    Each<DigestResponse>
  >({
    tag: 0x42,
    encode: (writer, { keys }) => encodeEach(writer, keys, encodeKey),
    decode: (reader) => ({ kind: "digest-many", keys: decodeGroupKeys(reader) }),
    response: forEachOf(({ keys }) => keys, DIGEST),
    buckets: ({ keys }) => keys.map(bucketOfRecordKey),
    isQuery: true,
  }),
  "timestamp-many": rowWithVariants<
    Request<"timestamp-many", { readonly queries: readonly TimestampQuery[] }>,
    Each<TimestampQueryResponse>,
    "plain" | "withAttempts"
  >({
    tags: { plain: 0x44, withAttempts: 0xca },
    variantOf: ({ queries }) => (queries[0]?.attempt === undefined ? "plain" : "withAttempts"),
    encode: (writer, { queries }) => encodeEach(writer, queries, encodeQuery),
    decode: (reader, variant) => ({
      kind: "timestamp-many",
      queries: decodeEach(reader, () => decodeQuery(reader, variant === "withAttempts")),
    }),
    response: forEachOf(({ queries }) => queries, TIMESTAMP),
    buckets: ({ queries }) => bucketsOfKeys(queries),
    isQuery: true,
  }),
  "write-many": rowWithVariants<
    Request<"write-many", GroupWrite>,
    Each<"applied">,
    Durability | "mirrored"
  >({
    tags: { sync: 0x47, async: 0x48, mirrored: 0xc5 },
    variantOf: ({ durability, isMirrored }) => (isMirrored === true ? "mirrored" : durability),
    encode: encodeGroupWrites,
    decode: (reader, variant) => {
      const writes = decodeGroupWrites(reader);
      return variant === "mirrored"
        ? { kind: "write-many", writes, durability: "sync", isMirrored: true }
        : { kind: "write-many", writes, durability: variant };
    },
    response: forEachOf(({ writes }) => writes, APPLIED),
    buckets: ({ writes }) => bucketsOfKeys(writes),
    waitsFor: ({ writes }) => diskIfLargeInTotal(writes),
  }),
  "vote-many": row<Request<"vote-many", { readonly requests: readonly VoteRequest[] }>, Each<Vote>>(
    {
      tag: 0x82,
      encode: (writer, { requests }) => encodeEachSized(writer, requests, encodeTaggedVote),
      decode: (reader) => ({
        kind: "vote-many",
        requests: decodeEachSized(reader, decodeTaggedVote),
      }),
      response: forEachOf(({ requests }) => requests, VOTE),
      buckets: ({ requests }) => bucketsOfKeys(requests),
      waitsFor: ({ requests }) => diskIfLargeInTotal(requests),
    },
  ),
  "forward-many": row<
    Request<"forward-many", { readonly requests: readonly SequencerRequest[] }>,
    Each<SequencerResponse>
  >({
    tag: 0x81,
    encode: (writer, { requests }) => encodeEachSized(writer, requests, encodeForward),
    decode: (reader) => ({
      kind: "forward-many",
      requests: decodeEachSized(reader, decodeForward),
    }),
    response: forEachOf(({ requests }) => requests, FORWARDED),
    buckets: ({ requests }) => bucketsOfKeys(requests),
    waitsFor: () => "key",
  }),
  /**
   * The same for the writes of different clients. The response is streamed, so that none waits for another: each part
   * has the writes that have just ended.
   */
  "forward-streamed": row<
    Request<"forward-streamed", { readonly requests: readonly SequencerRequest[] }>,
    ResponsePart<SequencerResponse>
  >({
    tag: 0x84,
    encode: (writer, { requests }) => encodeEachSized(writer, requests, encodeForward),
    decode: (reader) => ({
      kind: "forward-streamed",
      requests: decodeEachSized(reader, decodeForward),
    }),
    response: {
      encode: (writer, part) => encodeResponsePart(writer, part, FORWARDED.encode),
      decode: (payload, { requests }) => decodeResponsePart(payload, requests, FORWARDED.decode),
    },
    buckets: ({ requests }) => bucketsOfKeys(requests),
    waitsFor: () => "key",
  }),

  // Pages of many keys.

  list: rowWithVariants<
    Request<"list", { readonly list: ListRequest }>,
    ListResponse,
    ListSelection
  >({
    tags: { all: 0x12, alive: 0x21, extended: 0x2e, count: 0x30, keys: 0x22 },
    variantOf: ({ list }) => selectionOf(list),
    encode: (writer, { list }) => encodeList(writer, list),
    decode: (reader, selection) => ({ kind: "list", list: decodeList(reader, selection) }),
    response: {
      encode: encodeListResponse,
      decode: (payload, { list }) => decodeListResponse(payload, list),
    },
    buckets: ({ list }) => [list.range.bucket],
    isQuery: true,
  }),
  log: row<Request<"log", { readonly log: LogRequest }>, LogResponse>({
    tag: 0x24,
    encode: (writer, { log }) => encodeLogRequest(writer, log),
    decode: (reader) => ({ kind: "log", log: decodeLogRequest(reader) }),
    response: {
      encode: encodeLogResponse,
      decode: (payload, { log }) => decodeLogResponse(payload, log),
    },
    buckets: ({ log }) => [log.bucket],
    isQuery: true,
  }),
  /** A page of a partition's records, for a resync, a rebalance or a mirror's snapshot. */
  scan: row<Request<"scan", { readonly scan: ScanRequest }>, ScanResponse>({
    tag: 0x0c,
    encode: (writer, { scan }) => encodeScan(writer, scan),
    decode: (reader) => ({ kind: "scan", scan: decodeScan(reader) }),
    response: {
      encode: encodeScanResponse,
      // Copy once for all records, because the payload may be a view into a larger buffer.
      decode: (payload) => decodeScanResponse(copyUnpooled(payload)),
    },
    buckets: "any",
    isQuery: true,
  }),
  /** A part of the member's write history. Its ids include their bucket's generation, so `buckets` is "none". */
  history: row<Request<"history", { readonly history: HistoryRequest }>, HistoryPart>({
    tag: 0xd2,
    encode: (writer, { history }) => encodeHistoryRequest(writer, history),
    decode: (reader) =>
      finished(reader, { kind: "history", history: decodeHistoryRequest(reader) }),
    response: { encode: encodeHistoryResponse, decode: decodeHistoryResponse },
    buckets: "none",
  }),
  /** A step of a tree exchange. Only members send it: no `isQuery`. */
  tree: row<Request<"tree", { readonly tree: TreeRequest }>, TreeResponse>({
    tag: 0x59,
    encode: (writer, { tree }) => encodeTreeRequest(writer, tree),
    decode: (reader) => finished(reader, { kind: "tree", tree: decodeTreeRequest(reader) }),
    response: {
      encode: encodeTreeResponse,
      decode: (payload, { tree }) => decodeTreeResponse(payload, tree),
    },
    buckets: "any",
  }),

  // Membership and the cluster configuration.

  heartbeat: row<Request<"heartbeat", { readonly heartbeat: Heartbeat }>, HeartbeatResponse>({
    tag: 0x0a,
    encode: (writer, { heartbeat }) => encodeHeartbeat(writer, heartbeat),
    decode: (reader) => ({ kind: "heartbeat", heartbeat: decodeHeartbeat(reader) }),
    response: HEARTBEAT,
    buckets: "none",
    isServedInAnyEpoch: true,
  }),
  /** Fetches, changes or votes on the cluster configuration. "Document" is the protocol's name for that. */
  document: row<Request<"document", { readonly question: ConfigRequest }>, ConfigResponse>({
    tag: 0x1b,
    encode: (writer, { question }) => encodeConfigRequest(writer, question),
    decode: (reader) => ({ kind: "document", question: decodeConfigRequest(reader) }),
    response: { encode: encodeConfigReply, decode: decodeConfigReply },
    buckets: "none",
    isServedInAnyEpoch: true,
  }),

  // Only from coordinator-only nodes.

  "coordinator-heartbeat": row<
    Request<"coordinator-heartbeat", { readonly heartbeat: CoordinatorHeartbeatMessage }>,
    HeartbeatResponse
  >({
    tag: 0x27,
    encode: (writer, { heartbeat }) => encodeCoordinatorHeartbeat(writer, heartbeat),
    decode: (reader) => ({
      kind: "coordinator-heartbeat",
      heartbeat: decodeCoordinatorHeartbeat(reader),
    }),
    response: HEARTBEAT,
    buckets: "none",
    isServedInAnyEpoch: true,
  }),
  /** Hands over hints. */
  missed: row<Request<"missed", { readonly missed: MissedWrites }>, "applied">({
    tag: 0x28,
    encode: (writer, { missed }) => encodeMissed(writer, missed),
    decode: (reader) => ({ kind: "missed", missed: decodeMissed(reader) }),
    response: forOne(APPLIED),
    buckets: "none",
  }),
  /** Pushes the sender's status report, which the member cannot request because it never dials such a node. */
  "peer-report": row<Request<"peer-report", { readonly message: PeerReportMessage }>, "applied">({
    tag: 0x2d,
    encode: (writer, { message }) => encodePeerReport(writer, message),
    decode: (reader) => ({ kind: "peer-report", message: decodePeerReport(reader) }),
    response: forOne(APPLIED),
    buckets: "none",
  }),

  // Operators' commands and background work. The response is JSON.

  report: row<Request<"report">, ReportBytes>({
    tag: 0x2b,
    decode: (reader) => finished(reader, { kind: "report" }),
    response: REPORT,
    buckets: "none",
    isServedInAnyEpoch: true,
  }),
  /** The number of keys and bytes that the member stores. */
  usage: row<Request<"usage">, ReportBytes>({
    tag: 0x35,
    decode: (reader) => finished(reader, { kind: "usage" }),
    response: REPORT,
    buckets: "none",
  }),
  /** The size of each partition of a bucket with a quota. */
  sizes: row<Request<"sizes", { readonly bucket: BucketName }>, ReportBytes>({
    tag: 0xc3,
    encode: (writer, { bucket }) => writer.shortText(bucket),
    decode: (reader) => {
      const bucket = reader.shortText();
      if (!isBucketName(bucket)) throw new DecodeError("invalid bucket name");
      return finished(reader, { kind: "sizes", bucket });
    },
    response: REPORT,
    buckets: ({ bucket }) => [bucket],
  }),
  /** Deletes nothing: only asks how far the member has purged the removed buckets. */
  purge: row<Request<"purge">, ReportBytes>({
    tag: 0xd1,
    decode: (reader) => finished(reader, { kind: "purge" }),
    response: REPORT,
    buckets: "none",
  }),
  /** Whether the member has missed writes. `repair` also starts a tree exchange. */
  convergence: rowWithVariants<
    Request<"convergence", { readonly action: ConvergenceAction }>,
    ReportBytes,
    ConvergenceAction
  >({
    tags: { show: 0x6a, repair: 0x6c },
    variantOf: ({ action }) => action,
    decode: (reader, action) => finished(reader, { kind: "convergence", action }),
    response: REPORT,
    buckets: "none",
  }),
  /**
   * Two requests that both serve tombstone GC. `compact` and `show` start a compaction and report its progress.
   * `flush` makes the member fsync what the sender's scrub has compared.
   */
  gc: rowWithVariants<
    Request<"gc", { readonly action: CompactionAction | "flush" | "drain" }>,
    ReportBytes,
    CompactionAction | "flush" | "drain"
  >({
    // `drain` asks for the oldest configuration version in use.
    tags: { flush: 0xe1, show: 0xe2, compact: 0xe4, drain: 0xeb },
    variantOf: ({ action }) => action,
    decode: (reader, action) => finished(reader, { kind: "gc", action }),
    response: REPORT,
    buckets: "none",
  }),
  /**
   * A `MemberRequest` about a mirror, as JSON after a CRC-32 (`writeChecksummed`). It
   * names a bucket, but `buckets` is "none": no record travels in either direction, and the member deletes records only
   * while its own configuration says that the bucket's mirror is purging them.
   */
  mirror: row<Request<"mirror", { readonly json: Uint8Array }>, ReportBytes>({
    tag: 0xc6,
    encode: (writer, { json }) => writeChecksummed(writer, json),
    decode: (reader) => ({ kind: "mirror", json: copyBytes(readChecksummed(reader)) }),
    response: REPORT,
    buckets: "none",
  }),
  /**
   * A `PauseRequest`, with which a backup pauses writes. It is a query because the
   * response claims that no transaction's lock is left on the member, which a disk that lost one would also claim.
   */
  pause: row<Request<"pause", { readonly json: Uint8Array }>, ReportBytes>({
    tag: 0xb4,
    encode: (writer, { json }) => writeChecksummed(writer, json),
    decode: (reader) => ({ kind: "pause", json: copyBytes(readChecksummed(reader)) }),
    response: REPORT,
    buckets: "none",
    isQuery: true,
  }),
};

export type RequestKind = keyof typeof REQUESTS;
/** A request of one of these kinds; by default, any request between two nodes. */
export type PeerRequest<K extends RequestKind = RequestKind> = Parameters<
  (typeof REQUESTS)[K]["tagOf"]
>[0];
export type ResponseTo<K extends RequestKind> = {
  [Kind in RequestKind]: (typeof REQUESTS)[Kind] extends RequestSpec<infer _, infer R> ? R : never;
}[K];

/** A row as its users see it. All have the same fields, so that reading one stays monomorphic on the hot path. */
interface RequestSpec<Q, R> extends Pick<Row<Q, R>, "buckets" | "response"> {
  readonly tagOf: (request: Q) => number;
  readonly decoders: readonly (readonly [tag: number, decode: (reader: ByteReader) => Q])[];
  readonly encode: Row<Q, R>["encode"];
  readonly waitsFor: Row<Q, R>["waitsFor"];
  readonly isQuery: boolean;
  readonly isServedInAnyEpoch: boolean;
  readonly isLongPoll: boolean;
}

export function specOf<Q extends PeerRequest>(request: Q): RequestSpec<Q, ResponseTo<Q["kind"]>> {
  // The compiler cannot relate a generic request to its own row.
  return REQUESTS[request.kind] as unknown as RequestSpec<Q, ResponseTo<Q["kind"]>>;
}

export function encodeRequest(writer: ByteWriter, envelope: Envelope, request: PeerRequest): void {
  const { encode, tagOf } = specOf(request);
  encodeEnvelope(writer, envelope, tagOf(request));
  encode?.(writer, request);
}

/**
 * Keys and small records in the result are views of the payload, which must not change afterwards.
 *
 * @throws DecodeError; the sender then gets `damaged-message` or `newer-message`
 */
export function decodeRequest(payload: Uint8Array): { envelope: Envelope; request: PeerRequest } {
  return decodeEnveloped(new ByteReader(payload), decodeBody);
}

type Decoder = (reader: ByteReader) => PeerRequest;
const DECODERS_BY_TAG = decodersByTag();

function decodeBody(reader: ByteReader, tag: number): PeerRequest {
  const decode = DECODERS_BY_TAG[tag];
  if (decode === undefined) throw new NewerFormatError(`unknown request kind ${tag}`);
  return decode(reader);
}

function decodersByTag(): readonly (Decoder | undefined)[] {
  const byTag = Array.from({ length: 256 }, (): Decoder | undefined => undefined);
  for (const { decoders } of Object.values(REQUESTS)) {
    for (const [tag, decode] of decoders) {
      assert(byTag[tag] === undefined && !ENVELOPE_TAGS.includes(tag), "a tag has one meaning");
      assert(tag.toString(2).replaceAll("0", "").length % 2 === 0, "a tag has even parity");
      byTag[tag] = decode;
    }
  }
  return byTag;
}

/** The length field (2), the kind and the partition (3), the bucket name with its terminator (64), and the key. */
const RECORD_KEY_BYTES_MAX = 2 + 3 + 64 + KEY_BYTES_MAX;

/** The largest payload in a cluster with this limit on value size. */
export function payloadBytesMax(valueBytesMax: number): number {
  return ENVELOPE_BYTES_MAX + RECORD_KEY_BYTES_MAX + RECORD_OVERHEAD_BYTES_MAX + valueBytesMax;
}

function row<Q, R>(
  fields: Row<Q, R> & { readonly tag: number; readonly decode: (reader: ByteReader) => Q },
): RequestSpec<Q, R> {
  const { tag, decode } = fields;
  return specFrom(fields, () => tag, [[tag, decode]]);
}

/** A request whose tag also carries one of its fields, such as the durability of a write. */
function rowWithVariants<Q, R, V extends string>(
  fields: Row<Q, R> & {
    readonly tags: Readonly<Record<V, number>>;
    readonly variantOf: (request: Q) => V;
    readonly decode: (reader: ByteReader, variant: V) => Q;
  },
): RequestSpec<Q, R> {
  const { tags, variantOf, decode } = fields;
  return specFrom(
    fields,
    (request) => tags[variantOf(request)],
    (Object.keys(tags) as V[]).map((variant) => [
      tags[variant],
      (reader) => decode(reader, variant),
    ]),
  );
}

function specFrom<Q, R>(
  fields: Row<Q, R>,
  tagOf: RequestSpec<Q, R>["tagOf"],
  decoders: RequestSpec<Q, R>["decoders"],
): RequestSpec<Q, R> {
  return {
    tagOf,
    decoders,
    encode: fields.encode,
    response: { encode: fields.response.encode, decode: fields.response.decode },
    buckets: fields.buckets,
    waitsFor: fields.waitsFor,
    isQuery: fields.isQuery === true,
    isServedInAnyEpoch: fields.isServedInAnyEpoch === true,
    isLongPoll: fields.isLongPoll === true,
  };
}

function forOne<Q, R>({ encode, decode }: KeyCodec<Q, R>): ResponseCodec<Q, R> {
  return { encode, decode: (payload, request) => decode(new ByteReader(payload), request) };
}

/** The codec of a response that has one entry for each item of the request. */
function forEachOf<Q, Item, R>(
  itemsOf: (request: Q) => readonly Item[],
  { encode, decode }: KeyCodec<Item, R>,
): ResponseCodec<Q, Each<R>> {
  return {
    encode: (writer, response) => encodeGroupResponse(writer, response, encode),
    decode: (payload, request) => decodeGroupResponse(payload, itemsOf(request), decode),
  };
}

function encodeKeyedRecord(writer: ByteWriter, { key, record }: KeyedRecord): void {
  encodeKey(writer, key);
  writer.bytes(record.bytes);
}

function encodeForward(writer: ByteWriter, request: SequencerRequest): void {
  encodeKey(writer, request.key);
  encodeSequencerRequest(writer, request);
}

function decodeForward(reader: ByteReader): SequencerRequest {
  const key = decodeKey(reader);
  return decodeSequencerRequest(reader.rest(), key);
}

function encodeTaggedVote(writer: ByteWriter, request: VoteRequest): void {
  if (request.kind === "promise") {
    writer.u8(PROMISE_TAGS[request.purpose]);
    encodePromise(writer, request);
  } else {
    writer.u8(ACCEPT_TAGS[request.purpose]);
    encodeKeyedRecord(writer, request);
  }
}

function decodeTaggedVote(reader: ByteReader): VoteRequest {
  const tag = reader.u8();
  if (tag === PROMISE_TAGS.client) return decodePromise(reader, "client");
  if (tag === PROMISE_TAGS.repair) return decodePromise(reader, "repair");
  if (tag === ACCEPT_TAGS.client) return decodeAccept(reader, "client");
  if (tag === ACCEPT_TAGS.repair) return decodeAccept(reader, "repair");
  throw new DecodeError(`a request of kind ${tag} in a group of votes`);
}

function bucketOfKey({ key }: Keyed): readonly BucketName[] {
  return [bucketOfRecordKey(key)];
}

function bucketsOfKeys(items: readonly Keyed[]): readonly BucketName[] {
  return items.map(({ key }) => bucketOfRecordKey(key));
}

function diskIfLarge({ record }: KeyedRecord): QueueingCause | undefined {
  return record.bytes.length > SMALL_RECORD_BYTES_MAX ? "disk" : undefined;
}

function diskIfLargeInTotal(
  items: readonly (Keyed & Partial<KeyedRecord>)[],
): QueueingCause | undefined {
  let bytes = 0;
  for (const { record } of items) bytes += record?.bytes.length ?? 0;
  return bytes > SMALL_RECORD_BYTES_MAX ? "disk" : undefined;
}
