import { DOUBTS, REFUSALS } from "../response.ts";
import type { ReplicaResponse, Failure } from "../response.ts";
import { copyBytes } from "../encoding/bytes.ts";
import { decodeContext, encodeContext } from "../causal/causal-context.ts";
import type { CausalContext } from "../causal/causal-context.ts";
import { ByteReader, DecodeError } from "../encoding/codec.ts";
import type { ByteWriter } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import { recordOf } from "../version/record.ts";
import type { Digest, KvRecord } from "../version/record.ts";
import type { KnownWrite, RecentWrites } from "../version/recent-writes.ts";
import { decodeLogPage, encodeLogPage } from "./changes.ts";
import type { LogResponse, LogRequest } from "./changes.ts";
import { decodeConfigResponse } from "./cluster-config.ts";
import type { ConfigResponse } from "./cluster-config.ts";
import { decodeListPage, encodeListPage } from "./list.ts";
import type { ListResponse, ListRequest } from "./list.ts";
import { decodeSequencerResult, encodeSequencerResult } from "./sequencer.ts";
import type { SequencerResponse } from "./sequencer.ts";
import type { Report } from "./report.ts";
import { decodeScanPage, encodeScanPage } from "./scan.ts";
import type { ScanPage } from "./scan.ts";
import { decodeVote, encodeVote } from "./vote.ts";
import type { Vote } from "./vote.ts";

/** A replica's record of a key, and its clock for checking expiry. */
export interface ReadResponse {
  readonly record: KvRecord | undefined;
  readonly clock: HlcTimestamp;
}

export interface DigestResponse {
  readonly digest: Digest;
  readonly clock: HlcTimestamp;
}

/** What a write needs to know before its timestamp is assigned. */
export interface TimestampQueryResponse {
  /** The highest timestamp that the replica stores for the key. */
  readonly newest: HlcTimestamp;
  /** The replica's entry for this write id, if it has one. */
  readonly known: KnownWrite | undefined;
  /** In a `siblings` bucket: the versions that the replica stores or has seen superseded. */
  readonly seen?: CausalContext | undefined;
  /** `lww` buckets only, and only from the coordinator's own replica: other replicas do not send it. */
  readonly recent?: RecentWrites;
}

const ANSWER_REFUSED = 1;
const ANSWER_UNKNOWN = 2;
const ANSWER_OK = 3;
/** For a read: there is no record. For a timestamp query: the write id is unknown. */
const ANSWER_ABSENT = 4;

export function encodeReadResponse(
  writer: ByteWriter,
  answer: ReplicaResponse<ReadResponse>,
): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  const { record, clock } = answer.value;
  writer.u8(record === undefined ? ANSWER_ABSENT : ANSWER_OK);
  writer.u64(clock);
  if (record !== undefined) writer.bytes(record.bytes);
}

export function encodeDigestResponse(
  writer: ByteWriter,
  answer: ReplicaResponse<DigestResponse>,
): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  writer.u8(ANSWER_OK);
  writer.u64(answer.value.clock);
  writer.shortText(answer.value.digest);
}

export function encodeTimestampQueryResponse(
  writer: ByteWriter,
  answer: ReplicaResponse<TimestampQueryResponse>,
): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  const { newest, known, seen } = answer.value;
  writer.u8(known === undefined ? ANSWER_ABSENT : ANSWER_OK);
  writer.u64(newest);
  if (known !== undefined) {
    writer.u64(known.stamp);
    writer.u32(known.contentHash);
  }
  if (seen !== undefined) writer.bytes(encodeContext(seen));
}

export function encodeWriteResponse(writer: ByteWriter, answer: ReplicaResponse<"applied">): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  writer.u8(ANSWER_OK);
}

export function encodeVoteResponse(writer: ByteWriter, answer: ReplicaResponse<Vote>): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  encodeVote(writer, answer.value);
}

export function encodeScanResponse(writer: ByteWriter, answer: ReplicaResponse<ScanPage>): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  writer.u8(ANSWER_OK);
  encodeScanPage(writer, answer.value);
}

export function encodeListResponse(
  writer: ByteWriter,
  answer: ReplicaResponse<ListResponse>,
): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  writer.u8(ANSWER_OK);
  encodeListPage(writer, answer.value);
}

export function encodeLogResponse(writer: ByteWriter, answer: ReplicaResponse<LogResponse>): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  writer.u8(ANSWER_OK);
  encodeLogPage(writer, answer.value);
}

export function encodeReportResponse(writer: ByteWriter, answer: ReplicaResponse<Report>): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  writer.u8(ANSWER_OK);
  writer.bytes(answer.value);
}

export function encodeFailure(writer: ByteWriter, answer: Failure): void {
  if (answer.kind === "refused") {
    writer.u8(ANSWER_REFUSED);
    writer.u8(REFUSALS.indexOf(answer.reason));
  } else {
    writer.u8(ANSWER_UNKNOWN);
    writer.u8(DOUBTS.indexOf(answer.reason));
  }
}

/** @throws DecodeError; the request's outcome then counts as unknown */
export function decodeReadResponse(
  payload: Uint8Array,
  key: RecordKey,
): ReplicaResponse<ReadResponse> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind !== ANSWER_OK && kind !== ANSWER_ABSENT) return decodeFailure(reader, kind);
  const clock = reader.u64() as HlcTimestamp;
  if (kind === ANSWER_ABSENT) return whole(reader, ok({ record: undefined, clock }));
  return ok({ record: recordOf(key, copyBytes(reader.rest())), clock });
}

/** @throws DecodeError */
export function decodeDigestResponse(payload: Uint8Array): ReplicaResponse<DigestResponse> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind !== ANSWER_OK) return decodeFailure(reader, kind);
  const clock = reader.u64() as HlcTimestamp;
  return whole(reader, ok({ clock, digest: reader.shortText() as Digest }));
}

/** @throws DecodeError */
export function decodeTimestampQueryResponse(
  payload: Uint8Array,
): ReplicaResponse<TimestampQueryResponse> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind !== ANSWER_OK && kind !== ANSWER_ABSENT) return decodeFailure(reader, kind);
  const newest = reader.u64() as HlcTimestamp;
  const known =
    kind === ANSWER_ABSENT
      ? undefined
      : { stamp: reader.u64() as HlcTimestamp, contentHash: reader.u32() };
  if (reader.ended) return ok({ newest, known });
  return ok({ newest, known, seen: decodeContext(reader.rest()) });
}

export function encodeSequencerResponse(
  writer: ByteWriter,
  answer: ReplicaResponse<SequencerResponse>,
): void {
  if (answer.kind !== "ok") return encodeFailure(writer, answer);
  encodeSequencerResult(writer, answer.value);
}

/** @throws DecodeError */
export function decodeSequencerResponse(
  payload: Uint8Array,
  key: RecordKey,
): ReplicaResponse<SequencerResponse> {
  return decodeSequencerResult(new ByteReader(payload), key, decodeFailure);
}

/** @throws DecodeError */
export function decodeConfigReply(payload: Uint8Array): ReplicaResponse<ConfigResponse> {
  return decodeConfigResponse(payload, decodeFailure);
}

/** @throws DecodeError */
export function decodeWriteResponse(payload: Uint8Array): ReplicaResponse<"applied"> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind === ANSWER_OK) return whole(reader, ok("applied"));
  return decodeFailure(reader, kind);
}

/** @throws DecodeError */
export function decodeVoteResponse(payload: Uint8Array, key: RecordKey): ReplicaResponse<Vote> {
  return decodeVote(payload, key, decodeFailure);
}

/** @throws DecodeError */
export function decodeScanResponse(payload: Uint8Array): ReplicaResponse<ScanPage> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind === ANSWER_OK) return { kind: "ok", value: decodeScanPage(reader) };
  return decodeFailure(reader, kind);
}

/** @throws DecodeError */
export function decodeListResponse(
  payload: Uint8Array,
  request: ListRequest,
): ReplicaResponse<ListResponse> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind === ANSWER_OK) return { kind: "ok", value: decodeListPage(reader, request) };
  return decodeFailure(reader, kind);
}

/** @throws DecodeError */
export function decodeLogResponse(
  payload: Uint8Array,
  request: LogRequest,
): ReplicaResponse<LogResponse> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind === ANSWER_OK) return { kind: "ok", value: decodeLogPage(reader, request) };
  return decodeFailure(reader, kind);
}

/** @throws DecodeError */
export function decodeReportResponse(payload: Uint8Array): ReplicaResponse<Report> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind === ANSWER_OK) return ok(reader.rest());
  return decodeFailure(reader, kind);
}

function ok<const T>(value: T): ReplicaResponse<T> {
  return { kind: "ok", value };
}

function decodeFailure(reader: ByteReader, kind: number): Failure {
  const index = reader.u8();
  if (kind === ANSWER_REFUSED) {
    const reason = REFUSALS[index];
    if (reason !== undefined) return whole(reader, { kind: "refused", reason });
  }
  if (kind === ANSWER_UNKNOWN) {
    const reason = DOUBTS[index];
    if (reason !== undefined) return whole(reader, { kind: "unknown", reason });
  }
  throw new DecodeError(`invalid response for this request: kind ${kind}, ${index}`);
}

/** Returns the response after checking that no bytes are left over. */
function whole<T>(reader: ByteReader, answer: T): T {
  reader.finish();
  return answer;
}
