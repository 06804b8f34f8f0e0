/**
 * One request for a counter or a lock, as its client saw it. Every field comes from the request or its HTTP response.
 * Times are milliseconds of one monotonic clock, and outcomes mean the same as in `Operation`.
 */
interface Common {
  readonly client: number;
  readonly key: string;
  /** All attempts of a write share it. undefined for a get. */
  readonly writeId?: string | undefined;
  readonly call: number;
  /** When the response arrived; undefined if none did. */
  readonly end: number | undefined;
  readonly outcome: "ok" | "not-applied" | "unknown";
  /** For an acknowledged write: the fencing token of its version. */
  readonly token?: number | undefined;
  /** For a get, or a write that was refused for what the key held: the token in its ETag, or that it held nothing. */
  readonly found?: number | "absent" | undefined;
  readonly ttlMs?: number | undefined;
  readonly node?: string | undefined;
  readonly error?: string | undefined;
}

export interface CounterAttempt extends Common {
  readonly kind: "increment" | "touch" | "delete" | "get";
  readonly delta?: number | undefined;
  readonly min?: number | undefined;
  readonly max?: number | undefined;
  /** What an increment or a get returned. For an increment that a bound refused: the value that it found. */
  readonly value?: number | undefined;
  /** For a delete: whether it removed a value, if the response said so. */
  readonly removed?: boolean | undefined;
}

export interface LockAttempt extends Common {
  readonly kind: "acquire" | "renew" | "release" | "get";
  /** For writes: the write id of the acquire that began the lease. */
  readonly lease?: string | undefined;
  /** For a renewal or a release: the token of the ETag in If-Match. */
  readonly ifMatch?: number | undefined;
  /** For an acquire: the lease began at least this long after `call`. */
  readonly waitedMs?: number | undefined;
}

export type StrongAttempt = CounterAttempt | LockAttempt;

/** Describes an attempt for a violation message, for example `renew "a7" by client 3 [120, 131, token 9]`. */
export function described(attempt: StrongAttempt): string {
  const { kind, writeId, client, call, end, outcome, token, found } = attempt;
  const facts = [
    call,
    end ?? "no response",
    outcome === "ok" ? undefined : outcome,
    token === undefined ? undefined : `token ${token}`,
    found === undefined ? undefined : `found ${found === "absent" ? "nothing" : `token ${found}`}`,
    "value" in attempt && attempt.value !== undefined ? `value ${attempt.value}` : undefined,
  ].filter((it) => it !== undefined);
  const id = writeId === undefined ? "" : ` ${JSON.stringify(writeId)}`;
  return `${kind}${id} by client ${client} [${facts.join(", ")}]`;
}
