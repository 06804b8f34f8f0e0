import { majority } from "../../core/buckets/bucket.ts";
import { nOf } from "../../core/buckets/quorum-sizes.ts";
import { prunableUpTo } from "../../core/buckets/timestamp-limits.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { BucketName, WriteId } from "../../core/ids.ts";
import { BATCH_ITEMS_MAX, GROUP_BYTES_MAX } from "../../core/limits/batch-limits.ts";
import { isReceiving, limitsOf, type InboundFence, type Mirror } from "../../core/mirror/mirror.ts";
import type { KeyedRecord } from "../../core/mirror/site-messages.ts";
import { partitionOfRecordKey } from "../../core/record-key.ts";
import { filterInbound, needsLocalRecord } from "../../core/mirror/inbound-record.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { clientWriteOf, PLAIN_ATTEMPT } from "../../core/version/client-write.ts";
import type { Instant } from "../../ports/clock.ts";
import { type GuardModules, runGuarded } from "../admission/config-guard.ts";
import { planOf, type SequencerPlan } from "../sequencer/sequencer-plan.ts";
import { OperationContext } from "../engine/operation-context.ts";
import { read } from "../quorum/quorum-read.ts";
import { replicate, WRITE, type WritePhase } from "../quorum/replicate.ts";
import type { RoundModules } from "../engine/engine.ts";
import { propertiesOf } from "../target.ts";

/** Groups in flight: enough to overlap the replicas' fsyncs, and few enough not to delay client writes. */
const CONCURRENT_GROUPS_MAX = 3;
/**
 * Groups start at this size, and grow only while they finish in time, so that a backlog does not starve the clients.
 */
const GROUP_RECORDS_MIN = 16;
const GROUP_MS_MAX = 150;
const TIMEOUT_MS = 5_000;
/** A plan has a client's write, but a mirrored record has none. */
const NO_WRITE = clientWriteOf("mirror" as WriteId, {}, PLAIN_ATTEMPT);

/** Only the request for several keys can say that a record is mirrored, so a single key travels in it too. */
const MIRRORED_WRITES: WritePhase = {
  ...WRITE,
  sendMany: ({ replica, deadline, span }, writes, onResponse) =>
    replica.writeMany({ writes, durability: "sync", isMirrored: true }, deadline, onResponse, span),
};

interface RecordWriterModules extends RoundModules, GuardModules {
  /** The timestamp up to which version vectors may be pruned: `TombstoneGc.pruningWatermark`. */
  readonly pruningWatermark: () => HlcTimestamp;
  readonly sequencer: {
    proposeMirrored(
      plan: SequencerPlan,
      register: StrongRecord,
      fence: () => HlcTimestamp,
    ): Promise<void>;
  };
}

interface RecordWrite {
  readonly bucket: BucketName;
  /** The mirror as it was when the records were requested. */
  readonly mirror: Mirror;
  /**
   * `peer`: the records come from the other site. They may be of any age, and are not sent back to it.
   * `local`: a reseed, which reconciles two diverged sites, has given them new timestamps, so they count as this site's
   * own writes.
   */
  readonly origin: "peer" | "local";
  readonly page: PeerPage;
}

/**
 * One page of records from the peer. A possible late write (see {@link RecordWriter}) is stored only when the peer has
 * sent it a second time, so the same page may be requested more than once.
 */
export interface PeerPage {
  readonly requestedAt: Instant;
  /**
   * For each possible late write: when this site first found no trace of it. The writer adds entries, and the caller
   * keeps them from one request to the next until the page is complete.
   */
  readonly unknownSince: Map<string, Instant>;
  /** The writer clears it if it has left out a record. The page must then be requested again. */
  isComplete: boolean;
}

/** The inbound fence, and its value when this site began to receive. Nothing up to `start` counts as a late write. */
type FenceAndStart = Pick<InboundFence, "start" | "fence">;

interface RecordWriterOptions {
  readonly requestTimeoutMaxMs: number;
  /** How long a tombstone is kept at least; 0 if tombstones are never collected. */
  readonly forgetAfterMs: number;
}

/**
 * Stores the records that arrive from the other site of a mirror, the peer. They keep their timestamps, so storing one
 * twice or out of order is harmless. `lww` and `siblings` records are merged into their replicas, and `strong` records
 * are proposed.
 *
 * When `write` resolves, each record is synced on a majority of its replicas and on at least W, unless
 * `page.isComplete` was cleared. The mirror's cursor then moves on, and the peer never sends the record again.
 *
 * Invariant: a version that this site has deleted is never stored again. For client writes, replicas ensure that with
 * the write fence, a timestamp up to which they reject writes. Mirrored records can be of any age, so they bypass it.
 * They are checked against the inbound fence instead, the timestamp up to which this site has all of the peer's writes.
 * "The fence" below means the inbound one.
 *
 * Suppose that the mirror's worker on n1 receives k=v at timestamp 100, and stalls. The worker on n2 takes over, and
 * stores v and then its delete at 150. The fence passes 150, and the tombstone is collected. If n1 now stored its page,
 * nothing would supersede v. So the writer drops the versions up to the fence. It checks the fence immediately before
 * it sends a record to the replicas, and tombstone GC waits for the messages in flight.
 *
 * The exception is a late write: a version that this site has never had, although the fence has passed it. For example,
 * it reached only one of the peer's replicas, which was then down for a long time. `#admitUnknown` tells such a
 * version from a deleted one; see also `core/mirror/inbound-record.ts`.
 */
export class RecordWriter {
  readonly #timeoutMs: number;
  readonly #forgetAfterMs: number;
  readonly #modules: RecordWriterModules;

  constructor(options: RecordWriterOptions, modules: RecordWriterModules) {
    // Tombstone GC waits this long for copies in flight.
    this.#timeoutMs = Math.min(TIMEOUT_MS, options.requestTimeoutMaxMs);
    this.#forgetAfterMs = options.forgetAfterMs || Infinity;
    this.#modules = modules;
  }

  /** @throws KvError as a write does, after which any of the records may be stored */
  async write(records: readonly KeyedRecord[], write: RecordWrite): Promise<void> {
    const { clock } = this.#modules;
    let size = GROUP_RECORDS_MIN;
    // The concurrent loops share one generator. A throw out of one `for…of` closes it, which ends the others too.
    const groups = groupsOf(records, () => size);
    const work = async (): Promise<void> => {
      for (const group of groups) {
        const begun = clock.now();
        await this.#writeGroup(group, write);
        const isInTime = clock.now() - begun < GROUP_MS_MAX;
        const next = isInTime ? 2 * group.length : group.length / 2;
        size = Math.min(BATCH_ITEMS_MAX, Math.max(GROUP_RECORDS_MIN, next));
      }
    };
    await allFinished(Array.from({ length: CONCURRENT_GROUPS_MAX }, work));
  }

  async #writeGroup(group: readonly KeyedRecord[], write: RecordWrite): Promise<void> {
    const until = this.#modules.clock.now() + this.#timeoutMs;
    // Errors report the outcome `unknown`, because other groups may be stored already.
    await runGuarded({ outcome: "unknown", until }, this.#modules, () =>
      // All records are of one bucket, so they have the same mode.
      group[0]?.record.mode === "strong"
        ? allFinished(group.map((each) => this.#propose(each, write)))
        : this.#merge(group, write),
    );
  }

  /** Filters `lww` or `siblings` records by the inbound fence, and writes the rest to their replicas. */
  async #merge(received: readonly KeyedRecord[], write: RecordWrite): Promise<void> {
    const inbound = this.#currentFence(write);
    const group = await this.#filter(received, write, inbound);
    // The filter may have read replicas, so check that its fence still holds. The deadline starts with that check, and
    // no replica takes a record after it. A repeat is rare, because the fence rises once in minutes.
    if (inbound.fence !== this.#currentFence(write).fence) return this.#merge(received, write);
    const opContext = new OperationContext(this.#modules.clock, this.#timeoutMs);
    opContext.batch = group;
    const phase = write.origin === "peer" ? MIRRORED_WRITES : undefined;
    const store = async ({ key, record }: KeyedRecord): Promise<void> => {
      const replicated = { record, timestamp: record.timestamp, purpose: "client", phase } as const;
      await replicate(this.#plan(key, write, opContext), replicated, this.#modules);
    };
    await allFinished(group.map(store));
  }

  /** Removes the versions that this site has superseded, and holds back records with an unproven late write. */
  async #filter(
    records: readonly KeyedRecord[],
    write: RecordWrite,
    { start, fence }: FenceAndStart,
  ): Promise<readonly KeyedRecord[]> {
    const { clock, clusterConfig, pruningWatermark } = this.#modules;
    const limits = limitsOf(clusterConfig().mirrors?.get(write.bucket));
    const pruneUpTo = prunableUpTo(limits, pruningWatermark());
    const inbound = { start, fence, pruneUpTo };
    const opContext = new OperationContext(clock, this.#timeoutMs);
    const group: KeyedRecord[] = [];
    const filter = async ({ key, record }: KeyedRecord): Promise<void> => {
      // Only narrows the type: `strong` records go through `#propose`.
      if (record.mode === "strong") return;
      const local = needsLocalRecord(record, inbound)
        ? await this.#readMajority(this.#plan(key, write, opContext))
        : undefined;
      // `unknown`: the versions in `remaining`, up to the fence, of which this site has no trace. Each is either a late
      // write, or was deleted here and its tombstone collected. Most records have none.
      const { record: remaining, unknown } = filterInbound(key, record, local, inbound);
      const ids = unknown.map((dot) => `${fence} ${dot.actor} ${dot.timestamp} ${latin1Text(key)}`);
      if (remaining !== undefined && this.#admitUnknown(ids, write))
        group.push({ key, record: remaining });
    };
    await allFinished(records.map(filter));
    return group;
  }

  /**
   * Whether a record with these unknown versions may be stored: there are none, or each is a proven late write. If not,
   * this notes the time and marks the page as incomplete, so that it is requested again.
   *
   * The proof is that the peer sends the version in a page requested after this site had found no trace of it. Had it
   * been deleted here, its tombstone would have been collected by then. That happens only after a majority of the
   * peer's replicas have the tombstone, and from then on the peer cannot send the deleted version.
   *
   * An entry of `unknownSince` expires after `forgetAfterMs`, or when the fence rises (its id includes the fence). By
   * then another worker could have stored the version, a client deleted it, and this site collected the tombstone.
   */
  #admitUnknown(ids: readonly string[], { page }: RecordWrite): boolean {
    const now = this.#modules.clock.now();
    let areAllProven = true;
    for (const id of ids) {
      const notedAt = page.unknownSince.get(id) ?? -Infinity;
      const isNoted = now - notedAt < this.#forgetAfterMs;
      if (!isNoted) page.unknownSince.set(id, now);
      const isProven = isNoted && notedAt <= page.requestedAt;
      if (!isProven) areAllProven = false;
    }
    if (!areAllProven) page.isComplete = false;
    return areAllProven;
  }

  /**
   * Reads this site's record. A majority has everything up to the fence, because each page was stored on a majority.
   * The read gets no GC watermark, so that it repairs old tombstones like any other version.
   */
  async #readMajority(plan: SequencerPlan): Promise<KvRecord | undefined> {
    const r = majority(nOf(plan));
    const none = (): HlcTimestamp => NO_TIMESTAMP;
    const modules = { ...this.#modules, clusterWatermark: none, highestWatermark: none };
    return (await read({ ...plan, r, readRepair: "blocking" }, modules)).record;
  }

  /**
   * Stores a `strong` record through a proposal, which keeps the version with the higher timestamp and applies the
   * fence itself (`mirroredRegister`). Without a `registerValue`, the key was never written; a delete has one.
   */
  async #propose({ key, record }: KeyedRecord, write: RecordWrite): Promise<void> {
    if (record.mode !== "strong" || record.registerValue === undefined) return;
    const { clock, sequencer } = this.#modules;
    const opContext = new OperationContext(clock, this.#timeoutMs);
    const plan = this.#plan(key, write, opContext);
    await sequencer.proposeMirrored(plan, record, () => this.#currentFence(write).fence);
  }

  #plan(
    key: KeyedRecord["key"],
    { bucket }: RecordWrite,
    opContext: OperationContext,
  ): SequencerPlan {
    const config = this.#modules.clusterConfig();
    const properties = propertiesOf(config, bucket);
    const { n } = config.layout.replicaSet(partitionOfRecordKey(key), properties);
    // A repair waits for this many replicas, or for the bucket's W if that is more.
    const request = { action: "repair", key, write: NO_WRITE, w: majority(n) } as const;
    return planOf(request, properties, config, opContext);
  }

  /** The mirror's current inbound fence. @throws KvError `mirror-refused` if the records are no longer wanted */
  #currentFence({ bucket, mirror: { id, epoch }, origin }: RecordWrite): FenceAndStart {
    const mirror = this.#modules.clusterConfig().mirrors?.get(bucket);
    if (mirror?.id === id && mirror.epoch === epoch) {
      // This site's own writes pass the ordinary write fence, so nothing is filtered.
      if (origin === "local") return { start: NO_TIMESTAMP, fence: NO_TIMESTAMP };
      if (isReceiving(mirror) && mirror.inbound !== undefined) return mirror.inbound;
    }
    throw new KvError("mirror-refused", `the mirror of '${bucket}' has just changed; retry`);
  }
}

function* groupsOf(
  records: readonly KeyedRecord[],
  recordsMax: () => number,
): Generator<readonly KeyedRecord[]> {
  let group: KeyedRecord[] = [];
  let bytes = 0;
  for (const each of records) {
    const size = each.key.length + each.record.bytes.length;
    if (group.length >= recordsMax() || (bytes > 0 && bytes + size > GROUP_BYTES_MAX)) {
      yield group;
      [group, bytes] = [[], 0];
    }
    group.push(each);
    bytes += size;
  }
  if (group.length > 0) yield group;
}

/** Like `Promise.all`, but leaves nothing running when it rejects. */
async function allFinished(tasks: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(tasks);
  await Promise.all(tasks);
}
