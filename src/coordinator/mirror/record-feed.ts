import { cursorText, parseCursor, type ChangeCursor } from "../../core/changes/change-cursor.ts";
import { membersNeeded } from "../../core/changes/coverage.ts";
import { base64url, EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import type { BucketName, Key } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ReplicaSet } from "../../core/layout/replica-set.ts";
import { LOG_ENTRIES_MAX } from "../../core/messages/changes.ts";
import { bucketWatermark, type Mirror } from "../../core/mirror/mirror.ts";
import type { KeyedRecord, RecordPage } from "../../core/mirror/site-messages.ts";
import type { AdmissionModules } from "../admission/admission.ts";
import { checkLease } from "../admission/lease-check.ts";
import type { ChangeFeed } from "../changes/change-feed.ts";
import { planOf, type ChangesPage, type ChangesPlan } from "../changes/plan.ts";
import { snapshotPage, snapshotStart } from "../changes/snapshot.ts";
import { Deadline } from "../rounds/deadline.ts";
import { partitionSnapshotPage, type PartitionSnapshotModules } from "./partition-snapshot.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { PAGE_BYTES_MAX, readRecords, sizeOf } from "./read-records.ts";
import { readLogRecords } from "./log-records.ts";
import { recordKey } from "../../core/record-key.ts";

/** A response combines pages of the change feed up to these limits, so that round trips do not limit its throughput. */
const RESPONSE_RECORDS_MAX = 8_000;
const RESPONSE_MS_MAX = 500;
const PAGE_TIMEOUT_MS = 4_000;

export interface RecordFeedModules
  extends PartitionSnapshotModules, Pick<AdmissionModules, "awaitLease" | "caughtUp" | "running"> {
  readonly changeFeed: Pick<ChangeFeed, "resume">;
  readonly clusterConfig: () => ClusterConfig;
}

/** The change feed as a mirror reads it: with full records, and with every tombstone. */
export class RecordFeed {
  readonly #modules: RecordFeedModules;

  constructor(modules: RecordFeedModules) {
    this.#modules = modules;
  }

  /** The cursor for future changes only. */
  end(bucket: BucketName): Promise<string> {
    return this.#run(bucket, async (plan) =>
      cursorText(plan, await snapshotStart({ plan, hasCopy: true, isNow: true }, this.#modules)),
    );
  }

  /** A missing or unusable cursor starts a snapshot, which misses no delete because the tombstones are retained. */
  async changes(
    bucket: BucketName,
    mirror: Mirror,
    since: string | undefined,
    isDrain: boolean,
  ): Promise<RecordPage> {
    const { clock, clusterWatermark } = this.#modules;
    const { inbound, role } = mirror;
    // Two sites that both reported their capped watermarks would wait for each other.
    const isUncapped =
      role === "two-way" && inbound !== undefined && inbound.settled >= inbound.start;
    const records: KeyedRecord[] = [];
    const until = clock.now() + RESPONSE_MS_MAX;
    let next = since;
    do {
      const watermark = bucketWatermark(isUncapped ? undefined : mirror, clusterWatermark());
      const end = { wallMs: clock.wallMs(), watermark, isDrain };
      const page = await this.#page(bucket, isDrain, next, records);
      next = page.next;
      if (page.isCurrent) return { records, next, end };
      if (page.missingMembers) return { records, next, missingMembers: page.missingMembers };
    } while (
      clock.now() < until &&
      records.length < RESPONSE_RECORDS_MAX &&
      sizeOf(records) < PAGE_BYTES_MAX
    );
    return { records, next };
  }

  /** One page of all records, in key order. */
  scan(bucket: BucketName, after: Key | undefined): Promise<RecordPage> {
    const records: KeyedRecord[] = [];
    return this.#run(bucket, async (plan) => {
      const start = await snapshotStart({ plan, hasCopy: true, isNow: true }, this.#modules);
      const snapshot = { fence: start.fence, hasCopy: true, after };
      const fill: ChangesPlan["fill"] = async (changes) => {
        const keys = changes.map(({ key }) =>
          recordKey(bucket, key, plan.followed.partitionSegments),
        );
        const queried = [...start.members.keys()];
        const count = await readRecords(
          keys.values(),
          { ...plan, queried },
          records,
          this.#modules,
        );
        return changes.slice(0, count);
      };
      const { page, silent } = await snapshotPage(
        { ...start, snapshot },
        { ...plan, fill },
        this.#modules,
      );
      if (page === undefined)
        throw new KvError("read-unavailable", `${silent.join(", ")} did not respond`);
      const last = page.cursor.snapshot?.after;
      return { records, next: last && base64url(last) };
    });
  }

  #page(
    bucket: BucketName,
    isDrain: boolean,
    since: string | undefined,
    records: KeyedRecord[],
  ): Promise<ChangesPage & { readonly next: string }> {
    return this.#run(bucket, async (usual) => {
      // With an R or W of 1 or N, the bucket's own quorums would stop the mirror when one replica fails.
      const quorums = (partition: number, isComplete: boolean): ReplicaSet => {
        const replicas = usual.replicasOf(partition);
        // A drain reads every replica. An unacknowledged write on one of them would later appear at this site alone.
        if (isDrain) return { ...replicas, r: replicas.n };
        const majority = Math.floor(replicas.n / 2) + 1;
        const needed = isComplete ? membersNeeded(replicas) - replicas.extra : 0;
        return { ...replicas, r: Math.max(majority, needed), w: majority };
      };
      const logPlan = { ...usual, replicasOf: (partition: number) => quorums(partition, false) };
      const plan: ChangesPlan = {
        ...usual,
        replicasOf: (partition) => quorums(partition, true),
        readPage: ({ snapshot, ...cursor }) =>
          snapshot === undefined
            ? readLogRecords(cursor, logPlan, plan.replicasOf, records, this.#modules)
            : partitionSnapshotPage({ ...cursor, snapshot }, plan, records, this.#modules),
      };
      const from =
        usableCursor(plan, since) ??
        (await snapshotStart({ plan, hasCopy: true, isNow: false }, this.#modules));
      const page = await this.#modules.changeFeed.resume(from, plan);
      const { cursor } = page;
      return { ...page, next: `${cursorText(plan, cursor)}.${cursor.snapshot?.partition ?? 0}` };
    });
  }

  async #run<T>(bucket: BucketName, read: (plan: ChangesPlan) => Promise<T>): Promise<T> {
    const { awaitLease, caughtUp, clock, clusterConfig, running } = this.#modules;
    const [outcome, until] = ["not-applied", clock.now() + PAGE_TIMEOUT_MS] as const;
    await caughtUp(outcome, until);
    await awaitLease(outcome, until);
    const config = clusterConfig();
    const deadline = new Deadline(clock, PAGE_TIMEOUT_MS);
    const cohort = running.begin();
    try {
      const followed = { bucket, prefix: EMPTY_BYTES };
      const fill: ChangesPlan["fill"] = async (changes) => changes;
      const usual = planOf(config, { followed, limit: LOG_ENTRIES_MAX, deadline, fill });
      const plan = { ...usual, deletesKeptMs: Infinity };
      const result = await read(plan);
      await checkLease({ version: config.version, outcome, until: deadline.endsAt }, this.#modules);
      running.checkNotOvertaken(cohort, outcome);
      return result;
    } finally {
      running.end(cohort);
      deadline.cancel();
    }
  }
}

/** @param since a cursor of the change feed, optionally followed by a dot and the partition of its snapshot */
function usableCursor(plan: ChangesPlan, since: string | undefined): ChangeCursor | undefined {
  const [, text, digits = "0"] = /^([^.]+)(?:\.(\d+))?$/.exec(since ?? "") ?? [];
  const partition = Number(digits);
  if (text === undefined || partition >= PARTITION_COUNT) return undefined;
  try {
    const cursor = parseCursor(plan, text);
    if (cursor.since !== plan.since) return undefined;
    return { ...cursor, snapshot: cursor.snapshot && { ...cursor.snapshot, partition } };
  } catch (error) {
    if (hasCode(error, "cursor-too-old", "cursor-invalid")) return undefined;
    throw error;
  }
}
