import type { Bucket, QuorumChoice, ReadResult, WriteResult } from "../../client/client.ts";
import { majority, type BlindWrites, type Mode } from "../../core/buckets/bucket.ts";
import type { WriteId } from "../../core/ids.ts";
import type { Operation, Present } from "../../test-bench/checker/history.ts";
import {
  observedOf,
  siblingsOf,
  timestampOf,
  type Identify,
} from "../../test-bench/drivers/quorate-readings.ts";
import { Etags, NO_VERSION } from "../../test-bench/workload/etags.ts";
import { operationsOf } from "../../test-bench/workload/session.ts";
import type { BucketSettings, Observed } from "../../test-bench/workload/versioned.ts";
import { textOf, type Call } from "./call-log.ts";
import { errorOf, resultOf, timedOf } from "./endings.ts";

const NAME_LETTERS_MAX = 40;
/** The error of a write does not say how often the client sent it. The checkers only distinguish once from more often. */
const ATTEMPTS_IF_UNKNOWN = 2;

/**
 * The calls on one key.
 * @param aheadMs how far a node's clock may have been ahead of the recorder's
 */
export function registerOperations(
  calls: readonly Call[],
  bucket: Bucket,
  aheadMs: number,
): readonly Operation[] {
  const versions = new Versions(calls);
  const expiries = calls.map(({ kind, call, options }) =>
    kind === "put"
      ? call + ((options.ttlSeconds ?? bucket.ttlSeconds ?? Infinity) * 1e3 - aheadMs) * 1e6
      : Infinity,
  );
  const firstExpiry = expiries.reduce((a, b) => Math.min(a, b));
  const mayExpire = calls.some(
    ({ ending }) => firstExpiry <= (ending?.at ?? Infinity) && firstExpiry < Infinity,
  );
  const operations = calls.flatMap((call) =>
    attemptsOf(call, bucket, versions).map((it) => ({
      ...it,
      durability:
        (call.options.durability ?? bucket.durability) === "async" && it.kind !== "get"
          ? ("async" as const)
          : ("sync" as const),
      expires: (mayExpire && it.kind === "put") || undefined,
    })),
  );
  if (bucket.mode === "siblings") return operations;
  const writes = operations.filter(
    ({ kind, outcome }) => kind !== "get" && outcome !== "not-applied",
  );
  return operations.filter((it) => !isAmbiguous(it, writes, firstExpiry));
}

/**
 * A read does not name a value that has expired, or a tombstone that has been collected. The checkers would take it for
 * a read of the key's initial state, so it is left out unless neither can explain it.
 */
function isAmbiguous(get: Operation, writes: readonly Operation[], firstExpiry: number): boolean {
  const { kind, outcome, version, call, end = Infinity } = get;
  if (kind !== "get" || outcome !== "ok" || version !== undefined) return false;
  const overwrittenAt = writes
    .filter((it) => it.kind === "put" && it.outcome === "ok" && (it.end ?? Infinity) < call)
    .map((put) => writes.find((it) => it.version === put.version)?.call ?? -Infinity)
    .reduce((a, b) => Math.max(a, b), -Infinity);
  return (
    end >= firstExpiry ||
    writes.some(
      (it) => it.kind === "delete" && it.call < end && (it.end ?? Infinity) > overwrittenAt,
    )
  );
}

function attemptsOf(call: Call, bucket: Bucket, versions: Versions): readonly Operation[] {
  const { name: key, options } = call;
  const [timed, settings] = [timedOf(call), settingsOf(call, bucket)];
  const failure = { code: timed.error ?? "", outcome: "unknown" } as const;
  if (call.kind === "get") {
    const reading = resultOf<ReadResult>(call);
    const result =
      reading && (bucket.mode === "siblings" ? siblingsOf : observedOf)(reading, versions.identify);
    return operationsOf(
      { kind: "get", key },
      result ? { timed, result } : { timed, failure },
      settings,
    );
  }
  const condition = bucket.mode === "strong" ? versions.conditionOf(call) : undefined;
  const kind = call.kind === "put" ? "put" : "delete";
  const plan = {
    kind,
    key,
    version: versions.of(call),
    context: options.context ?? undefined,
    condition,
  } as const;
  const written = resultOf<WriteResult>(call);
  if (written !== undefined) {
    const { etag, context, attempts } = written;
    return operationsOf(
      plan,
      { timed, result: { timestamp: timestampOf(etag), context, attempts } },
      settings,
    );
  }
  const found = condition && versions.foundBy(call);
  const attempts =
    timed.outcome === "unknown" && bucket.mode !== "strong" ? ATTEMPTS_IF_UNKNOWN : 1;
  const end = found === undefined ? timed.end : call.ending?.at;
  return operationsOf(
    plan,
    { timed: { ...timed, end }, failure: { ...failure, attempts, found } },
    settings,
  );
}

function settingsOf({ options }: Call, bucket: Bucket): BucketSettings {
  const { n, siblingsMax } = bucket;
  const sizeOf = (choice: QuorumChoice | undefined, fallback: number): number => {
    const size = { one: 1, quorum: majority(n), all: n }[String(choice)] ?? Number(choice);
    return Number.isInteger(size) && size >= 1 && size <= n ? size : fallback;
  };
  const sizes = {
    mode: bucket.mode as Mode,
    n,
    r: sizeOf(options.r, bucket.r),
    w: sizeOf(options.w, bucket.w),
  };
  const siblings = { blindWrites: bucket.blindWrites as BlindWrites, siblingsMax };
  return bucket.mode === "siblings" ? { ...sizes, siblings } : sizes;
}

interface Version {
  readonly text: string | undefined;
  readonly isDelete: boolean;
  readonly name: string;
}

/** Names the writes of one key. Applications repeat values, so a write is known by its write id, and shown by its value. */
class Versions {
  readonly #byWriteId = new Map<string, Version[]>();
  readonly #uses = new Map<string, number>();
  readonly #etags = new Etags();

  constructor(calls: readonly Call[]) {
    for (const call of calls) if (call.kind !== "get") this.of(call);
  }

  of({ kind, text, options }: Call): string {
    const [writeId, isDelete] = [String(options.writeId), kind === "delete"];
    const known = this.#byWriteId.getOrInsert(writeId, []);
    const same = known.find((it) => it.text === text && it.isDelete === isDelete);
    if (same !== undefined) return same.name;
    const name = this.#newName(isDelete ? "tombstone" : (text ?? "bytes"));
    known.push({ text, isDelete, name });
    this.#etags.attempted("", { writeId: writeId as WriteId, identity: name });
    return name;
  }

  readonly identify: Identify = (value, writeId = "") => {
    const known = this.#byWriteId.get(writeId) ?? [];
    const text = value === null ? undefined : textOf(value);
    const version = known.find(
      (it) => it.isDelete === (value === null) && (it.text ?? text) === text,
    );
    if (version !== undefined) return version.name;
    // An expired value becomes a tombstone with the write id of its put.
    if (value === null && known.length > 0) return undefined;
    return `${text?.slice(0, NAME_LETTERS_MAX) ?? "tombstone"} (write id ${writeId})`;
  };

  /** @returns undefined also if the ETag names no recorded write. The write then counts as unconditional. */
  conditionOf({ options: { ifAbsent, ifMatch } }: Call): Present | undefined {
    if (ifAbsent === true) return NO_VERSION;
    return typeof ifMatch === "string" && timestampOf(ifMatch) !== undefined
      ? this.#etags.presentOf("", ifMatch)
      : undefined;
  }

  foundBy(call: Call): Observed | undefined {
    const error = errorOf(call);
    if (error?.code !== "condition-unmet") return undefined;
    const { etag } = error.data;
    const present = this.#etags.presentOf("", etag);
    return present && { ...present, hasValue: etag !== undefined };
  }

  #newName(text: string): string {
    const shown =
      text.length > NAME_LETTERS_MAX ? `${text.slice(0, NAME_LETTERS_MAX).toWellFormed()}…` : text;
    const uses = (this.#uses.get(shown) ?? 0) + 1;
    this.#uses.set(shown, uses);
    // The numbered name may be another write's value.
    return uses === 1 && shown !== ""
      ? shown
      : this.#newName(`${shown.slice(0, NAME_LETTERS_MAX - 10)} #${uses}`);
  }
}
