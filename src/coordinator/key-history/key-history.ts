import { KvError } from "../../core/errors.ts";
import { END_OF_TIME, type HlcTimestamp } from "../../core/hlc.ts";
import { EntryAddresses, refInName, versionIn } from "../../core/key-history/entry.ts";
import { Lineage } from "../../core/key-history/lineage.ts";
import type { StoredMarker } from "../../core/key-history/purge-marker.ts";
import {
  sliceOf,
  type ReplicaHistory,
  type Slice,
  type StoredVersion,
} from "../../core/key-history/slice.ts";
import { orderOf } from "../../core/listing/key-range.ts";
import { LIST_ENTRIES_MAX, mergePages } from "../../core/listing/merge-pages.ts";
import { bucketOfRecordKey, keyOfRecordKey } from "../../core/record-key.ts";
import { merge } from "../../core/version/merge.ts";
import { asRegister, digestOf, type KvRecord } from "../../core/version/record.ts";
import { isExpired, type Version } from "../../core/version/version.ts";
import { sleep } from "../../ports/clock.ts";
import type { Operations } from "../../ports/operations.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import type { QueryModules } from "../listing/query-groups.ts";
import { KeyReplicas, type ReplicasPlan } from "./key-replicas.ts";

/** Most keys have few versions, so the first slice is small, and each further one is larger. */
const FIRST_ENTRIES = 16;
const GROWTH = 8;
/** A walk from the middle of a `strong` key's history begins this many entries earlier, to find a decided one. */
const ANCHOR_ENTRIES = 32;
const INTENT_POLL_MS = 20;

export interface KeyHistoryModules extends QueryModules, Pick<Operations, "read"> {
  readonly timestamps: Timestamps;
}

export interface KeyPlan extends ReplicasPlan {
  /** Waits for the transactions that may still write a version up to this timestamp. */
  readonly settledUpTo?: HlcTimestamp | undefined;
}

/** The history of one key, up to the record that was current when it was opened. It holds one slice at a time. */
export class KeyHistory {
  readonly head: KvRecord;
  readonly addresses: EntryAddresses;
  readonly replicas: KeyReplicas;
  /** Set once a walk has passed a version that the history lacks: it was visible until this timestamp. */
  gapUntil: HlcTimestamp | undefined;
  readonly #now: HlcTimestamp;
  readonly #first: Slice;

  private constructor(
    head: KvRecord,
    responses: readonly ReplicaHistory[],
    {
      addresses,
      now,
      replicas,
    }: Pick<KeyHistory, "addresses" | "replicas"> & { now: HlcTimestamp },
  ) {
    this.head = head;
    this.addresses = addresses;
    this.replicas = replicas;
    this.#now = now;
    this.#first = sliceOf(responses, { head, upTo: END_OF_TIME, now });
  }

  /**
   * @returns undefined if the key has no record, and so no history either: a tombstone stays as long as the entries
   * @throws KvError as a read does
   */
  static async open(plan: KeyPlan, modules: KeyHistoryModules): Promise<KeyHistory | undefined> {
    const { target } = plan;
    const replicas = new KeyReplicas(plan, modules);
    const addresses = new EntryAddresses(target.key);
    const readFirst = (): Promise<readonly ReplicaHistory[]> =>
      replicas.read(addresses.upTo(END_OF_TIME), FIRST_ENTRIES);
    let responses = await readFirst();
    const records = responses.map(({ record }) => record);
    let head: KvRecord | undefined;
    for (const record of records) if (record !== undefined) head = merge(target.key, head, record);
    const now = modules.timestamps.reading();
    if (target.properties.mode === "strong" && !isSettled(records, now)) {
      head = await settledRegister(plan, modules);
      responses = await readFirst();
    }
    return head && new KeyHistory(head, responses, { addresses, now, replicas });
  }

  get marker(): StoredMarker | undefined {
    return this.#first.marker;
  }

  /** All that the replicas store up to this timestamp, newest first. The first slice may begin above it. */
  async *slices(from: HlcTimestamp): AsyncGenerator<Slice> {
    let upTo: HlcTimestamp | undefined = from;
    if (this.#isInFirst(from)) {
      yield this.#first;
      upTo = this.#first.rest;
    }
    // This ends at the deadline at the latest, when a read fails.
    for (let size = FIRST_ENTRIES; upTo !== undefined;) {
      size = Math.min(LIST_ENTRIES_MAX, size * GROWTH);
      const responses = await this.replicas.read(this.addresses.upTo(upTo), size);
      const slice = sliceOf(responses, { head: this.head, upTo, now: this.#now });
      yield slice;
      upTo = slice.rest;
    }
  }

  /** The versions up to this timestamp that readers could see, and that no purge hides, newest first. */
  async *versions(upTo: HlcTimestamp): AsyncGenerator<StoredVersion> {
    const { head, marker } = this;
    const isFromHead = this.#isInFirst(upTo);
    const isStrong = head.mode === "strong";
    const lineage = isStrong ? new Lineage(isFromHead ? head.version : undefined) : undefined;
    const from = isStrong && !isFromHead ? await this.#anchorAbove(upTo) : upTo;
    for await (const slice of this.slices(from)) {
      for (const stored of slice.versions) {
        const { timestamp } = stored.ref;
        if (marker !== undefined && timestamp < marker.keptFrom) return;
        const isDecided = lineage?.isDecided(stored) ?? true;
        this.#noteGap(lineage);
        if (isDecided && timestamp <= upTo) yield stored;
        if (lineage?.isEnded === true) return;
      }
    }
    lineage?.pass();
    this.#noteGap(lineage);
  }

  /** @returns undefined if the value was dropped, or has just been purged or collected */
  async withValue({ holders, ref, version }: StoredVersion): Promise<Version | undefined> {
    if (holders === undefined || version.content === undefined) return version;
    if (holders.length === 0) return undefined;
    const entry = await this.replicas.readEntry(this.addresses.of(ref), holders);
    return entry?.mode === "lww" && entry.isEntry ? versionIn(ref, entry).version : undefined;
  }

  /** What a purge has erased is no gap. */
  #noteGap(lineage: Lineage | undefined): void {
    const gapUntil = lineage?.gapUntil;
    if (gapUntil !== undefined && gapUntil > (this.marker?.keptFrom ?? 0))
      this.gapUntil ??= gapUntil;
  }

  #isInFirst(timestamp: HlcTimestamp): boolean {
    return (
      this.#first.rest === undefined || timestamp > this.#first.rest || timestamp === END_OF_TIME
    );
  }

  async #anchorAbove(timestamp: HlcTimestamp): Promise<HlcTimestamp> {
    const range = this.addresses.above(timestamp);
    const responses = await this.replicas.read(range, ANCHOR_ENTRIES);
    const { through } = mergePages(
      responses.map(({ page }) => page),
      orderOf(range),
    );
    return (through && refInName(through)?.timestamp) ?? END_OF_TIME;
  }
}

/** Whether a majority's registers show the decided current version, by the rules of a `strong` read. */
export function isSettled(records: readonly (KvRecord | undefined)[], now: HlcTimestamp): boolean {
  const register = asRegister(records[0]);
  if (!records.every((record) => digestOf(record) === digestOf(register))) return false;
  if (register === undefined || register.isEmpty) return true;
  const hasExpired = register.versions.some((version) => isExpired(version, now));
  return register.isUncontested && register.intents.length === 0 && !hasExpired;
}

/**
 * Reads the register as a client would. A transaction commits at the highest timestamp of its intents, which may be
 * before the moment that is asked for. If the read did not wait for it, a listing could show one key from before the
 * commit, and the next from after it.
 */
async function settledRegister(
  { opContext, settledUpTo, target: { key } }: KeyPlan,
  { clock, read }: KeyHistoryModules,
): Promise<KvRecord | undefined> {
  const address = { bucket: bucketOfRecordKey(key), key: keyOfRecordKey(key) };
  for (;;) {
    const timeoutMs = Math.max(1, opContext.deadline.endsAt - clock.now());
    const { record } = await read({ ...address, r: undefined, timeoutMs, span: opContext.span });
    const isPending = asRegister(record)?.intents.some(
      (it) => it.kind === "pending" && it.writes && it.timestamp <= (settledUpTo ?? 0),
    );
    if (isPending !== true) return record;
    if (timeoutMs <= 2 * INTENT_POLL_MS)
      throw new KvError(
        "read-timeout",
        "a transaction that began before that moment is still undecided",
      );
    await sleep(clock, INTENT_POLL_MS);
  }
}
