import { isUrlWithCredentials, redactUrl } from "./redact-url.ts";

/** What is known of a write after an error: whether this attempt may become visible. */
export type Outcome = "not-applied" | "unknown";
/** What the client should do: give up, retry under the same write id, or retry after a pause. */
export type Retry = "no" | "same-write-id" | "after";

interface ErrorSpec {
  /** HTTP status; undefined for errors that occur at startup or in the client and are never returned by a node. */
  readonly status: number | undefined;
  /** The default outcome. An individual error may override it based on the replicas' responses. */
  readonly outcome: Outcome;
  readonly retry: Retry;
}

/**
 * The error codes. HTTP error bodies (problem documents) and exit codes derive from this table. ERROR_DOCS in
 * `error-docs.ts` explains each code.
 */
export const ERRORS = {
  "request-invalid": { status: 400, outcome: "not-applied", retry: "no" },
  "bucket-name-invalid": { status: 400, outcome: "not-applied", retry: "no" },
  "bucket-property-invalid": { status: 400, outcome: "not-applied", retry: "no" },
  "key-invalid": { status: 400, outcome: "not-applied", retry: "no" },
  "parameter-invalid": { status: 400, outcome: "not-applied", retry: "no" },
  "header-invalid": { status: 400, outcome: "not-applied", retry: "no" },
  "digest-unmet": { status: 400, outcome: "not-applied", retry: "same-write-id" },
  // Status 400, because a client that does not know the code then sends the call again by itself.
  "operation-skipped": { status: 400, outcome: "not-applied", retry: "same-write-id" },
  "route-not-found": { status: 404, outcome: "not-applied", retry: "no" },
  "bucket-not-found": { status: 404, outcome: "not-applied", retry: "no" },
  "key-not-found": { status: 404, outcome: "not-applied", retry: "no" },
  "method-not-allowed": { status: 405, outcome: "not-applied", retry: "no" },
  "request-timeout": { status: 408, outcome: "not-applied", retry: "same-write-id" },
  "member-not-found": { status: 404, outcome: "not-applied", retry: "no" },
  "members-refused": { status: 409, outcome: "not-applied", retry: "no" },
  "users-refused": { status: 409, outcome: "not-applied", retry: "no" },
  "users-changed": { status: 409, outcome: "not-applied", retry: "no" },
  "user-exists": { status: undefined, outcome: "not-applied", retry: "no" },
  "user-not-found": { status: undefined, outcome: "not-applied", retry: "no" },
  "data-at-stake": { status: 409, outcome: "not-applied", retry: "no" },
  "dev-failed": { status: 409, outcome: "not-applied", retry: "no" },
  "profile-in-progress": { status: 409, outcome: "not-applied", retry: "no" },
  "upgrade-incomplete": { status: 409, outcome: "not-applied", retry: "no" },
  "bucket-exists": { status: 409, outcome: "not-applied", retry: "no" },
  "bucket-removed": { status: 409, outcome: "not-applied", retry: "no" },
  "bucket-read-only": { status: 409, outcome: "not-applied", retry: "no" },
  "bucket-not-ready": { status: 409, outcome: "not-applied", retry: "no" },
  "mirror-not-found": { status: 404, outcome: "not-applied", retry: "no" },
  "mirror-refused": { status: 409, outcome: "not-applied", retry: "no" },
  // Not 502, which a proxy would take for a failure of this node.
  "mirror-peer-failed": { status: 424, outcome: "not-applied", retry: "no" },
  "too-many-buckets": { status: 409, outcome: "not-applied", retry: "no" },
  "bucket-mode-unfit": { status: 409, outcome: "not-applied", retry: "no" },
  "conditional-needs-strong-bucket": { status: 409, outcome: "not-applied", retry: "no" },
  "condition-unmet": { status: 412, outcome: "not-applied", retry: "no" },
  contention: { status: undefined, outcome: "not-applied", retry: "after" },
  "lock-held": { status: undefined, outcome: "not-applied", retry: "after" },
  "lease-lost": { status: undefined, outcome: "unknown", retry: "no" },
  "copy-stale": { status: undefined, outcome: "not-applied", retry: "after" },
  "copy-too-large": { status: undefined, outcome: "not-applied", retry: "no" },
  "value-too-large": { status: 413, outcome: "not-applied", retry: "no" },
  "batch-too-large": { status: 413, outcome: "not-applied", retry: "no" },
  "uri-too-long": { status: 414, outcome: "not-applied", retry: "no" },
  overloaded: { status: 429, outcome: "not-applied", retry: "after" },
  "rate-limited": { status: 429, outcome: "not-applied", retry: "after" },
  "context-invalid": { status: 400, outcome: "not-applied", retry: "no" },
  "cursor-invalid": { status: 400, outcome: "not-applied", retry: "no" },
  "changes-off": { status: 409, outcome: "not-applied", retry: "no" },
  "cursor-too-old": { status: 410, outcome: "not-applied", retry: "no" },
  "history-off": { status: 409, outcome: "not-applied", retry: "no" },
  "history-not-covered": { status: 410, outcome: "not-applied", retry: "no" },
  "session-invalid": { status: 400, outcome: "not-applied", retry: "no" },
  "context-required": { status: 428, outcome: "not-applied", retry: "no" },
  "context-too-large": { status: 409, outcome: "not-applied", retry: "no" },
  "too-many-siblings": { status: 409, outcome: "not-applied", retry: "no" },
  "counter-limit": { status: 409, outcome: "not-applied", retry: "no" },
  "counter-overflow": { status: 409, outcome: "not-applied", retry: "no" },
  "not-a-counter": { status: 409, outcome: "not-applied", retry: "no" },
  "increment-unknown": { status: 504, outcome: "unknown", retry: "no" },
  "write-id-reused": { status: 422, outcome: "not-applied", retry: "no" },
  "headers-too-large": { status: 431, outcome: "not-applied", retry: "no" },
  internal: { status: 500, outcome: "unknown", retry: "same-write-id" },
  "write-unavailable": { status: 503, outcome: "not-applied", retry: "after" },
  "read-unavailable": { status: 503, outcome: "not-applied", retry: "after" },
  "read-unconfirmed": { status: 503, outcome: "not-applied", retry: "after" },
  "starting-or-draining": { status: 503, outcome: "not-applied", retry: "after" },
  "members-missing": { status: 503, outcome: "not-applied", retry: "after" },
  "change-unknown": { status: 504, outcome: "unknown", retry: "same-write-id" },
  "clock-unsafe": { status: 503, outcome: "not-applied", retry: "after" },
  "cut-off": { status: 503, outcome: "not-applied", retry: "after" },
  "write-unknown": { status: 504, outcome: "unknown", retry: "same-write-id" },
  "read-timeout": { status: 504, outcome: "not-applied", retry: "after" },
  "no-space": { status: 507, outcome: "not-applied", retry: "after" },
  "quota-exceeded": { status: 507, outcome: "not-applied", retry: "no" },
  "gateway-unavailable": { status: 502, outcome: "unknown", retry: "same-write-id" },
  unauthenticated: { status: 401, outcome: "not-applied", retry: "no" },
  forbidden: { status: 403, outcome: "not-applied", retry: "no" },
  "gateway-timeout": { status: 504, outcome: "unknown", retry: "same-write-id" },
  unreachable: { status: undefined, outcome: "not-applied", retry: "after" },
  "certificate-untrusted": { status: undefined, outcome: "not-applied", retry: "after" },
  "answer-invalid": { status: undefined, outcome: "unknown", retry: "same-write-id" },
  "option-invalid": { status: undefined, outcome: "not-applied", retry: "no" },
  "secret-required": { status: undefined, outcome: "not-applied", retry: "no" },
  "directory-in-use": { status: undefined, outcome: "not-applied", retry: "no" },
  "directory-refused": { status: undefined, outcome: "not-applied", retry: "no" },
  "directory-damaged": { status: undefined, outcome: "not-applied", retry: "no" },
  "directory-unusable": { status: undefined, outcome: "not-applied", retry: "no" },
  "disk-full": { status: undefined, outcome: "not-applied", retry: "after" },
  "address-in-use": { status: undefined, outcome: "not-applied", retry: "no" },
} as const satisfies Record<string, ErrorSpec>;

export type ErrorCode = keyof typeof ERRORS;

/**
 * Reasons refine a code. `superseded` belongs to `condition-unmet`. All others belong to `starting-or-draining`, a code
 * that covers more than its name says. ERROR_DOCS explains them.
 */
export const ERROR_REASONS = [
  "starting",
  "draining",
  "left-cluster",
  "no-majority",
  "config-stale",
  "peers-outdated",
  "paused",
  "other-cluster",
  "unprotected",
  "superseded",
] as const;

export type ErrorReason = (typeof ERROR_REASONS)[number];

/** Details of an error, most of which appear in the problem document. */
export interface ErrorData {
  /** One of {@link ERROR_REASONS}. Absent if the node relays the error of another node. */
  readonly reason?: ErrorReason;
  readonly outcome?: Outcome;
  readonly writeId?: string;
  /** How many replicas the quorum needed, and how many acknowledged. */
  readonly needed?: number;
  readonly acked?: number;
  /**
   * The HLC timestamp of an attempt whose outcome is unknown. Sessions and the consistency checkers of the tests use
   * it; applications do not need it.
   */
  readonly stamp?: number;
  readonly retryAfterMs?: number;
  /** With `rate-limited`: the limit is a gateway's, and not that of the node's user. */
  readonly fromGateway?: boolean;
  /** The `Allow` header of `method-not-allowed`. */
  readonly allow?: string;
  /** Use status 504 instead of the code's own, because the operation timed out rather than being rejected. */
  readonly atDeadline?: boolean;
  /** With `key-not-found`: a tombstone was found. */
  readonly deleted?: boolean;
  /** The dots of the siblings that the rejected write does not supersede. */
  readonly siblings?: readonly string[];
  /** The position, from 0, of the transaction's operation whose check or increment failed. */
  readonly index?: number;
  /** With `index`: an earlier attempt got this rejection. */
  readonly isReplay?: boolean;
  /**
   * The bucket and key of the call or operation that failed. A node sets them only together with `index`. In the
   * client, `key` is not enumerable without the option `keysInErrors`.
   */
  readonly bucket?: string;
  readonly key?: string | Uint8Array;
  /** With `forbidden`, for a range: the prefixes under which the user may read in the bucket. */
  readonly prefixes?: readonly string[];
  /** The key's current ETag, after a failed precondition. */
  readonly etag?: string;
  /** The counter's value, which a rejected increment left unchanged. */
  readonly value?: number;
  /** When that counter expires, in Unix milliseconds. */
  readonly expiresAt?: number;
  /** The causal context that covers what the error says about the key. */
  readonly context?: string;
  /** With `history-not-covered`: the earliest moment that is covered, in ISO 8601. */
  readonly earliest?: string;
  /** The session's new token; the session continues after the error. */
  readonly session?: string;
}

/** How a message says that its attempt had no effect. */
export const NOTHING_WRITTEN = /; nothing was written/;

/** Every expected failure, on nodes and in the client. Its code selects a row of {@link ERRORS}. */
export class KvError extends Error {
  override readonly name = "KvError";
  readonly code: ErrorCode;
  readonly data: ErrorData;

  constructor(code: ErrorCode, detail: string, data: ErrorData = {}, options?: ErrorOptions) {
    // An error often repeats the message of its last attempt or step, which cannot speak for the earlier ones.
    const isContradicted =
      NOTHING_WRITTEN.test(detail) && (data.outcome ?? ERRORS[code].outcome) === "unknown";
    super(isContradicted ? detail.split(NOTHING_WRITTEN).join("") : detail, options);
    this.code = code;
    this.data = data;
  }

  /** Also recognises the errors of another copy of this class: `quorate` and `quorate-client` each have one. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
    if (this !== KvError || !(value instanceof Error)) return false;
    return value.name === "KvError" && "code" in value && "data" in value;
  }

  get status(): number {
    return this.data.atDeadline === true ? 504 : (ERRORS[this.code].status ?? 500);
  }

  get outcome(): Outcome {
    return this.data.outcome ?? ERRORS[this.code].outcome;
  }

  get retry(): Retry {
    return ERRORS[this.code].retry;
  }
}

/** The message of any thrown value, which need not be an Error. */
export function messageOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}

/**
 * Whether the caller has sent nothing invalid, which includes 429. The message of any other `KvError` may quote the
 * caller's data.
 */
export function isServerError(error: unknown): boolean {
  return !(error instanceof KvError) || error.status === 429 || error.status >= 500;
}

/** For `catch`: whether what was thrown is a KvError with one of these codes. */
export function hasCode<Code extends ErrorCode>(
  error: unknown,
  ...codes: readonly Code[]
): error is KvError & { readonly code: Code } {
  const known: readonly ErrorCode[] = codes;
  return error instanceof KvError && known.includes(error.code);
}

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(ERRORS, text);
}

const EXCERPT_LENGTH_MAX = 80;

/** Quotes rejected input for an error message, and shortens it if it is long. Not for stored values or secrets. */
export function excerpt(input: string): string {
  const text = isUrlWithCredentials(input) ? redactUrl(input) : input;
  return `'${text.slice(0, EXCERPT_LENGTH_MAX)}${text.length > EXCERPT_LENGTH_MAX ? "…" : ""}'`;
}
