/** Why a replica did not do what it was asked, or was never asked. Nothing was applied. */
export const REFUSALS = [
  /** The request was never sent: no connection, a full queue. */
  "not-sent",
  /** The deadline had passed before the replica got to the request. */
  "expired",
  /** A bounded queue of the replica is full. */
  "overloaded",
  /** Sender and replica do not have the same layout. */
  "epoch-mismatch",
  /** The replica is stopping. */
  "stopping",
  /** What the replica stored for this key is damaged and not repaired yet; it counts for nothing. */
  "damaged-record",
  /** The message arrived damaged. */
  "damaged-message",
  /** The replica's disk is full, or nearly so: it takes no client writes. */
  "no-space",
  /** The replica's data directory may lack what it once acknowledged, so its answer would prove nothing. */
  "resynchronising",
  /** The replica could not mint the write, and applied nothing: perhaps another one can. */
  "not-minted",
  /** The replica has promised a higher ballot to another proposal. */
  "outbid",
  /** A newer version wrote the record that the replica stores for this key. It is kept, and counts for nothing. */
  "newer-record",
  /** The message, or the record in it, is of a newer version. */
  "newer-message",
] as const;
export type Refusal = (typeof REFUSALS)[number];

/** Why nobody knows what a replica did. */
export const DOUBTS = [
  "connection-lost",
  "deadline",
  "damaged-answer",
  "storage-error",
  /** The record in the answer is of a newer version. */
  "newer-answer",
] as const;
export type Doubt = (typeof DOUBTS)[number];

/**
 * The text for each reason in messages to people, after the replica's name. Logs, metrics and peer messages
 * carry the bare reason.
 */
const REASON_TEXTS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    "not-sent": "cannot be reached",
    expired: "received the request after its deadline",
    overloaded: "is overloaded",
    "epoch-mismatch": "has a different layout",
    stopping: "is stopping",
    "damaged-record": "has a corrupt record",
    "damaged-message": "received a corrupt request",
    "newer-record": "has a record written by a newer release",
    "newer-message": "received a request from a newer release",
    "newer-answer": "sent a record from a newer release",
    "no-space": "has no disk space",
    resynchronising: "is resynchronising",
    outbid: "has promised a higher ballot",
    "not-minted": "could not sequence the write",
    "connection-lost": "lost its connection",
    deadline: "did not respond in time",
    "damaged-answer": "sent an invalid response",
    "storage-error": "has a storage error",
  } satisfies Record<Refusal | Doubt, string>),
);

/** @param reason may be one that only a newer node knows; it is then returned as it is */
export function reasonText(reason: string): string {
  return REASON_TEXTS.get(reason) ?? reason;
}

/** What one replica said. Only `refused` proves that nothing was applied there. */
export type ReplicaResponse<T> =
  | { readonly kind: "ok"; readonly value: T }
  | { readonly kind: "refused"; readonly reason: Refusal }
  | { readonly kind: "unknown"; readonly reason: Doubt };

export type Failure = Exclude<ReplicaResponse<never>, { readonly kind: "ok" }>;

const FIRST_WORDS: ReadonlyMap<Refusal | Doubt, Failure> = new Map<Refusal | Doubt, Failure>([
  ["newer-record", { kind: "refused", reason: "damaged-record" }],
  ["newer-message", { kind: "refused", reason: "damaged-message" }],
  ["newer-answer", { kind: "unknown", reason: "damaged-answer" }],
]);

/** The same answer in the words of release 0.1.0, for a peer without the feature `newer-formats`. */
export function inLegacyFormat<T>(answer: ReplicaResponse<T>): ReplicaResponse<T> {
  return answer.kind === "ok" ? answer : (FIRST_WORDS.get(answer.reason) ?? answer);
}

/** Called once with the answer, at once or later. */
export type OnResponse<T> = (answer: ReplicaResponse<T>) => void;
