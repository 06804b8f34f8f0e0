import { jsonObject, refusalOf, type HttpResponse, type Refusal } from "./response.ts";

/** A key's partition and replicas, as seen by the node that responded. */
export interface KeyPlacement {
  /** The node that responded. */
  readonly node: string;
  readonly partition: number;
  /** Set if the bucket has partition keys. */
  readonly partitionSegments?: number;
  readonly epoch: number;
  readonly epochHash: string;
  readonly mode: string;
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly readRepair: string;
  readonly preferenceList: readonly PlacedReplica[];
}

export interface PlacedReplica {
  readonly node: string;
  readonly zone: string | null;
  readonly peerAddress: string;
  /** `self`, `connected`, `suspect` or `unreachable`; a newer node may know more. */
  readonly state: string;
  /** Why the replica is unreachable; null if there is no reason to report. */
  readonly reason: string | null;
}

/** What each replica stores, and what reads would return. Not based on a quorum. */
export interface KeyExplanation extends KeyPlacement {
  /** The time on the node that responded, as ISO 8601. */
  readonly clock: string;
  /** The dots of the newest versions on any replica. */
  readonly newest: readonly string[];
  /** In the order of the preference list. */
  readonly replicas: readonly ExplainedReplica[];
  /** What reads would return, for R from 1 to N; null if there are too many replicas to enumerate the results. */
  readonly reads: readonly ExplainedReads[] | null;
}

export interface ExplainedReplica {
  readonly node: string;
  /** `ok`, or `refused` or `unknown` with a `reason`. */
  readonly answer: string;
  readonly reason: string | null;
  readonly clock: string | null;
  /** `equal`, `behind`, `concurrent` or `absent`; null if the replica did not respond. */
  readonly relation: string | null;
  /** The replica has everything that any replica has, including the metadata of superseded writes. */
  readonly inSync: boolean;
  /** null if the replica has no record or did not respond. */
  readonly record: ExplainedRecord | null;
}

export interface ExplainedRecord {
  readonly bytes: number;
  readonly digest: string;
  readonly recentWrites: number;
  readonly versions: readonly ExplainedVersion[];
}

export interface ExplainedVersion {
  readonly dot: string;
  /** The HLC timestamp's time, as ISO 8601. `counter` orders versions within one millisecond. */
  readonly time: string;
  readonly counter: number;
  readonly writeId: string;
  readonly tombstone: boolean;
  /** null: a tombstone. */
  readonly valueBytes: number | null;
  readonly contentType: string | null;
  readonly contentEncoding: string | null;
  readonly expiresAt: string | null;
  /** The nodes by whose clock the version has expired: `replica`, `coordinator`. */
  readonly expiredBy: readonly string[];
}

export interface ExplainedReads {
  readonly r: number;
  readonly results: readonly ExplainedRead[];
}

export interface ExplainedRead {
  /** `found`, `siblings`, `deleted`, `expired`, `absent`, or the code of the error. */
  readonly outcome: string;
  readonly versions: readonly string[];
  readonly repairs: boolean;
  /** The sets of R replicas whose responses give this result. */
  readonly from: readonly (readonly string[])[];
}

type Interpreted<T> = { readonly value: T } | Refusal;

export function interpretPlacement(response: HttpResponse): Interpreted<KeyPlacement> {
  return interpret(response, ["preferenceList"]);
}

export function interpretExplanation(response: HttpResponse): Interpreted<KeyExplanation> {
  return interpret(response, ["preferenceList", "newest", "replicas"]);
}

function interpret<T>(response: HttpResponse, lists: readonly string[]): Interpreted<T> {
  const fields = response.status === 200 ? jsonObject(response.body) : undefined;
  const looksRight =
    fields !== undefined &&
    ["partition", "epoch", "n"].every((name) => typeof fields.get(name) === "number") &&
    lists.every((name) => Array.isArray(fields.get(name)));
  return looksRight ? { value: Object.fromEntries(fields) as unknown as T } : refusalOf(response);
}
