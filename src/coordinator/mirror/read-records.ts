import { holdersNeeded } from "../../core/buckets/quorum-sizes.ts";
import { mergedOf, type ReplicaVersions } from "../../core/changes/replica-versions.ts";
import { equalBytes } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import type { KeyedRecord } from "../../core/mirror/site-messages.ts";
import { partitionOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import { responseAt, type OnResponse, type ReplicaResponse } from "../../core/response.ts";
import { metadataOf } from "../../core/version/metadata-record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { ChangesModules, ChangesPlan } from "../changes/plan.ts";
import { resolveChanges } from "../changes/resolve-changes.ts";
import { encodeStrong } from "../../core/version/strong/strong-record.ts";
import { NO_INTENTS } from "../../core/version/strong/intent-list.ts";

// Reads the full records that a mirror sends to its other site, the peer. A key is read from all of its available
// replicas, in groups with one message per member, and is repaired first if too few of them have the newest version.

export const PAGE_BYTES_MAX = 4 * 1024 * 1024;
const PAGE_MS_MAX = 1_000;
/** How many keys with large records are read at a time. */
const LARGE_KEYS_MAX = 4;
const REPLICA_MS_MAX = 2_000;

type Found = ReplicaResponse<ReadResponse | DigestResponse>;

/** What each replica that responded stores for one key. */
export type ReplicaRecords = Map<NodeId, KvRecord | undefined>;

interface KeyRead {
  readonly key: RecordKey;
  readonly responses: Map<NodeId, Found>;
}

interface RecordsPlan extends ChangesPlan {
  readonly queried: readonly NodeId[];
  /** Called for each key, before any repair. */
  readonly onRead?: (key: RecordKey, stored: ReplicaRecords) => void;
  /** Called for each queried replica that did not return its record of the key. */
  readonly onUnreadable?: (node: NodeId, key: RecordKey) => void;
}

/**
 * Reads the keys from their replicas, and appends their records to `records` until that is full or the time is up.
 *
 * @returns how many keys were read, from the first on: at least one, if there is any. More may have been taken from
 * the iterator, so the caller must resume by this count.
 * @throws KvError as a read does
 */
export async function readRecords(
  keys: Iterator<RecordKey>,
  plan: RecordsPlan,
  records: KeyedRecord[],
  modules: ChangesModules,
): Promise<number> {
  const { clock } = modules;
  const until = clock.now() + PAGE_MS_MAX;
  let count = 0;
  let bytes = sizeOf(records);
  let group: KeyRead[] = [];
  while (count === 0 || (bytes < PAGE_BYTES_MAX && clock.now() < until)) {
    if (group.length === 0) group = await readGroup(keys, plan, modules);
    if (group.length === 0) break;
    // Take only a few large records at a time, so that the size of the page is checked again in between.
    const reads = group.splice(0, countWithinLargeLimit(group));
    await Promise.all(fetchLargeRecords(reads, modules));
    const versions = reads.map((read) => reportVersions(read, plan));
    const resolved = await resolveRecords(versions, plan, modules);
    records.push(...resolved);
    bytes += sizeOf(resolved);
    count += reads.length;
  }
  return count;
}

/** Reads the next keys with one request to each member, which returns a digest in place of a large record. */
async function readGroup(
  keys: Iterator<RecordKey>,
  { queried, replicasOf }: RecordsPlan,
  { clock, replicas }: ChangesModules,
): Promise<KeyRead[]> {
  const reads: KeyRead[] = [];
  while (reads.length < BATCH_ITEMS_MAX) {
    const next = keys.next();
    if (next.done === true) break;
    reads.push({ key: next.value, responses: new Map() });
  }
  const query = async (node: NodeId): Promise<void> => {
    const nodeReads = reads.filter(({ key }) =>
      replicasOf(partitionOfRecordKey(key)).list.includes(node),
    );
    if (nodeReads.length === 0) return;
    const nodeKeys = nodeReads.map(({ key }) => key);
    const response = await withTimeout<readonly Found[]>(clock, (deadline, respond) =>
      replicas.of(node).readMany(nodeKeys, deadline, respond),
    );
    nodeReads.forEach(({ responses }, at) => responses.set(node, responseAt(response, at)));
  };
  await Promise.all(queried.map(query));
  return reads;
}

/** How many of the reads, from the first on, include at most `LARGE_KEYS_MAX` keys with a large record. */
function countWithinLargeLimit(reads: readonly KeyRead[]): number {
  const large = reads.filter(({ responses }) => [...responses.values()].some(isDigest));
  const firstExcess = large[LARGE_KEYS_MAX];
  return firstExcess === undefined ? reads.length : reads.indexOf(firstExcess);
}

/** Replaces each digest in the responses with the record, which it requests from that replica singly. */
function fetchLargeRecords(
  reads: readonly KeyRead[],
  { clock, replicas }: ChangesModules,
): readonly Promise<void>[] {
  const replaceDigest = async ({ key, responses }: KeyRead, node: NodeId): Promise<void> => {
    const response = await withTimeout<ReadResponse>(clock, (deadline, respond) =>
      replicas.of(node).read(key, deadline, respond),
    );
    responses.set(node, response);
  };
  const fetches: Promise<void>[] = [];
  for (const read of reads) {
    for (const [node, found] of read.responses) {
      if (isDigest(found)) fetches.push(replaceDigest(read, node));
    }
  }
  return fetches;
}

/** The records that the replicas returned for the key. Calls the plan's `onUnreadable` and `onRead`. */
function reportVersions({ key, responses }: KeyRead, plan: RecordsPlan): ReplicaVersions {
  const stored: ReplicaRecords = new Map();
  for (const [node, found] of responses) {
    if (found.kind === "ok" && "record" in found.value) stored.set(node, found.value.record);
    else plan.onUnreadable?.(node, key);
  }
  plan.onRead?.(key, stored);
  return { key, records: [...stored.values()] };
}

/**
 * The record to send for each key: the merge of what the replicas returned if enough of them store that, and otherwise
 * the result of a read with repair. A version that only one replica stores could be lost here and survive at the peer.
 * Keys without a record are left out, and the order of the keys is not kept.
 */
export async function resolveRecords(
  all: readonly ReplicaVersions[],
  { replicasOf }: ChangesPlan,
  modules: ChangesModules,
): Promise<readonly KeyedRecord[]> {
  const agreed: KeyedRecord[] = [];
  const differing: ReplicaVersions[] = [];
  const merged = new Map<RecordKey, KvRecord | undefined>();
  for (const { key, records } of all) {
    const [record] = records;
    // "Enough" (`holdersNeeded`) means that every later read quorum includes one of them. A `strong` record must also
    // be uncontested: after a later Paxos promise, another proposal may be in flight.
    const isAgreed =
      record !== undefined &&
      records.length >= holdersNeeded(replicasOf(partitionOfRecordKey(key))) &&
      records.every((other) => other !== undefined && equalBytes(other.bytes, record.bytes)) &&
      (record.mode !== "strong" || record.isUncontested);
    if (isAgreed) agreed.push({ key, record });
    else {
      merged.set(key, mergedOf({ key, records }));
      differing.push({ key, records: records.map((each) => each && metadataOf(key, each)) });
    }
  }
  // The change feed's `resolveChanges` decides from the metadata which keys need a read, but returns no values. So
  // capture the records that it reads. With `NO_TIMESTAMP` as the time, it treats no value as expired.
  const readAndRepair = async (key: RecordKey, r: number): Promise<KvRecord | undefined> => {
    const record = await modules.readAndRepair(key, r);
    merged.set(key, record);
    return record;
  };
  const { unresolved } = await resolveChanges(
    differing,
    { replicasOf, now: NO_TIMESTAMP },
    readAndRepair,
  );
  const [failure] = unresolved.values();
  if (failure !== undefined) throw failure;
  const resolved = [...merged].flatMap(([key, record]) => (record ? [{ key, record }] : []));
  return [...agreed, ...resolved].map(withoutIntent);
}

/**
 * Removes a transaction's lock or commit record. The transaction is decided here, and the peer gets only its result.
 */
function withoutIntent({ key, record }: KeyedRecord): KeyedRecord {
  if (record.mode !== "strong" || record.intents.length === 0) return { key, record };
  const { promised, accepted, registerValue, window } = record;
  return {
    key,
    record: encodeStrong(key, { promised, accepted, registerValue, window, intents: NO_INTENTS }),
  };
}

export function sizeOf(records: readonly KeyedRecord[]): number {
  return records.reduce((sum, { record }) => sum + record.bytes.length, 0);
}

function isDigest(found: Found): boolean {
  return found.kind === "ok" && "digest" in found.value;
}

/** Sends a request with a timer of its own, because the local replica ignores its deadline while its disk hangs. */
function withTimeout<T>(
  clock: Clock,
  send: (deadline: Instant, onResponse: OnResponse<T>) => void,
): Promise<ReplicaResponse<T>> {
  return new Promise((resolve) => {
    const timer = clock.after(REPLICA_MS_MAX, () =>
      resolve({ kind: "unknown", reason: "deadline" }),
    );
    send(clock.now() + REPLICA_MS_MAX, (response) => {
      timer.cancel();
      resolve(response);
    });
  });
}
