import { BATCH_BYTES_MAX, BATCH_ITEMS_MAX } from "../core/limits/batch-limits.ts";
import { base64, base64url, utf8, utf8Text } from "../core/encoding/bytes.ts";
import { KvError } from "../core/errors.ts";
import { parseBucketName, parseKey, parseWriteId } from "../core/ids.ts";
import { fieldsOf } from "../core/encoding/json-fields.ts";
import {
  isJsonObject,
  refusalOf,
  refusalOfProblem,
  textOf,
  type HttpResponse,
  type Refusal,
} from "./responses/response.ts";
import { quorumIn, readingOf, resultsOf, writtenOf } from "./responses/batch-results.ts";
import { checkGuards, checkOptions, shown } from "./arguments.ts";
import { BATCH_OPTIONS } from "./calls/option-names.ts";
import { contentOf, type Value } from "./calls/content.ts";
import type { ReadResult } from "./responses/reading.ts";
import {
  unappliedResult,
  type Counted,
  type Limited,
  type Touched,
  type WriteResult,
} from "./responses/results.ts";
import { finalError } from "./sending/retries.ts";
import type { BeginIncrement } from "./calls/increment-history.ts";
import { limitedOf } from "./calls/increment-call.ts";
import {
  EXPIRES_BY,
  RESTORE_START,
  UNLESS_LEASE,
  type DeleteOptions,
  type IncrementOptions,
  type PutOptions,
  type QuorumChoice,
  type RequestOptions,
  type TouchOptions,
} from "./calls/call-options.ts";
import { touchTtlOf } from "./calls/touch-call.ts";
import { keyBytes, targetOf } from "./calls/target.ts";
import { textBytes } from "./text-bytes.ts";
import type { KeyOperation } from "../core/key-operations.ts";
import { ANY_LEASE } from "../core/version/strong/condition.ts";

interface Keyed {
  readonly key: string | Uint8Array;
  /** Default `default`. */
  readonly bucket?: string | undefined;
}

/** One of up to 256 operations in a batch. `BatchOperation<Value>` also accepts values that are stored as JSON. */
export type BatchOperation<V extends Value = string | Uint8Array> =
  | ({ readonly op: "get"; readonly r?: QuorumChoice | undefined } & Keyed)
  | ({ readonly op: "delete" } & Keyed & Omit<DeleteOptions, OfWholeBatch>)
  | ({ readonly op: "put"; readonly value: V } & Keyed & Omit<PutOptions, OfWholeBatch | "wait">);

type OfWholeBatch = keyof RequestOptions | "session";

/** A touch or an increment in a batch. These have their own types, so that other batches cannot have their results. */
export type BatchUpdate =
  | ({ readonly op: "touch" } & Keyed & Omit<TouchOptions, OfWholeBatch>)
  | ({ readonly op: "increment" } & Keyed & Omit<IncrementOptions, OfWholeBatch>);

/** A touch of a key without a value is `absent`. */
export type BatchUpdateResult = Touched | Counted | Limited;

export type Operation = BatchOperation<Value> | BatchUpdate;

interface Failed {
  readonly kind: "failed";
  /** Use its `outcome` and `data.writeId` to retry safely. */
  readonly error: KvError;
}

/** The result of one operation. Operations succeed or fail independently. */
export type BatchResult =
  | ReadResult
  /** `attempts` counts the attempts of the whole batch. */
  | ({ readonly kind: "written" } & WriteResult)
  | Failed;

/** One operation in its wire format. */
export interface Item {
  readonly op: KeyOperation;
  readonly bucket?: string | undefined;
  readonly writeId?: string;
  readonly value64?: string;
  /** Set for each attempt, on writes. */
  attempt?: number;
  readonly [field: string]: unknown;
}

/** An operation, and how many attempts earlier calls may have made. */
export interface Pending {
  readonly item: Item;
  /** Identifies its key. */
  readonly path: string;
  readonly earlier: number;
}

interface BatchBodies {
  /**
   * Builds the request body for an attempt.
   * @throws KvError `batch-too-large`, on the first attempt only
   */
  readonly bodyOf: (attempt: number) => Uint8Array;
  /** The total size of the encoded values. */
  readonly bytes: number;
  /** Whether an earlier call may have sent one of the writes. */
  readonly isRetry: boolean;
  /** The operations as the latest attempt sent them. */
  readonly items: readonly Item[];
}

interface BatchModules {
  readonly mintWriteId: () => string;
  readonly beginIncrement: BeginIncrement;
}

type ReceivedWrite =
  | ({ readonly kind: "written" } & Omit<WriteResult, "attempts">)
  | Omit<Touched, "attempts">
  | Omit<Counted, "attempts">;

/** A result as the node sends it, without the number of attempts, which only the client knows. */
type ReceivedResult = ReadResult | ReceivedWrite | Limited | Failed;

export function isWritten(result: ReceivedResult): result is ReceivedWrite {
  return result.kind === "written" || result.kind === "touched" || result.kind === "counted";
}

/**
 * Validates the operations and gives every write a write id.
 * @throws KvError if there are too many operations, or a key, value, bucket or write id is invalid; nothing is sent
 */
export function pendingOf(
  operations: readonly Operation[],
  modules: BatchModules,
): readonly Pending[] {
  if (!Array.isArray(operations)) {
    throw new TypeError(`a batch takes a list of operations, not ${shown(operations)}`);
  }
  if (operations.length > BATCH_ITEMS_MAX) throw tooLarge(`${BATCH_ITEMS_MAX} operations`);
  return operations.map((operation) => {
    const item = itemOf(operation, modules);
    const path = targetOf(operation.key, operation.bucket, {});
    return { item, path, earlier: item.attempt === 2 || isMarkedRetry(operation) ? 1 : 0 };
  });
}

export function batchBodies(items: readonly Pending[]): BatchBodies {
  const bodyOf = (attempt: number): Uint8Array => {
    for (const { item, earlier } of items) if ("writeId" in item) item.attempt = earlier + attempt;
    const body = textBytes(JSON.stringify({ operations: items.map(({ item }) => item) }));
    if (attempt === 1 && body.length > BATCH_BYTES_MAX) throw tooLarge(`${BATCH_BYTES_MAX} bytes`);
    return body;
  };
  const bytes = items.reduce((sum, { item }) => sum + (item.value64?.length ?? 0), 0);
  const isRetry = items.some(({ earlier }) => earlier > 0);
  return { bodyOf, bytes, isRetry, items: items.map(({ item }) => item) };
}

function isMarkedRetry(operation: Operation): boolean {
  return operation.op !== "get" && operation.isRetry === true;
}

/** Checked locally: a node rejects an oversized body before reading all of it, and that response can get lost. */
function tooLarge(limit: string): KvError {
  return new KvError("batch-too-large", `the batch has more than ${limit}`);
}

/** The fields of an operation that are not options. */
const PARTS = ["op", "key", "value"];

/** @throws TypeError for an unknown operation or option */
function checkOperation(operation: { readonly op: KeyOperation }): void {
  const { op } = operation;
  if (!Object.hasOwn(BATCH_OPTIONS, op)) {
    throw new TypeError(
      `an operation's op must be get, put, delete, touch or increment, not ${shown(op)}`,
    );
  }
  checkOptions(operation, BATCH_OPTIONS[op], PARTS);
}

/** Object literals without spreads, because this runs for every row of an import. */
function itemOf(operation: Operation, { mintWriteId, beginIncrement }: BatchModules): Item {
  checkOperation(operation);
  const { op } = operation;
  const bytes = parseKey(keyBytes(operation.key));
  const key = typeof operation.key === "string" ? operation.key : utf8Text(bytes);
  const key64 = key === undefined ? base64url(bytes) : undefined;
  const bucket = operation.bucket === undefined ? undefined : parseBucketName(operation.bucket);
  if (op === "get") return { op, bucket, key, key64, r: operation.r };
  checkGuards(operation);
  const { ifMatch } = operation;
  const writeId = parseWriteId(operation.writeId ?? mintWriteId());
  if (op === "touch")
    return { op, bucket, key, key64, writeId, ifMatch, ttl: touchTtlOf(operation) };
  if (op === "increment") {
    const ttl = operation.ttlSeconds;
    const { after, isRetry } = beginIncrement(operation, writeId);
    const attempt = isRetry ? 2 : 1;
    // JSON would turn NaN and Infinity into null, which hides them from the error message.
    const [by, min, max] = [operation.by, operation.min, operation.max].map((n) => n?.toString());
    return { op, bucket, key, key64, writeId, ifMatch, by, min, max, ttl, after, attempt };
  }
  const { w, durability, context, [RESTORE_START]: restoreStart } = operation;
  const ifNoneMatch = operation[UNLESS_LEASE] === true ? ANY_LEASE : undefined;
  if (op === "delete")
    return {
      op,
      bucket,
      key,
      key64,
      w,
      durability,
      writeId,
      context,
      ifMatch,
      ifNoneMatch,
      restoreStart,
    };
  const { body, contentType } = contentOf(operation.value, operation.contentType);
  return {
    op,
    bucket,
    key,
    key64,
    w,
    durability,
    writeId,
    context,
    ifMatch,
    restoreStart,
    ifNoneMatch: operation.ifAbsent === true ? "*" : ifNoneMatch,
    value64: base64(typeof body === "string" ? textBytes(body) : body),
    contentType,
    contentEncoding: operation.contentEncoding ?? undefined,
    ttl: operation.ttlSeconds,
    expiresBy: operation[EXPIRES_BY],
    keepTtl: operation.keepTtl === true ? true : undefined,
    lease: operation.lease === true ? true : undefined,
  };
}

export function interpretBatch(
  response: HttpResponse,
  items: readonly Item[],
): { readonly value: readonly ReceivedResult[] } | Refusal {
  const results = resultsOf(response, items.length);
  const value = results && items.map((sent, at) => resultOf(results[at], sent));
  const isValid = value?.every((result) => result !== undefined) === true;
  return isValid ? { value } : refusalOf(response);
}

/** @returns undefined if the item is not a valid result. */
function resultOf(item: unknown, sent: Item): ReceivedResult | undefined {
  const { op } = sent;
  if (!isJsonObject(item)) return undefined;
  const { status } = item;
  if (typeof status !== "number") return undefined;
  const [writeId, quorum] = [textOf(item["writeId"]), quorumIn(item)];
  if (status < 300 && op !== "get" && writeId !== undefined && quorum !== undefined) {
    const [etag, expiresAt] = [textOf(item["etag"]), textOf(item["expiresAt"])];
    if (op === "touch") return { kind: "touched", writeId, etag, quorum, expiresAt };
    if (op !== "increment") {
      return Object.assign({ kind: "written", writeId } as const, writtenOf(item, quorum));
    }
    const value = Number(textOf(item["value"]));
    return { kind: "counted", value, writeId, etag, quorum, expiresAt };
  }
  const reading = readingOf(item, { bytesOf: utf8, timeOf: (time) => time });
  if (reading !== undefined && op === "get") return reading;
  const problem = fieldsOf(item["error"]);
  if (problem === undefined) return undefined;
  const { error } = refusalOfProblem(problem, status);
  return unappliedOf(error, sent, reading);
}

/** @param reading `absent` if the error is `key-not-found` */
export function unappliedOf(
  error: KvError,
  sent: Item,
  reading: ReadResult | undefined,
): ReceivedResult {
  if (sent.writeId === undefined) return { kind: "failed", error };
  const { writeId = sent.writeId } = error.data;
  // A node can reject an operation before it looks at the attempt number, for example for its user's rights.
  const mayBeApplied = (sent.attempt ?? 1) > 1 || error.outcome === "unknown";
  const unapplied = reading ?? limitedOf(error);
  if (unapplied !== undefined) return unappliedResult(unapplied, { mayBeApplied, writeId });
  const about = { writes: true, mayBeApplied, writeId };
  return { kind: "failed", error: finalError(error, about) };
}
