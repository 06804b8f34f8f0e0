// What a replica can respond to a coordinator: success, a refusal or an unknown outcome. The difference between the
// last two decides whether a failed write is reported as `not-applied` or as `unknown`.

/**
 * Reasons for which a replica rejected a request or never received it. Each proves that nothing was applied. A reason
 * is sent as its index, so only append to this list.
 */
export const REFUSALS = [
  /** The request was never sent: no connection, a full queue. */
  "not-sent",
  /** The deadline had passed before the replica got to the request. */
  "expired",
  /** A bounded queue of the replica is full. */
  "overloaded",
  /** Sender and replica have different versions (epochs) of the partition layout, or of the cluster configuration. */
  "epoch-mismatch",
  "stopping",
  /** The replica's record for this key is corrupt and not yet repaired, so it counts in no quorum. */
  "damaged-record",
  /** The message was corrupted in transit. */
  "damaged-message",
  /** The replica's disk is full or nearly full, so it accepts no client writes. */
  "no-space",
  /** The replica's data directory may be missing acknowledged writes, so its response would prove nothing. */
  "resynchronising",
  /** The replica could not assign a version to a forwarded write, and applied nothing. Another may succeed. */
  "not-minted",
  /** The replica has promised a higher ballot to another proposal. */
  "outbid",
  /** A newer release wrote the replica's record for this key. It is kept, but counts in no quorum. */
  "newer-record",
  /** The message, or the record in it, is in the format of a newer release. */
  "newer-message",
  /** The bucket is mirrored between two clusters, and this one may not write to it. */
  "read-only",
  /**
   * The replica has forgotten write ids too soon to rule out that an earlier attempt was applied. Only this attempt is
   * known not to be. Replicas never send this: the coordinator derives it from their response.
   */
  "short-history",
  /** The bucket's only replica was recovered from a corrupt database, and no operator has accepted the loss yet. */
  "data-lost",
] as const;
export type Refusal = (typeof REFUSALS)[number];

/** Reasons for which a request's outcome on a replica is unknown. Also sent by index, so only append. */
export const UNKNOWN_REASONS = [
  "connection-lost",
  "deadline",
  "damaged-answer",
  "storage-error",
  /** The record in the response is in the format of a newer release. */
  "newer-answer",
] as const;
export type UnknownReason = (typeof UNKNOWN_REASONS)[number];

/** The text that follows the replica's name in error messages. Logs, metrics and peer messages use the bare reason. */
const REASON_TEXTS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    "not-sent": "cannot be reached",
    expired: "received the request after its deadline",
    overloaded: "is overloaded",
    "epoch-mismatch": "has a different cluster configuration",
    stopping: "is stopping",
    "damaged-record": "has a corrupt record",
    "damaged-message": "received a corrupt request",
    "newer-record": "has a record written by a newer release",
    "newer-message": "received a request from a newer release",
    "newer-answer": "sent a record from a newer release",
    "read-only": "has the bucket as a read-only mirror",
    "short-history": "no longer knows whether another attempt of the write was applied",
    "data-lost":
      "may have lost writes to a corrupt or missing disk, and has the only copy: see `kv status`, then restart it once with --accept-data-loss true, or restore a backup",
    "no-space": "has no disk space",
    resynchronising: "is resynchronising",
    outbid: "has promised a higher ballot",
    "not-minted": "could not sequence the write",
    "connection-lost": "lost its connection",
    deadline: "did not respond in time",
    "damaged-answer": "sent an invalid response",
    "storage-error": "has a storage error",
  } satisfies Record<Refusal | UnknownReason, string>),
);

/** @param reason may be one that only a newer node knows; it is then returned as it is */
export function reasonText(reason: string): string {
  return REASON_TEXTS.get(reason) ?? reason;
}

/** One replica's response. Only `refused` proves that nothing was applied there. */
export type ReplicaResponse<T> =
  | { readonly kind: "ok"; readonly value: T }
  | { readonly kind: "refused"; readonly reason: Refusal }
  | { readonly kind: "unknown"; readonly reason: UnknownReason };

export type Failure = Exclude<ReplicaResponse<never>, { readonly kind: "ok" }>;

export const APPLIED: ReplicaResponse<"applied"> = { kind: "ok", value: "applied" };

/** Called exactly once with the response, synchronously or later. */
export type OnResponse<T> = (response: ReplicaResponse<T>) => void;

/** One replica's response for several keys: a failure that applies to all, or each key's response in request order. */
export type GroupResponse<T> = ReplicaResponse<readonly ReplicaResponse<T>[]>;
export type OnGroupResponse<T> = (response: GroupResponse<T>) => void;

/** A part of a streamed response: some keys' responses, each with the key's index in the request. */
export type ResponsePart<T> = readonly {
  readonly at: number;
  readonly response: ReplicaResponse<T>;
}[];

/** Stands in for a key that a group response has left out. */
const MISSING: Failure = { kind: "unknown", reason: "damaged-answer" };

export function responseAt<T>(response: GroupResponse<T>, at: number): ReplicaResponse<T> {
  return response.kind === "ok" ? (response.value[at] ?? MISSING) : response;
}

/** Called exactly once for each key of a request, with the key's index. An {@link OnResponse} serves for one key. */
export type OnResponseAt<T> = (response: ReplicaResponse<T>, at: number) => void;

/**
 * Collects a response for each item, and responds when it has all. If all fail for the same reason, that is a failure
 * of the whole request, so that the coordinator falls back to another replica.
 *
 * @param items at least one
 */
export function collect<T>(
  items: readonly unknown[],
  onResponse: OnGroupResponse<T>,
): OnResponseAt<T> {
  const responses = items.map((): ReplicaResponse<T> => MISSING);
  let left = items.length;
  return (response, at) => {
    responses[at] = response;
    left -= 1;
    if (left > 0) return;
    const isCommon = response.kind !== "ok" && allFailLike(response, responses);
    onResponse(isCommon ? response : { kind: "ok", value: responses });
  };
}

function allFailLike({ reason }: Failure, responses: readonly ReplicaResponse<unknown>[]): boolean {
  return responses.every((other) => other.kind !== "ok" && other.reason === reason);
}

/** Makes a single-key request for each item, and responds as {@link collect} does. */
export function gather<I, T>(
  items: readonly I[],
  request: (item: I, onResponse: OnResponse<T>) => void,
  onResponse: OnGroupResponse<T>,
): void {
  const onEach = collect(items, onResponse);
  items.forEach((item, at) => request(item, (response) => onEach(response, at)));
}

export function ok<const T>(value: T): ReplicaResponse<T> {
  return { kind: "ok", value };
}
