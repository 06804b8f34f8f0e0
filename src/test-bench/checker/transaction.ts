/**
 * One request to `strong` keys, as its client saw it: a transaction, an atomic read, or a single-key operation, which is
 * a transaction of one step. Times are instants of one clock, in any unit.
 *
 * A history must have every write to its keys, which start absent and have no TTL. Record each attempt of a write under
 * the same write id, or all attempts as one request from the first call to the last response.
 */
export interface Transaction {
  readonly client: number;
  /** Unique to a write, and shared by its attempts. undefined if no step writes. */
  readonly writeId?: string | undefined;
  readonly call: number;
  /** When the response arrived; undefined if none did. */
  readonly end: number | undefined;
  /**
   * ok: committed, or read. rejected: the step at `failedIndex` failed, and no attempt so far will ever take effect.
   * not-applied: this attempt had no effect. unknown: it may take effect once, at any time after the call, or never.
   */
  readonly outcome: "ok" | "rejected" | "not-applied" | "unknown";
  /** On distinct keys. */
  readonly steps: readonly Step[];
  /** Of the ETag that all written keys got. A write that is `ok` without one counts as `unknown`. */
  readonly timestamp?: number | undefined;
  /** For a rejection: the step whose check or bound failed. */
  readonly failedIndex?: number | undefined;
}

export interface Step {
  readonly key: string;
  /** The timestamp of the ETag that the key must have, or that it must have no value. */
  readonly check?: number | "absent" | undefined;
  readonly write?: Write | undefined;
  /** What a read returned. Such a step has no check and no write. */
  readonly read?: ReadVersion | "absent" | undefined;
}

export type Write =
  | { readonly kind: "put"; readonly value: string }
  | { readonly kind: "delete" }
  | {
      readonly kind: "increment";
      readonly delta: number;
      readonly min?: number | undefined;
      readonly max?: number | undefined;
      /** Only a single-key increment returns it. */
      readonly result?: number | undefined;
    };

export interface ReadVersion {
  /** Decimal text for a counter. Values need not be unique. */
  readonly value: string;
  readonly timestamp: number;
  readonly writeId: string;
}

const STEPS_SHOWN_MAX = 4;

/**
 * For example `"t7" by client 3 [120, 131] {"a" if @8 put "1", "b" add -1} @9`, where @ marks a timestamp.
 * @param keys the steps to show of a long transaction
 */
export function describe(transaction: Transaction, keys: readonly string[] = []): string {
  const { client, writeId, call, end, outcome, steps, timestamp, failedIndex } = transaction;
  const shown = steps.filter(({ key }) => steps.length <= STEPS_SHOWN_MAX || keys.includes(key));
  const texts = [...shown.map(describeStep), ...(shown.length < steps.length ? ["…"] : [])];
  const name = writeId === undefined ? "read" : JSON.stringify(writeId);
  const failed = failedIndex === undefined ? "" : ` at index ${failedIndex}`;
  const when = `${call}, ${end ?? "no response"}${outcome === "ok" ? "" : `, ${outcome}${failed}`}`;
  const at = timestamp === undefined ? "" : ` @${timestamp}`;
  return `${name} by client ${client} [${when}] {${texts.join(", ")}}${at}`;
}

function describeStep({ key, check, write, read }: Step): string {
  const words = [JSON.stringify(key)];
  if (check !== undefined) words.push(check === "absent" ? "if absent" : `if @${check}`);
  if (read === "absent") words.push("is absent");
  else if (read !== undefined) words.push(`is ${JSON.stringify(read.value)} @${read.timestamp}`);
  if (write?.kind === "put") words.push(`put ${JSON.stringify(write.value)}`);
  if (write?.kind === "delete") words.push("delete");
  if (write?.kind === "increment") {
    words.push(`add ${write.delta}`);
    for (const field of ["min", "max", "result"] as const)
      if (write[field] !== undefined) words.push(`${field} ${write[field]}`);
  }
  return words.join(" ");
}

/** Reports a violation on a key, with the transactions that prove it. */
export type Report = (key: string, proof: readonly Transaction[], sentence: string) => void;
