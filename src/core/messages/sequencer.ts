import type { ReplicaResponse, Failure } from "../response.ts";
import { copyBytes, EMPTY_BYTES, utf8 } from "../encoding/bytes.ts";
import { CONTEXT_ENTRY_BYTES, decodeContext, encodeContext } from "../causal/context.ts";
import { NOTHING_SEEN, type CausalContext } from "../causal/vector-clock.ts";
import { CHECKSUM_BYTES, hasValidChecksum, writeChecksum } from "../encoding/checksum.ts";
import { ByteReader, DecodeError, type ByteWriter } from "../encoding/codec.ts";
import type { KvError } from "../errors.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { WriteId } from "../ids.ts";
import type { RecordKey } from "../record-key.ts";
import { isRepair, REPAIR, type Condition } from "../version/strong/condition.ts";
import type { StrongRecord } from "../version/strong/strong-record.ts";
import type { Update, WriteEffects } from "../version/update.ts";
import { ttlMsOf, type Content } from "../version/version.ts";
import { clientWriteOf, type ClientWrite, type WriteFields } from "../version/client-write.ts";
import { errorBytes, parseError, parseJson } from "./error.ts";
import { lastRegister } from "./vote.ts";
import type { LockState } from "../version/strong/intent-list.ts";
import { readStep, readStepResult, writeStep, writeStepResult } from "./step-codec.ts";
import { actionOfStep, NO_WRITE, type Step, type StepResult } from "./transaction-step.ts";

// The `forward` request and its response. A write to a `siblings` or `strong` key must run on one replica of the key,
// its sequencer, which orders that key's writes. A coordinator forwards the whole write to it, and gets the result.

/**
 * The operation requested from a sequencer. `read` and `repair` (`strong` buckets only) change nothing and return the
 * key's record. A `read` re-proposes it only if no majority agrees; a `repair` always does, to all replicas.
 */
export type SequencerAction = "write" | "read" | "repair";

/** A complete write to a `siblings` or `strong` key, sent to the replica that sequences it. */
export interface SequencerRequest {
  readonly action: SequencerAction;
  readonly key: RecordKey;
  /** `RemoteReplica` translates its `sentAfter` to the sequencer's clock. */
  readonly write: ClientWrite;
  /** {@link USUAL_W} means the bucket's W in the sequencer's configuration. */
  readonly w: number;
  /**
   * One atomic change of the key for a transaction, such as locking, committing or releasing it. The content and the
   * update are then only staged, until the commit.
   */
  readonly step?: Step | undefined;
  /** The coordinator's `OperationContext`, for its log line. It is not sent, so only a local sequencer has it. */
  readonly origin?: object;
}

/** The result of the write on the sequencer. */
export type SequencerResponse =
  | {
      readonly kind: "written";
      readonly timestamp: HlcTimestamp;
      /** The number of replicas that acknowledged the write. */
      readonly acked: number;
      /** What the client has seen by now. It includes this write if a causal context can express that. */
      readonly context: CausalContext;
      /** What only the sequencer knows, such as the result of an increment or whether a delete removed a value. */
      readonly effects?: WriteEffects | undefined;
    }
  /**
   * The condition failed, which is also the normal result of a `read` or a `repair` (see `CONDITIONS`). `record` is the
   * key's state, as a linearizable read would return it.
   */
  | { readonly kind: "unmet"; readonly acked: number; readonly record: StrongRecord | undefined }
  /** `locks` is the key's state after the proposal. It is not sent, so only the sequencer itself has it. */
  | { readonly kind: "step"; readonly result: StepResult; readonly locks?: LockState }
  /** A transaction holds the key, and nothing was written. */
  | { readonly kind: "locked"; readonly locks?: LockState }
  | { readonly kind: "failed"; readonly error: KvError };

export const USUAL_W = 0;

const FLAG_NO_CONTENT = 1;
const FLAG_CONTENT_TYPE = 2;
const FLAG_CONTENT_ENCODING = 4;
const FLAG_TTL = 8;
const FLAG_ASYNC = 16;
const FLAG_CONTEXT = 32;
const FLAG_CONDITION = 64;
/** Always set: a message without it has the layout of an earlier release, and is rejected. */
const FLAG_EFFECTS = 128;
/** Marks a second byte of flags, which precedes W. W never has this bit. */
const SECOND_FLAGS_MARK = 128;
const SECOND_FLAG_SENT_AFTER = 1;
const SECOND_FLAG_RETRY = 2;
const SECOND_FLAG_MUST_NOT_GROW = 4;
const SECOND_FLAG_KEEP_TTL = 8;
const SECOND_FLAG_PERMANENT = 16;
const SECOND_FLAG_AUTHOR = 32;
const SECOND_FLAG_EXPIRES_BY = 64;
/** Keeps `sentAfter` positive: a client may have sent its request before the sequencer started. */
const SENT_AFTER_BIAS_MS = 2 ** 48;

/**
 * The action has no field on the wire. A read or a repair is sent as a write whose condition no key can meet:
 * `If-Match` with no ETag, which the HTTP API rejects, or with `"none"`. `actionOf` reverses this. A step implies
 * its action.
 */
const CONDITIONS: Readonly<Record<Exclude<SequencerAction, "write">, Condition>> = {
  read: { ifMatch: [] },
  repair: REPAIR,
};

// The first byte of a response. 1 and 2 are the failures that all responses share (`response.ts`). Any byte that is not
// listed here goes to their decoder, so a new result needs a number that no shared failure uses.
const RESULT_WRITTEN = 3;
const RESULT_FAILED = 5;
const RESULT_UNMET = 6;
const RESULT_LOCKED = 12;
const RESULT_STEP = 14;
/** In place of the length of an update: a step follows, and then the update. */
const STEP_MARK = 0xfffe;

/**
 * Appends what follows the key. Sizes are in bytes:
 *
 *     flags, 1 | [second flags, 1] | W, 1 | [sentAfter, 8] | write id | [content type] | [content encoding] |
 *     [author] | [TTL, 8] | [expiresBy, 8] | [context] | [condition] | [step] | update | [value] |
 *     CRC-32 of the key and all of these
 *
 * Flags say which optional fields are present. `STEP_MARK` announces the step. The update may be empty, and a write
 * with an update has no value, like a delete.
 *
 * The checksum is needed because the value is not yet part of a record, which has its own.
 */
export function encodeSequencerRequest(writer: ByteWriter, request: SequencerRequest): void {
  const { action, step, write } = request;
  const { content, ttlSeconds, expiresBy, context, sentAfter } = write;
  const isImplied = action === "write" || step !== undefined;
  const condition = isImplied ? write.condition : CONDITIONS[action];
  const start = writer.length;
  writer.u8(flagsOf(write, condition));
  const secondFlags = secondFlagsOf(write);
  if (secondFlags !== 0) writer.u8(SECOND_FLAGS_MARK | secondFlags);
  writer.u8(request.w);
  if (sentAfter !== undefined) writer.u64(Math.floor(sentAfter) + SENT_AFTER_BIAS_MS);
  writer.shortText(write.identity.writeId);
  if (content?.contentType !== undefined) writer.shortText(content.contentType);
  if (content?.contentEncoding !== undefined) writer.shortText(content.contentEncoding);
  if (write.author !== undefined) writer.shortText(write.author);
  if (ttlSeconds !== undefined) writer.u64(Math.ceil(ttlMsOf(ttlSeconds)));
  if (expiresBy !== undefined) writer.u64(expiresBy);
  if (context !== undefined) writeContext(writer, context);
  if (condition !== undefined) writeJson(writer, condition);
  if (step !== undefined) {
    writer.u16(STEP_MARK);
    writeStep(writer, step);
  }
  writeJson(writer, write.update);
  if (content !== undefined) writer.bytes(content.value);
  writeChecksum(writer, request.key, start);
}

function flagsOf(
  { content, ttlSeconds, durability, context }: ClientWrite,
  condition: Condition | undefined,
): number {
  return (
    (content === undefined ? FLAG_NO_CONTENT : 0) |
    (content?.contentType === undefined ? 0 : FLAG_CONTENT_TYPE) |
    (content?.contentEncoding === undefined ? 0 : FLAG_CONTENT_ENCODING) |
    (ttlSeconds === undefined ? 0 : FLAG_TTL) |
    (durability === "async" ? FLAG_ASYNC : 0) |
    (context === undefined ? 0 : FLAG_CONTEXT) |
    (condition === undefined ? 0 : FLAG_CONDITION) |
    FLAG_EFFECTS
  );
}

function secondFlagsOf(write: ClientWrite): number {
  const { sentAfter, isRetry, mustNotGrow, keepTtl, expiresBy, isPermanent } = write;
  return (
    (sentAfter === undefined ? 0 : SECOND_FLAG_SENT_AFTER) |
    (sentAfter !== undefined && isRetry ? SECOND_FLAG_RETRY : 0) |
    (mustNotGrow === true ? SECOND_FLAG_MUST_NOT_GROW : 0) |
    (keepTtl === true ? SECOND_FLAG_KEEP_TTL : 0) |
    (isPermanent === true ? SECOND_FLAG_PERMANENT : 0) |
    (write.author === undefined ? 0 : SECOND_FLAG_AUTHOR) |
    (expiresBy === undefined ? 0 : SECOND_FLAG_EXPIRES_BY)
  );
}

/** @throws DecodeError */
export function decodeSequencerRequest(bytes: Uint8Array, key: RecordKey): SequencerRequest {
  if (!hasValidChecksum(key, bytes)) throw new DecodeError("corrupt sequencer request");
  const reader = new ByteReader(bytes, 0, bytes.length - CHECKSUM_BYTES);
  const flags = reader.u8();
  if ((flags & FLAG_EFFECTS) === 0) throw new DecodeError("unknown layout of a sequencer request");
  const secondByte = reader.u8();
  const hasSecondFlags = (secondByte & SECOND_FLAGS_MARK) !== 0;
  const secondFlags = hasSecondFlags ? secondByte : 0;
  const w = hasSecondFlags ? reader.u8() : secondByte;
  const sentAfter =
    secondFlags & SECOND_FLAG_SENT_AFTER ? reader.u64() - SENT_AFTER_BIAS_MS : undefined;
  const writeId = reader.shortText() as WriteId;
  const contentType = flags & FLAG_CONTENT_TYPE ? reader.shortText() : undefined;
  const contentEncoding = flags & FLAG_CONTENT_ENCODING ? reader.shortText() : undefined;
  const author = secondFlags & SECOND_FLAG_AUTHOR ? reader.shortText() : undefined;
  const ttlSeconds = flags & FLAG_TTL ? reader.u64() / 1_000 : undefined;
  const expiresBy = secondFlags & SECOND_FLAG_EXPIRES_BY ? reader.u64() : undefined;
  const context = flags & FLAG_CONTEXT ? readContext(reader) : undefined;
  const sentCondition = flags & FLAG_CONDITION ? (readJson(reader) as Condition) : undefined;
  const markOrLength = reader.u16();
  const step = markOrLength === STEP_MARK ? readStep(reader) : undefined;
  const update = readJson(reader, step ? reader.u16() : markOrLength) as Update | undefined;
  const action = step === undefined ? actionOf(sentCondition) : actionOfStep(step);
  const condition = action === "write" ? sentCondition : undefined;
  let content: Content | undefined;
  if (flags & FLAG_NO_CONTENT) reader.finish();
  else content = { value: copyBytes(reader.rest()), contentType, contentEncoding };
  // Most steps carry no write, so its hashes need not be computed.
  const isBare = flags === (FLAG_NO_CONTENT | FLAG_EFFECTS) && !hasSecondFlags && !update;
  if (isBare && writeId === NO_WRITE.identity.writeId)
    return { action, key, write: NO_WRITE, w, step };
  const keepTtl = secondFlags & SECOND_FLAG_KEEP_TTL ? true : undefined;
  const isPermanent = secondFlags & SECOND_FLAG_PERMANENT ? true : undefined;
  const mustNotGrow = secondFlags & SECOND_FLAG_MUST_NOT_GROW ? true : undefined;
  const fields = { content, update, ttlSeconds, keepTtl, isPermanent, expiresBy, mustNotGrow };
  const durability = flags & FLAG_ASYNC ? "async" : "sync";
  const isRetry = sentAfter !== undefined && (secondFlags & SECOND_FLAG_RETRY) !== 0;
  const attempt = { durability, context, condition, sentAfter, isRetry, author } as const;
  const write = clientWriteOf(writeId, fields satisfies WriteFields, attempt);
  return { action, key, write, w, step };
}

/**
 * After the first byte, with sizes in bytes:
 *
 *     written   timestamp, 8 | acked, 1 | context | [effects]
 *     unmet     acked, 1 | [record]
 *     step      the result
 *     locked    nothing
 *     failed    the error
 */
export function encodeSequencerResult(writer: ByteWriter, response: SequencerResponse): void {
  if (response.kind === "written") {
    writer.u8(RESULT_WRITTEN);
    writer.u64(response.timestamp);
    writer.u8(response.acked);
    writeContext(writer, response.context);
    if (response.effects !== undefined) writeJson(writer, response.effects);
    return;
  }
  if (response.kind === "unmet") {
    writer.u8(RESULT_UNMET);
    writer.u8(response.acked);
    if (response.record !== undefined) writer.bytes(response.record.bytes);
    return;
  }
  if (response.kind === "step") {
    writer.u8(RESULT_STEP);
    return writeStepResult(writer, response.result);
  }
  if (response.kind === "locked") return writer.u8(RESULT_LOCKED);
  writer.u8(RESULT_FAILED);
  writer.bytes(errorBytes(response.error));
}

/** @throws DecodeError */
export function decodeSequencerResult(
  reader: ByteReader,
  key: RecordKey,
  decodeFailure: (reader: ByteReader, kind: number) => Failure,
): ReplicaResponse<SequencerResponse> {
  const kind = reader.u8();
  if (kind === RESULT_WRITTEN) {
    const timestamp = reader.u64() as HlcTimestamp;
    const acked = reader.u8();
    const context = readContext(reader);
    const effects = reader.ended ? undefined : (readJson(reader) as WriteEffects | undefined);
    reader.finish();
    return { kind: "ok", value: { kind: "written", timestamp, acked, context, effects } };
  }
  if (kind === RESULT_UNMET) {
    const acked = reader.u8();
    return { kind: "ok", value: { kind: "unmet", acked, record: lastRegister(reader, key) } };
  }
  if (kind === RESULT_STEP)
    return { kind: "ok", value: { kind: "step", result: readStepResult(reader) } };
  if (kind === RESULT_LOCKED) return { kind: "ok", value: { kind: "locked" } };
  if (kind !== RESULT_FAILED) return decodeFailure(reader, kind);
  return { kind: "ok", value: { kind: "failed", error: parseError(reader.rest()) } };
}

/** A length of two bytes, then the JSON. Length 0 stands for undefined. */
function writeJson(writer: ByteWriter, value: object | undefined): void {
  const bytes = value === undefined ? EMPTY_BYTES : utf8(JSON.stringify(value));
  writer.shortBytes(bytes);
}

function readJson(reader: ByteReader, length = reader.u16()): unknown {
  return length === 0 ? undefined : parseJson(reader.bytes(length));
}

function actionOf(condition: Condition | undefined): SequencerAction {
  if (condition?.ifMatch?.length === 0) return "read";
  return isRepair(condition) ? "repair" : "write";
}

function writeContext(writer: ByteWriter, context: CausalContext): void {
  writer.u16(context.size);
  if (context.size > 0) writer.bytes(encodeContext(context));
}

function readContext(reader: ByteReader): CausalContext {
  const size = reader.u16();
  return size === 0 ? NOTHING_SEEN : decodeContext(reader.bytes(size * CONTEXT_ENTRY_BYTES));
}
