import type { Durability } from "../../../core/buckets/bucket.ts";
import { EMPTY_BYTES, latin1Text } from "../../../core/encoding/bytes.ts";
import { integerOf } from "../../../core/encoding/integer-text.ts";
import { KvError, excerpt } from "../../../core/errors.ts";
import { MOMENT_FORM, momentOf, type Moment } from "../../../core/key-history/moment.ts";
import { KEY_BYTES_MAX, type Key } from "../../../core/ids.ts";
import { isKeyOperation, KEY_OPERATIONS, type KeyOperation } from "../../../core/key-operations.ts";
import { DELIMITER_BYTES_MAX } from "../../../core/listing/folders.ts";
import { PARTITION_COUNT, type ListShard } from "../../../core/partition.ts";
import { TTL_FORM, ttlSecondsOf } from "../../../core/version/ttl-text.ts";
import { DEBUG_SECONDS_MAX, debugSecondsOf } from "../../../ports/debug.ts";
import { LIST_LIMIT_MAX, type QuorumChoice } from "../../../ports/operations.ts";
import { queryBytes } from "./target.ts";

// Parses the query parameters of all routes. Each kind of request has a list of the parameters that it takes, and any
// other is rejected, so that a misspelt one is never silently ignored.

/** The query parameters of all routes. Those that a request does not take have their defaults. */
export interface Parameters {
  readonly r: QuorumChoice | undefined;
  readonly w: QuorumChoice | undefined;
  readonly timeoutMs: number | undefined;
  readonly durability: Durability | undefined;
  readonly ttlSeconds: number | undefined;
  /** For a put: the key's value, if it has one, passes its expiry on. */
  readonly keepTtl?: true | undefined;
  /** For a batch: whether the operations on one key run in their order. Default true. */
  readonly ordered?: boolean | undefined;
  /** For a put: its TTL ends by this time, in Unix milliseconds. */
  readonly expiresBy?: number | undefined;
  readonly restoreStart?: number | undefined;
  /** `ttl=none`, for a put, or for a touch, the write that changes only a value's TTL. */
  readonly removesTtl: boolean;
  /** For a counter: the number to add, and the bounds of the result. */
  readonly increment: number | undefined;
  readonly min: number | undefined;
  readonly max: number | undefined;
  /** Selects one of a key's siblings. */
  readonly version: string | undefined;
  readonly explain: ExplainChoice | undefined;
  /** For a read: a long poll, until there is a change. For a put: wait until the key has no value, as for a lock. */
  readonly wait: boolean;
  /** For a conditional put: its TTL is an exclusive lease. */
  readonly lease: boolean;
  /** For the change feed: the cursor to resume from, or `now`. For a mirror's recent keys and the history: a time. */
  readonly since: string | undefined;
  /** For a get or a listing: reads the history at this moment. */
  readonly at?: Moment | undefined;
  /** For the history: one key. */
  readonly key?: Key | undefined;
  /** For a purge: of the whole bucket. */
  readonly all?: true | undefined;
  /** The key prefix, as bytes. */
  readonly prefix: Uint8Array | undefined;
  /** For a listing: the bytes that end a folder's name. */
  readonly delimiter?: Uint8Array | undefined;
  /** For a listing: one of several disjoint parts of the bucket, so that clients can list them in parallel. */
  readonly segment?: ListShard | undefined;
  /** For a listing: like `start`, but only for the first page of an ascending listing. */
  readonly from: Key | undefined;
  /** For a listing: its inclusive lower and exclusive upper bound. Clients repeat them with each cursor. */
  readonly start: Key | undefined;
  readonly end: Key | undefined;
  readonly reverse: boolean;
  readonly limit: number | undefined;
  readonly cursor: string | undefined;
  /** For a mirror's differences: the last key of the previous page, as base64url. */
  readonly after: string | undefined;
  /** Include each key's value, or its metadata. */
  readonly values: boolean;
  readonly metadata: boolean;
  /** For a listing: return only the number of keys. */
  readonly count?: boolean;
  /** For removing a member: it is permanently dead. */
  readonly dead: boolean;
  readonly acceptDataLoss: boolean;
  /** The length of a profile or an activity measurement. */
  readonly seconds: number | undefined;
}

/** `all`: what each replica stores; `placement`: which members are the replicas, without querying them. */
type ExplainChoice = "all" | "placement";

/** The query parameters of each kind of request, except the key operations, which have theirs in `KEY_OPERATIONS`. */
const QUERY_NAMES = {
  explain: ["explain", "timeout"],
  changes: ["prefix", "since", "limit", "values", "wait", "timeout"],
  stream: ["prefix", "since", "values"],
  // Requests that read or change the cluster configuration.
  config: ["timeout"],
  removal: ["timeout", "dead", "acceptDataLoss"],
  batch: ["timeout", "ordered"],
  transaction: ["timeout"],
  measurement: ["seconds"],
  list: [
    "prefix",
    "delimiter",
    "from",
    "start",
    "end",
    "reverse",
    "segment",
    "limit",
    "cursor",
    "values",
    "metadata",
    "count",
    "r",
    "timeout",
    "at",
  ],
  pastGet: ["at", "timeout"],
  pastList: ["at", "prefix", "limit", "cursor", "values", "metadata", "timeout"],
  history: ["key", "prefix", "since", "limit", "cursor", "values", "timeout"],
  purge: ["key", "prefix", "all", "cursor", "timeout"],
  differences: ["after", "timeout"],
  recent: ["since", "after", "timeout"],
  plain: [],
} as const;
/** For the booleans that people mistake for durations. */
const DURATION_ADVICE: ReadonlyMap<string, string> = new Map([
  ["wait", ": use timeout to set how long to wait"],
  ["lease", ": use ttl to set its length, as in ?lease&ttl=10"],
]);
/**
 * As milliseconds this is in 1973, and as seconds in the year 5138. So a lower number is in the wrong unit, or is a
 * duration, and would replace the key's value with one that has already expired.
 */
const EXPIRES_BY_MIN = 100_000_000_000;
/** The `version` of a sibling: the writer's id, a hyphen, and the timestamp. */
const DOT = /^[0-9a-f]{24}-[0-9a-z]{1,11}$/;

type RequestKind = KeyOperation | keyof typeof QUERY_NAMES;

const DEFAULTS = parametersOf("", "plain");

/** The latest query of each kind, parsed. It is usually repeated, because a client sends the same timeout each time. */
const lastQueries = new Map<RequestKind, { readonly query: string; readonly parsed: Parameters }>();

/** @throws KvError `parameter-invalid` naming the parameter */
export function parseQuery(query: string, kind: RequestKind): Parameters {
  if (query === "") return DEFAULTS;
  const last = lastQueries.get(kind);
  if (last?.query === query) return last.parsed;
  const parsed = parametersOf(query, kind);
  lastQueries.set(kind, { query, parsed });
  return parsed;
}

/** For a wait before the route has parsed the query. The route then rejects an invalid timeout. */
export function uncheckedTimeoutOf(url: string): number | undefined {
  return Number(/[?&]timeout=(\d+)/.exec(url)?.[1]) || undefined;
}

function parametersOf(query: string, kind: RequestKind): Parameters {
  const values = splitQuery(query, kind);
  const removesTtl = (kind === "touch" || kind === "put") && values.get("ttl") === "none";
  if (removesTtl) checkPermanent(values);
  return {
    r: parseQuorum("r", values.get("r")),
    w: parseQuorum("w", values.get("w")),
    timeoutMs: parseTimeout(values.get("timeout")),
    durability: parseDurability(values.get("durability")),
    ttlSeconds: removesTtl ? undefined : parseTtl(values.get("ttl")),
    keepTtl: parseKeepTtl(values),
    ordered: values.has("ordered") ? parseSwitch("ordered", values.get("ordered")) : undefined,
    expiresBy: parseExpiresBy(values),
    removesTtl,
    restoreStart: parseInteger("restoreStart", values.get("restoreStart")),
    increment: parseInteger("increment", values.get("increment")),
    min: parseInteger("min", values.get("min")),
    max: parseInteger("max", values.get("max")),
    version: parseVersion(values.get("version")),
    explain: parseExplain(values.get("explain")),
    wait: parseSwitch("wait", values.get("wait")),
    lease: parseLease(values),
    since: values.get("since"),
    at: parseMoment("at", values.get("at")),
    key: parseBound("key", values.get("key")),
    all: parseFlag("all", values.get("all")) || undefined,
    prefix: parsePrefix(values.get("prefix")),
    delimiter: parseDelimiter(values.get("delimiter")),
    from: parseBound("from", values.get("from")),
    start: parseBound("start", values.get("start")),
    end: parseBound("end", values.get("end")),
    reverse: parseSwitch("reverse", values.get("reverse")),
    segment: parseShard(values.get("segment")),
    limit: parseLimit(values.get("limit")),
    cursor: values.get("cursor"),
    after: values.get("after"),
    values: parseSwitch("values", values.get("values")),
    metadata: parseSwitch("metadata", values.get("metadata")),
    count: parseSwitch("count", values.get("count")),
    dead: parseFlag("dead", values.get("dead")),
    acceptDataLoss: parseFlag("acceptDataLoss", values.get("acceptDataLoss")),
    seconds: parseSeconds(values.get("seconds")),
  };
}

/** The text of each parameter, by name. Rejects one that is repeated, or that this kind of request does not take. */
function splitQuery(query: string, kind: RequestKind): ReadonlyMap<string, string> {
  const allowed: readonly string[] = isKeyOperation(kind)
    ? KEY_OPERATIONS[kind].query
    : QUERY_NAMES[kind];
  const values = new Map<string, string>();
  for (const pair of query.split("&")) {
    // URLs that are built by appending have empty parts, which the URL Standard skips too.
    if (pair === "") continue;
    const [name = "", value = "", ...rest] = pair.split("=");
    if (!allowed.includes(name) || rest.length > 0) {
      const request = kind.startsWith("past") ? "with at, a request" : "this request";
      throw invalid(
        `the query parameter ${excerpt(pair)} is not accepted: ${request} takes ${allowed.join(", ") || "no parameters"}`,
      );
    }
    if (values.has(name)) throw invalid(`the query parameter '${name}' is given twice`);
    values.set(name, value);
  }
  return values;
}

function parseSeconds(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const seconds = debugSecondsOf(text);
  if (seconds !== undefined) return seconds;
  throw invalid(
    `seconds must be a number from 0.001 to ${DEBUG_SECONDS_MAX}, not ${excerpt(text)}`,
  );
}

/**
 * A boolean that its name alone turns on, as in `?wait`. Those that can lose data use `parseFlag`, and need `=true`.
 */
function parseSwitch(name: string, text: string | undefined): boolean {
  return text === "" || parseFlag(name, text);
}

/** Python and .NET write booleans with a capital. */
function parseFlag(name: string, text = "false"): boolean {
  if (text === "false" || text === "False") return false;
  if (text === "true" || text === "True") return true;
  const advice = DURATION_ADVICE.get(name) ?? "";
  throw invalid(`${name} must be true or false, not ${excerpt(text)}${advice}`);
}

function parseQuorum(name: string, text: string | undefined): QuorumChoice | undefined {
  if (text === undefined) return undefined;
  if (text === "one" || text === "quorum" || text === "all") return text;
  if (/^[1-9]\d{0,2}$/.test(text)) return Number(text);
  throw invalid(
    `${name} must be a number of replicas from 1 to the bucket's n, or 'one', 'quorum' or 'all', not ${excerpt(text)}`,
  );
}

function parseTimeout(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);
  throw invalid(
    `timeout must be a whole number of milliseconds from 1 to 999999999, not ${excerpt(text)}`,
  );
}

function parseTtl(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const seconds = ttlSecondsOf(text);
  if (seconds !== undefined) return seconds;
  throw invalid(`ttl must be ${TTL_FORM}, not ${excerpt(text)}`);
}

/** @throws KvError `parameter-invalid` */
export function parseInteger(name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const number = integerOf(text);
  if (number !== undefined) return number;
  throw invalid(
    `${name} must be an integer from ${Number.MIN_SAFE_INTEGER} to ${Number.MAX_SAFE_INTEGER}, not ${excerpt(text)}`,
  );
}

/** @param text still percent-encoded @throws KvError `parameter-invalid` */
export function parseMoment(name: string, text: string | undefined): Moment | undefined {
  if (text === undefined) return undefined;
  const decoded = latin1Text(queryBytes(text) ?? EMPTY_BYTES);
  const moment = momentOf(decoded);
  if (moment !== undefined) return moment;
  throw invalid(`${name} must be ${MOMENT_FORM}, not ${excerpt(decoded)}`);
}

function parseVersion(text: string | undefined): string | undefined {
  if (text === undefined || DOT.test(text)) return text;
  throw invalid(
    `version must be the version of a sibling from an earlier response, not ${excerpt(text)}`,
  );
}

function parseExplain(text: string | undefined): ExplainChoice | undefined {
  if (text === "" || text === "true" || text === "True") return "all";
  if (text === undefined || text === "placement") return text;
  throw invalid(
    `explain does not take the value ${excerpt(text)}: write ?explain or ?explain=placement`,
  );
}

/** Whether `lease` is switched on. `wait` makes a PUT a lease by itself, so `lease=false` contradicts it. */
function parseLease(values: ReadonlyMap<string, string>): boolean {
  if (!values.has("lease")) return false;
  if (!parseSwitch("lease", values.get("lease"))) {
    if (!parseSwitch("wait", values.get("wait"))) return false;
    throw invalid("wait implies a lease: omit lease=false");
  }
  if (parseTtl(values.get("ttl")) !== undefined) return true;
  throw invalid("lease needs a ttl, as in ?lease&ttl=10");
}

function checkPermanent(values: ReadonlyMap<string, string>): void {
  const other = values.has("expiresBy")
    ? "expiresBy"
    : ["lease", "wait"].find((name) => parseSwitch(name, values.get(name)));
  if (other === undefined) return;
  throw invalid(`${other} cannot be combined with ttl=none`);
}

/** A lease must last for its whole `ttl`, so it cannot inherit an expiry. */
function parseKeepTtl(values: ReadonlyMap<string, string>): true | undefined {
  if (!parseSwitch("keepTtl", values.get("keepTtl"))) return undefined;
  const other = ["lease", "wait"].find((name) => parseSwitch(name, values.get(name)));
  if (other === undefined) return true;
  throw invalid(`${other} starts a new TTL: omit it or keepTtl`);
}

function parseExpiresBy(values: ReadonlyMap<string, string>): number | undefined {
  const ms = parseInteger("expiresBy", values.get("expiresBy"));
  if (ms === undefined) return undefined;
  if (!values.has("ttl")) throw invalid("expiresBy takes Unix milliseconds, and needs a ttl");
  if (ms >= EXPIRES_BY_MIN) return ms;
  throw invalid(
    `expiresBy must be a Unix time in milliseconds, at least ${EXPIRES_BY_MIN}, not ${ms}: multiply a time in seconds by 1000`,
  );
}

/** A prefix that is longer than any key is a mistake. */
function parsePrefix(text: string | undefined): Uint8Array | undefined {
  if (text === undefined) return undefined;
  const bytes = queryBytes(text);
  if (bytes !== undefined && bytes.length <= KEY_BYTES_MAX) return bytes;
  throw invalid(`prefix must be at most ${KEY_BYTES_MAX} bytes, percent-encoded`);
}

function parseDelimiter(text: string | undefined): Uint8Array | undefined {
  if (text === undefined) return undefined;
  const bytes = queryBytes(text);
  if (bytes !== undefined && bytes.length >= 1 && bytes.length <= DELIMITER_BYTES_MAX) return bytes;
  throw invalid(
    `delimiter must be 1 to ${DELIMITER_BYTES_MAX} bytes, percent-encoded, as in ?delimiter=/`,
  );
}

function parseBound(name: string, text: string | undefined): Key | undefined {
  if (text === undefined) return undefined;
  const bytes = queryBytes(text);
  if (bytes !== undefined && bytes.length >= 1 && bytes.length <= KEY_BYTES_MAX)
    return bytes as Key;
  throw invalid(`${name} must be a key: 1 to ${KEY_BYTES_MAX} bytes, percent-encoded`);
}

function parseLimit(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const limit = Number(text);
  if (/^[1-9]\d{0,3}$/.test(text) && limit <= LIST_LIMIT_MAX) return limit;
  throw invalid(`limit must be a whole number from 1 to ${LIST_LIMIT_MAX}, not ${excerpt(text)}`);
}

function parseShard(text: string | undefined): ListShard | undefined {
  if (text === undefined) return undefined;
  // The slash may be percent-encoded. Without a match both numbers are NaN, which fails the comparisons.
  const [, index = NaN, count = NaN] =
    /^(\d{1,3})(?:\/|%2f)(\d{1,3})$/i.exec(text)?.map(Number) ?? [];
  if (index < count && count <= PARTITION_COUNT) return { index, count };
  throw invalid(
    `segment must be INDEX/COUNT, such as 0/16, with an index below the count and a count of at most ${PARTITION_COUNT}, not ${excerpt(text)}`,
  );
}

function parseDurability(text: string | undefined): Durability | undefined {
  if (text === undefined || text === "sync" || text === "async") return text;
  throw invalid(`durability must be sync or async, not ${excerpt(text)}`);
}

function invalid(detail: string): KvError {
  return new KvError("parameter-invalid", detail);
}
