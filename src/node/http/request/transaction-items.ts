import { assert } from "../../../core/assert.ts";
import { KvError, excerpt } from "../../../core/errors.ts";
import { alternatives } from "../../../core/key-operations.ts";
import type {
  KeyAddress,
  TransactionOperation,
  TransactionWrite,
  WriteRequest,
} from "../../../ports/operations.ts";
import { BatchItemParser, isObject } from "./batch-items.ts";

// Parses the items in the bodies of `POST /v1/transaction` and `POST /v1/transaction/read`. Unlike in a batch, one
// invalid item rejects the whole request.

const KEY_FIELDS = ["bucket", "key", "key64"];
const CHECK_FIELDS = ["op", ...KEY_FIELDS, "ifMatch", "ifNoneMatch"];
/** The fields of each operation. They mean what they do in a batch, whose parser reads them. */
const FIELDS: ReadonlyMap<unknown, readonly string[]> = new Map([
  ["check", CHECK_FIELDS],
  [
    "put",
    [...CHECK_FIELDS, "value", "value64", "contentType", "contentEncoding", "ttl", "keepTtl"],
  ],
  ["delete", CHECK_FIELDS],
  ["increment", [...CHECK_FIELDS, "by", "min", "max", "ttl"]],
]);
/** Appended to the error for a field that a batch accepts, but a transaction does not. */
const ADVICE: ReadonlyMap<string, string> = new Map([
  ["writeId", "; send the transaction's write id in the header KV-Write-Id"],
  ["attempt", "; send the transaction's attempt in the header KV-Attempt"],
]);
/** The batch parser uses an item's position only to derive its write id, and these items have none of their own. */
const ANY_POSITION = 0;

/** @throws KvError with the operation's index in its message */
export function parseOperations(items: readonly unknown[]): TransactionOperation[] {
  return parseEach(items, "operation", (fields, parser) => {
    const { op } = fields;
    const known = FIELDS.get(op);
    if (known === undefined) {
      const names = alternatives([...FIELDS.keys()].map(String));
      const advice = op === "get" ? "; to read keys, use POST /v1/transaction/read" : "";
      throw new KvError("request-invalid", `the field 'op' must be ${names}${advice}`);
    }
    checkFields(fields, known, `op '${String(op)}'`);
    // A batch has no `check`. A delete has the same fields, so it is parsed as one, and only its condition is kept.
    const item = parser.parse(op === "check" ? { ...fields, op: "delete" } : fields, ANY_POSITION);
    assert(item.kind === "write", "only a get is a read");
    const { bucket, key, condition } = item;
    if (op !== "check") return { bucket, key, condition, write: writeOf(item) };
    if (condition !== undefined) return { bucket, key, condition };
    throw new KvError(
      "request-invalid",
      `a check needs ifMatch with an ETag, or "ifNoneMatch": "*" for an absent key`,
    );
  });
}

/** The keys of an atomic read. @throws KvError with the key's index in its message */
export function parseKeys(items: readonly unknown[]): KeyAddress[] {
  return parseEach(items, "key", (fields, parser) => {
    checkFields(fields, KEY_FIELDS, "a key");
    const { bucket, key } = parser.parse({ ...fields, op: "get" }, ANY_POSITION);
    return { bucket, key };
  });
}

type Fields = Readonly<Record<string, unknown>>;

/**
 * Puts the index of an invalid item into the error's message. It must not be in the error's data: to a client, `index`
 * there means that the transaction was rejected and no attempt of it has committed.
 */
function parseEach<T>(
  items: readonly unknown[],
  noun: string,
  parse: (fields: Fields, parser: BatchItemParser) => T,
): T[] {
  const parser = new BatchItemParser({ writeId: undefined, attempt: undefined }, {});
  return items.map((item, index) => {
    try {
      if (isObject(item)) return parse(item, parser);
      throw new KvError("request-invalid", 'it must be a JSON object, such as {"key": "a"}');
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      throw new KvError(error.code, `${noun} ${index}: ${error.message}`, error.data);
    }
  });
}

function checkFields(fields: Fields, known: readonly string[], owner: string): void {
  const name = Object.keys(fields).find((one) => !known.includes(one));
  if (name === undefined) return;
  throw new KvError(
    "parameter-invalid",
    `the field ${excerpt(name)} is not accepted: ${owner} takes ${known.join(", ")}${ADVICE.get(name) ?? ""}`,
  );
}

function writeOf({
  content,
  update,
  ttlSeconds,
  keepTtl,
  isPermanent,
}: Omit<WriteRequest, "timeoutMs">): TransactionWrite {
  if (content !== undefined) return { kind: "put", content, ttlSeconds, keepTtl, isPermanent };
  if (update?.kind !== "increment") return { kind: "delete" };
  return { kind: "increment", delta: update.delta, min: update.min, max: update.max, ttlSeconds };
}
