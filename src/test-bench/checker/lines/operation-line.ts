import { isOfLock, type CollectionOperation } from "../collection-operation.ts";
import {
  isOfCollection,
  isOfTransactions,
  TRANSACTION_KINDS,
  type AnyOperation,
  type Causality,
  type Operation,
  type Present,
  type SeenSibling,
} from "../history.ts";
import type { LineReader } from "./line-reader.ts";
import {
  contradictionOfTransaction,
  transactionDetails,
  transactionDetailsOf,
} from "./transaction-line.ts";

const TYPES = { ok: "ok", "not-applied": "fail", unknown: "info" } as const;
const KINDS = [
  "put",
  "delete",
  "get",
  "add",
  "read",
  "acquire",
  "release",
  ...TRANSACTION_KINDS,
] as const;
const OUTCOMES = { ok: "ok", fail: "not-applied", info: "unknown" } as const;

/** One line for one operation, so that a harness can write while it runs. */
export function operationLine(operation: AnyOperation): string {
  return JSON.stringify(operationFields(operation));
}

/** The fields of the operation's line, in order. Those that are undefined are left out of the line. */
export function operationFields(operation: AnyOperation): object {
  const { client, key, call, outcome } = operation;
  const [value, rest] = isOfTransactions(operation)
    ? [operation.writeId, transactionDetails(operation)]
    : isOfCollection(operation)
      ? [operation.value, collectionDetails(operation)]
      : [operation.version, details(operation)];
  return {
    process: client,
    key,
    op: operation.kind,
    value: value ?? null,
    call,
    return: operation.end ?? null,
    type: TYPES[outcome],
    node: operation.node ?? null,
    error: operation.error ?? null,
    ...rest,
  };
}

function collectionDetails(operation: CollectionOperation): object {
  if (isOfLock(operation)) return { token: operation.token, ttl: operation.ttl };
  return { ...operation.sizes, ...(operation.kind === "add" && { result: operation.result }) };
}

function details({
  timestamp,
  expiresAt,
  expires,
  expired,
  n,
  r,
  w,
  durability,
  mode,
  inSession,
  causality,
  condition,
  found,
}: Operation): object {
  return {
    stamp: timestamp,
    expiresAt,
    expires: expires || undefined,
    expired: expired || undefined,
    n,
    r,
    w,
    durability,
    mode,
    inSession,
    causality: causality && causalityFields(causality),
    condition: condition && lineFields(condition),
    found: found && lineFields(found),
  };
}

function causalityFields({ siblings, ...causality }: Causality): object {
  return siblings.length === 0
    ? causality
    : { ...causality, siblings: siblings.map(siblingFields) };
}

export function siblingFields(sibling: SeenSibling): object {
  return { ...lineFields(sibling), expired: sibling.expired || undefined };
}

/** History files call the timestamp "stamp". The fields keep their order. */
export function lineFields(fields: Present): object {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [name === "timestamp" ? "stamp" : name, value]),
  );
}

/** The line's operation, or what is wrong with it. */
export function operationOf(reader: LineReader): AnyOperation | { readonly problem: string } {
  const op = reader.oneOf("op", KINDS);
  const common = {
    client: reader.integer("process", { least: 0 }),
    key: reader.text("key"),
    call: reader.integer("call", { least: 0 }),
    end: reader.integerOrNull("return", { least: 0 }),
    outcome: OUTCOMES[reader.oneOf("type", ["ok", "fail", "info"])],
    node: reader.textOrNull("node"),
    error: reader.textOrNull("error"),
  } as const;
  const operation =
    op === "add" || op === "read" || op === "acquire" || op === "release"
      ? collectionOperation(reader, { op, common })
      : op === "put" || op === "delete" || op === "get"
        ? registerOperation(reader, { op, common })
        : { ...common, kind: op, ...transactionDetailsOf(reader) };
  const problem = reader.problem() ?? contradiction(operation);
  return problem === undefined ? operation : { problem };
}

type Common = Pick<AnyOperation, "client" | "key" | "call" | "end" | "outcome" | "node" | "error">;

function registerOperation(
  reader: LineReader,
  { op, common }: { op: Operation["kind"]; common: Common },
): Operation {
  const n = reader.integer("n", { least: 1 });
  return {
    ...common,
    kind: op,
    version: reader.textOrNull("value"),
    timestamp: reader.numberOrNone("stamp"),
    expiresAt: reader.integerOrNone("expiresAt"),
    expires: reader.booleanOr("expires", false) || undefined,
    expired: reader.booleanOr("expired", false),
    n,
    r: reader.integer("r", { least: 1, most: n }),
    w: reader.integer("w", { least: 1, most: n }),
    durability: reader.oneOf("durability", ["sync", "async"]),
    mode: reader.has("mode") ? reader.oneOf("mode", ["lww", "strong"] as const) : undefined,
    inSession: reader.booleanOr("inSession", false) || undefined,
    causality: reader.objectOrNone("causality", causalityOf),
    condition: reader.objectOrNone("condition", presentOf),
    found: reader.objectOrNone("found", presentOf),
  };
}

function presentOf(reader: LineReader): Present {
  return { version: reader.textOrNone("version"), timestamp: reader.numberOrNone("stamp") };
}

function collectionOperation(
  reader: LineReader,
  { op, common }: { op: CollectionOperation["kind"]; common: Common },
): CollectionOperation {
  if (op === "acquire" || op === "release") {
    const ttl = op === "acquire" ? reader.integer("ttl", { least: 1 }) : undefined;
    const token = reader.integerOrNone("token");
    return { ...common, kind: op, value: reader.text("value"), token, ttl };
  }
  const result = op === "add" && reader.has("result") && { result: reader.integerOrNone("result") };
  const sized = reader.has("n") || reader.has("r") || reader.has("w");
  const sizes = sized ? sizesOf(reader) : undefined;
  return op === "add"
    ? { ...common, kind: op, value: reader.textOrInteger("value"), sizes, ...result }
    : { ...common, kind: op, value: reader.textsIntegerOrNull("value"), sizes };
}

function sizesOf(reader: LineReader): CollectionOperation["sizes"] {
  const n = reader.integer("n", { least: 1 });
  const [r, w] = [
    reader.integer("r", { least: 1, most: n }),
    reader.integer("w", { least: 1, most: n }),
  ];
  return { n, r, w };
}

function causalityOf(reader: LineReader): Causality {
  return {
    blindWrites: reader.oneOf("blindWrites", ["overwrite", "sibling", "refuse"]),
    siblingsMax: reader.integer("siblingsMax", { least: 1 }),
    sent: reader.textOrNone("sent"),
    context: reader.textOrNone("context"),
    siblings: reader.objectsOrNone("siblings", siblingOf) ?? [],
  };
}

export function siblingOf(reader: LineReader): SeenSibling {
  return {
    version: reader.text("version"),
    dot: reader.text("dot"),
    timestamp: reader.number("stamp"),
    expiresAt: reader.integerOrNone("expiresAt"),
    expired: reader.booleanOr("expired", false),
  };
}

/** Describes a contradiction between the operation's fields, if there is one. */
function contradiction(operation: AnyOperation): string | undefined {
  const { call, end, outcome } = operation;
  if (end !== undefined && end < call) return "return is before call";
  if (outcome === "ok" && end === undefined) return "type ok needs a return";
  if (isOfTransactions(operation)) return contradictionOfTransaction(operation);
  switch (operation.kind) {
    case "put":
    case "delete":
      return contradictionOfWrite(operation);
    case "get":
      return contradictionOfGet(operation);
    case "read":
      if (outcome !== "ok" && operation.value !== undefined) {
        return "a read without a response must not have a value";
      }
      return outcome === "ok" && operation.value === undefined
        ? "a read with a response needs a value"
        : undefined;
    case "add":
      return outcome !== "ok" && operation.result !== undefined
        ? "result needs type ok"
        : undefined;
    case "acquire":
      return (outcome === "ok") === (operation.token !== undefined)
        ? undefined
        : "an acquire has a token if and only if its type is ok";
    case "release":
      return undefined;
  }
}

function contradictionOfWrite({
  kind,
  version,
  end,
  outcome,
  expired,
  causality,
  condition,
  found,
}: Operation): string | undefined {
  if (version === undefined) return `a ${kind} needs a value`;
  if (found !== undefined) {
    if (condition === undefined) return "found needs a condition";
    if (outcome === "ok") return `found is only for a ${kind} that was rejected`;
    if (end === undefined) return "found needs a return";
  }
  if (expired) return `a ${kind} does not expire`;
  if (causality !== undefined && causality.siblings.length > 0) {
    return `a ${kind} must not list siblings`;
  }
  return undefined;
}

function contradictionOfGet({
  version,
  outcome,
  timestamp,
  expired,
  causality,
  condition,
  found,
}: Operation): string | undefined {
  if (condition !== undefined || found !== undefined) return "a get has no condition";
  if (causality?.sent !== undefined) return "a get sends no context";
  if (causality !== undefined && version !== undefined) {
    return "a get of siblings has no value of its own";
  }
  if (outcome !== "ok" && version !== undefined)
    return "a get without a response must not have a value";
  if (version === undefined && timestamp !== undefined) return "a stamp needs a value";
  if (version === undefined && expired) return "an expired get needs a value";
  return undefined;
}
