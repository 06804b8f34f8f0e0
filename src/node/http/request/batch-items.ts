import { DEFAULT_BUCKET } from "../../../core/buckets/bucket.ts";
import { fromBase64, fromBase64url } from "../../../core/encoding/bytes.ts";
import { hash64 } from "../../../core/encoding/hash.ts";
import { fieldsOf, jsonOf } from "../../../core/encoding/json-fields.ts";
import { hasMoreJsonParts } from "../../../core/encoding/json-parts.ts";
import { KvError, excerpt } from "../../../core/errors.ts";
import {
  parseBucketName,
  parseKey,
  parseWriteId,
  WRITE_ID_LENGTH_MAX,
  type WriteId,
} from "../../../core/ids.ts";
import { BATCH_ITEMS_MAX } from "../../../core/limits/batch-limits.ts";
import type { Content } from "../../../core/version/version.ts";
import type { BatchItem, RequestArrival, Traced } from "../../../ports/operations.ts";
import { checkLeaseCondition, parseCondition } from "./conditions.ts";
import { checkContentHeader } from "../../../core/version/content-header.ts";
import { parseAttempt } from "./headers.ts";
import { parseInteger, parseQuery, type Parameters } from "./parameters.ts";
import { touchOf, incrementOf, type Attempts } from "./updates.ts";
import {
  alternatives,
  isKeyOperation,
  KEY_OPERATION_NAMES,
  KEY_OPERATIONS,
  type KeyOperation,
} from "../../../core/key-operations.ts";
import type { Update } from "../../../core/version/update.ts";
import type { WriteFields } from "../../../core/version/client-write.ts";

/** A write names all of its fields, so that none is forgotten here. */
type ParsedItem = BatchItem & ({ readonly kind: "read" } | WriteFields);

// Parses the JSON body of `POST /v1/batch`. An operation's options are turned into the query string of the equivalent
// single request and parsed as that, so that both have the same rules and errors.
//
// An operation can have its own write id and attempt number, or inherit those of the batch. The batch's may come from
// the client, or from a proxy such as HAProxy, which generates an id if there is none.

const PUT_FIELDS = ["value", "value64", "contentType", "contentEncoding"] as const;
const WRITE_FIELDS = ["writeId", "attempt", "context", "ifMatch", "ifNoneMatch"] as const;
/** The fields of an operation that a single request does not have in its query. */
const NON_QUERY_FIELDS: Readonly<Record<KeyOperation, readonly string[]>> = {
  get: ["op", "bucket", "key", "key64"],
  put: ["op", "bucket", "key", "key64", ...WRITE_FIELDS, ...PUT_FIELDS],
  delete: ["op", "bucket", "key", "key64", ...WRITE_FIELDS],
  touch: ["op", "bucket", "key", "key64", ...WRITE_FIELDS],
  increment: ["op", "bucket", "key", "key64", ...WRITE_FIELDS, "by", "after"],
};
const KEY = { name: "key", encoding: "unpadded base64url", decode: fromBase64url };
const VALUE = { name: "value", encoding: "base64", decode: fromBase64 };
const QUORUM_FORM = "a number of replicas, or 'one', 'quorum' or 'all'";
const QUERY_FORMS: Readonly<Record<string, string>> = {
  r: QUORUM_FORM,
  w: QUORUM_FORM,
  durability: "sync or async",
  ttl: "a number of seconds",
  keepTtl: "true or false",
  expiresBy: "an integer",
  lease: "true or false",
  restoreStart: "an integer",
  by: "an integer",
  min: "an integer",
  max: "an integer",
};
/** An object from `JSON.parse`. No known field has the name of an inherited property. */
type Fields = Readonly<Record<string, unknown> & Partial<Record<FieldName, unknown>>>;
type FieldName =
  | (typeof PUT_FIELDS | typeof WRITE_FIELDS)[number]
  | "op"
  | "bucket"
  | "key"
  | "key64"
  | "by"
  | "after";
/** The longest write id of a batch that leaves room for the suffix `:POSITION`. A longer one is hashed. */
const ID_PREFIX_LENGTH_MAX = WRITE_ID_LENGTH_MAX - `:${BATCH_ITEMS_MAX - 1}`.length;

/**
 * Bounds the work of `JSON.parse`, which blocks the event loop, before the operations can be counted. Each `,`, `:`,
 * `[` and `{` outside a string begins a part. A put with every field has 35, so 64 per operation is ample.
 */
const JSON_PARTS_MAX = 64 * BATCH_ITEMS_MAX;

/**
 * The array in a body of the form `{"FIELD": [...]}`, of a batch or a transaction.
 * @throws KvError `request-invalid`, `batch-too-large`
 */
export function itemsOf(
  body: Uint8Array,
  { what, field, max }: { what: string; field: string; max: number },
): readonly unknown[] {
  const tooMany = `the ${what} has more than ${max} ${field}`;
  // A part takes at least one byte, so a short body need not be scanned.
  if (body.length > JSON_PARTS_MAX && hasMoreJsonParts(body, JSON_PARTS_MAX))
    throw new KvError("batch-too-large", `${tooMany}, or more fields than they can have`);
  const json = jsonOf(body);
  if (json === undefined) throw new KvError("request-invalid", "the body is not JSON");
  const fields = fieldsOf(json);
  const items: unknown = fields?.get(field);
  if (!Array.isArray(items) || fields?.size !== 1)
    throw new KvError("request-invalid", `the body must have the form {"${field}": [...]}`);
  if (items.length > max) throw new KvError("batch-too-large", tooMany);
  return items;
}

/** The `KV-Write-Id` and `KV-Attempt` of a batch, undefined where the header is absent, and how it arrived. */
interface BatchHeaders {
  readonly writeId: WriteId | undefined;
  readonly attempt: number | undefined;
  /** The client sent the batch after this instant of this node's clock, which limits the age of its writes. */
  readonly sentAfter?: number | undefined;
  /** When this node received the batch, and whether it may have been delayed before that. */
  readonly arrival?: RequestArrival | undefined;
}

/**
 * Parses the operations of one batch. Their fields correspond to the path, query, headers and body of a single request.
 */
export class BatchItemParser {
  readonly #traced: Traced;
  readonly #batchAttempt: number | undefined;
  readonly #sentAfter: number | undefined;
  readonly #arrival: RequestArrival | undefined;
  readonly #idPrefix: string | undefined;
  /** The previous operation's options, which the next one usually repeats. */
  #last: { op: KeyOperation; query: string; parameters: Parameters } | undefined;

  constructor({ writeId, attempt, sentAfter, arrival }: BatchHeaders, traced: Traced) {
    this.#traced = traced;
    this.#batchAttempt = attempt;
    this.#sentAfter = sentAfter;
    this.#arrival = arrival;
    const isLong = writeId !== undefined && writeId.length > ID_PREFIX_LENGTH_MAX;
    this.#idPrefix = isLong ? hash64(writeId) : writeId;
  }

  /** @throws KvError the error that the single request would get */
  parse(operation: unknown, position: number): ParsedItem {
    if (!isObject(operation)) {
      throw new KvError("request-invalid", "an operation must be a JSON object");
    }
    const op = opOf(operation);
    const parameters = this.#parametersOf(operation, op);
    const bucket = parseBucketName(textOf("bucket", operation.bucket) ?? DEFAULT_BUCKET);
    const key = parseKey(
      bytesOf(KEY, textOf("key", operation.key), textOf("key64", operation.key64)),
    );
    const { requestId, traceparent, span, user } = this.#traced;
    if (op === "get") {
      return { kind: "read", bucket, key, r: parameters.r, requestId, traceparent, span, user };
    }
    const ownId = textOf("writeId", operation.writeId);
    const ownAttempt = ownAttemptOf(operation);
    const writeId = ownId ?? this.#derivedId(op, ownAttempt, position);
    const attempt = this.#effectiveAttempt(ownId, ownAttempt);
    const condition = parseCondition({
      ifMatch: textOf("ifMatch", operation.ifMatch),
      ifNoneMatch: textOf("ifNoneMatch", operation.ifNoneMatch),
    });
    checkLeaseCondition(parameters.lease, condition);
    return {
      kind: "write",
      bucket,
      key,
      content: op === "put" ? contentOf(operation) : undefined,
      update: updateOf(op, operation, parameters, { writeId, attempt }),
      w: parameters.w,
      durability: parameters.durability,
      restoreStart: parameters.restoreStart,
      ttlSeconds: parameters.ttlSeconds,
      keepTtl: parameters.keepTtl,
      isPermanent: op === "put" && parameters.removesTtl ? true : undefined,
      expiresBy: parameters.expiresBy,
      mustNotGrow: undefined,
      writeId: writeId === undefined ? undefined : parseWriteId(writeId),
      attempt: attempt ?? 1,
      sentAfter: this.#sentAfter,
      arrival: this.#arrival,
      context: textOf("context", operation.context),
      condition,
      lease: parameters.lease,
      requestId,
      traceparent,
      span,
      user,
    };
  }

  #parametersOf(fields: Fields, op: KeyOperation): Parameters {
    const query = queryOf(fields, op);
    if (this.#last?.op !== op || this.#last.query !== query) {
      this.#last = { op, query, parameters: parseQuery(query, op) };
    }
    return this.#last.parameters;
  }

  /**
   * The write id of an operation that has none: the batch's id and the position. Every release must derive the same id,
   * because a retry can reach a node of another release.
   */
  #derivedId(
    op: KeyOperation,
    ownAttempt: number | undefined,
    position: number,
  ): string | undefined {
    // An increment whose own `attempt` marks it as a retry gets none, so `incrementOf` rejects it. A proxy may have
    // generated the batch's id just now, and under a new id the increment would count twice. A retry of the whole batch
    // is different: its id comes with its attempt number.
    if (op === "increment" && (ownAttempt ?? 1) >= 2) return undefined;
    return this.#idPrefix === undefined ? undefined : `${this.#idPrefix}:${position}`;
  }

  /**
   * The higher of the operation's own attempt number and that of the batch. undefined: unknown. That differs from 1
   * only for an increment with a write id, which is then treated as a possible retry.
   */
  #effectiveAttempt(ownId: string | undefined, own: number | undefined): number | undefined {
    const ofBatch = this.#batchAttempt;
    if (ofBatch === undefined) return own;
    // Attempt 1 of the batch says only that the batch's id is new. An operation's own id may have been used before.
    if (ofBatch === 1 && this.#idPrefix !== undefined && ownId !== undefined) return own;
    return Math.max(own ?? 1, ofBatch);
  }
}

export function isObject(json: unknown): json is Fields {
  return typeof json === "object" && json !== null && !Array.isArray(json);
}

function opOf({ op }: Fields): KeyOperation {
  if (isKeyOperation(op)) return op;
  throw new KvError(
    "request-invalid",
    `the field 'op' of an operation must be ${alternatives(KEY_OPERATION_NAMES)}`,
  );
}

function ownAttemptOf({ attempt }: Fields): number | undefined {
  if (attempt === undefined || attempt === 1) return attempt;
  // The empty string makes anything but a number fail with the usual error.
  return parseAttempt("attempt", typeof attempt === "number" ? String(attempt) : "");
}

function updateOf(
  op: Exclude<KeyOperation, "get">,
  { by = 1, after }: Fields,
  parameters: Parameters,
  { writeId, attempt }: Omit<Attempts, "after">,
): Update | undefined {
  if (op === "put" || op === "delete") return undefined;
  if (op === "touch") return touchOf(parameters);
  op satisfies "increment";
  const { min, max } = parameters;
  const increment = parseInteger("by", queryValueOf("by", by));
  // `after` is an ETag that the client saw before its first attempt. It limits how far back that attempt can be.
  return incrementOf({ increment, min, max }, { writeId, attempt, after: textOf("after", after) });
}

/**
 * A field's value as the text of a query parameter. The pattern keeps out `&`, `=` and anything that needs escaping.
 */
function queryValueOf(name: string, value: unknown): string {
  const isBooleanOption = (name === "lease" || name === "keepTtl") && typeof value === "boolean";
  const text = typeof value === "number" || isBooleanOption ? String(value) : value;
  if (typeof text === "string" && /^[a-z0-9.-]{1,24}$/.test(text)) return text;
  throw new KvError(
    "parameter-invalid",
    `the field '${name}' must be ${QUERY_FORMS[name]}, not ${JSON.stringify(value).slice(0, 80)}`,
  );
}

/** The query string of the equivalent single request. Every field is checked, so that none is ignored. */
function queryOf(fields: Fields, op: KeyOperation): string {
  const known = NON_QUERY_FIELDS[op];
  const ofQuery: readonly string[] = KEY_OPERATIONS[op].batchQuery;
  let query = "";
  for (const name of Object.keys(fields)) {
    if (known.includes(name)) continue;
    if (!ofQuery.includes(name)) {
      throw new KvError(
        "parameter-invalid",
        `the field ${excerpt(name)} is not accepted: ${/^[aeiou]/.test(op) ? "an" : "a"} ${op} takes ${[...known, ...ofQuery].join(", ")}`,
      );
    }
    const value = fields[name];
    // `"ttl": null` is the query's `ttl=none`.
    const word = name === "ttl" && value === null ? "none" : queryValueOf(name, value);
    query += `${query === "" ? "" : "&"}${name}=${word}`;
  }
  return query;
}

function contentOf(fields: Fields): Content {
  const contentType = textOf("contentType", fields.contentType);
  const contentEncoding = textOf("contentEncoding", fields.contentEncoding);
  if (contentType !== undefined) checkContentHeader("contentType", contentType);
  if (contentEncoding !== undefined) checkContentHeader("contentEncoding", contentEncoding);
  const value = bytesOf(VALUE, textOf("value", fields.value), textOf("value64", fields.value64));
  return { value, contentType, contentEncoding };
}

/** The bytes of a field that is given either as text, which becomes UTF-8, or encoded. */
function bytesOf(
  { name, encoding, decode }: typeof KEY,
  text: string | undefined,
  encoded: string | undefined,
): Uint8Array {
  if ((text === undefined) === (encoded === undefined)) {
    throw new KvError(
      "request-invalid",
      `exactly one of the fields '${name}' and '${name}64' must be given`,
    );
  }
  if (text !== undefined) {
    // UTF-8 cannot encode a lone surrogate: it would silently become U+FFFD. `Buffer.from` is used because it allocates
    // from a pool, unlike `TextEncoder`.
    if (text.isWellFormed()) return Buffer.from(text);
    throw new KvError(
      "request-invalid",
      `the field '${name}' is not valid Unicode; send arbitrary bytes in '${name}64'`,
    );
  }
  const bytes = decode(encoded ?? "");
  if (bytes !== undefined) return bytes;
  throw new KvError("request-invalid", `the field '${name}64' is not valid ${encoding}`);
}

function textOf(name: string, value: unknown): string | undefined {
  if (value === undefined || typeof value === "string") return value;
  throw new KvError("request-invalid", `the field '${name}' must be a string`);
}
