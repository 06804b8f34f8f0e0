import {
  cursorText,
  isSnapshotCursor,
  parseCursor,
  type ChangeCursor,
} from "../../core/changes/change-cursor.ts";
import { membersNeeded } from "../../core/changes/coverage.ts";
import { base64url, EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import type { BucketName, Key, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ReplicaSet } from "../../core/layout/replica-set.ts";
import { LOG_ENTRIES_MAX } from "../../core/messages/changes.ts";
import { bucketWatermark, type Mirror } from "../../core/mirror/mirror.ts";
import type { KeyedRecord, RecordPage } from "../../core/mirror/site-messages.ts";
import { type AdmissionModules, checkLease } from "../admission/admission.ts";
import type { ChangeFeed } from "../changes/change-feed.ts";
import {
  planOf,
  type ChangesPage,
  type ChangesPlan,
  type ChangesModules,
} from "../changes/plan.ts";
import { snapshotPage, snapshotStart } from "../changes/snapshot.ts";
import { Deadline } from "../rounds/deadline.ts";
import { partitionSnapshotPage, type ScanMember } from "./partition-snapshot.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { PAGE_BYTES_MAX, readRecords, sizeOf } from "./read-records.ts";
import { readAvailableLogs, readLogRecords } from "./log-records.ts";
import { recordKey } from "../../core/record-key.ts";

/** A response combines pages of the change feed up to these limits, so that round trips do not limit its throughput. */
const RESPONSE_RECORDS_MAX = 8_000;
const RESPONSE_MS_MAX = 500;
const PAGE_TIMEOUT_MS = 4_000;

export interface RecordFeedModules
  extends ChangesModules, Pick<AdmissionModules, "awaitLease" | "caughtUp" | "running"> {
  readonly changeFeed: Pick<ChangeFeed, "resume">;
  readonly clusterConfig: () => ClusterConfig;
  readonly scan: ScanMember;
}

type FeedPage = Pick<ChangesPage, "isCurrent" | "missingMembers"> & { readonly next: string };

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

  /**
   * A missing or unusable cursor starts a snapshot, which misses no delete because the tombstones are retained. Each
   * response of a snapshot has one page of new changes, and then at least one page of the snapshot.
   */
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
    let next = since;
    if (next !== undefined && isInSnapshot(next))
      next = await this.#newChanges(bucket, next, records);
    const until = clock.now() + RESPONSE_MS_MAX;
    do {
      const watermark = bucketWatermark(isUncapped ? undefined : mirror, clusterWatermark());
      const end = { wallMs: clock.wallMs(), watermark, isDrain };
      const page = await this.#page(bucket, isDrain, next, records);
      // A new snapshot starts at the end of the logs, so the latest changes would wait until it reaches their keys.
      if (next !== undefined && !isInSnapshot(next) && isInSnapshot(page.next))
        await this.#newChanges(bucket, next, records);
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
      const addValues: ChangesPlan["addValues"] = async (changes) => {
        const keys = changes.map(({ key }) => recordKey(bucket, key, plan.feed.partitionSegments));
        const queried = [...start.members.keys()];
        const count = await readRecords(
          keys.values(),
          { ...plan, queried },
          records,
          this.#modules,
        );
        return changes.slice(0, count);
      };
      const { page, unresponsive } = await snapshotPage(
        { ...start, snapshot },
        { ...plan, addValues },
        this.#modules,
      );
      if (page === undefined)
        throw new KvError("read-unavailable", `${unresponsive.join(", ")} did not respond`);
      const last = page.cursor.snapshot?.after;
      return { records, next: last && base64url(last) };
    });
  }

  /** The next page of the logs or the snapshot. While that waits for members, the other members' changes are sent. */
  async #page(
    bucket: BucketName,
    isDrain: boolean,
    since: string | undefined,
    records: KeyedRecord[],
  ): Promise<FeedPage> {
    const earlier = records.length;
    let unresponsive: readonly NodeId[] = [];
    try {
      return await this.#run(bucket, async (basePlan) => {
        const logPlan = withQuorums(basePlan, isDrain ? "all" : "majority");
        const plan: ChangesPlan = {
          ...withQuorums(basePlan, isDrain ? "all" : "complete"),
          readPage: async ({ snapshot, ...cursor }) => {
            const attempt = await (snapshot === undefined
              ? readLogRecords(cursor, logPlan, plan.replicasOf, records, this.#modules)
              : partitionSnapshotPage({ ...cursor, snapshot }, plan, records, this.#modules));
            if (attempt.page === undefined) unresponsive = attempt.unresponsive;
            return attempt;
          },
        };
        const from =
          usableCursor(plan, since) ??
          (await snapshotStart({ plan, hasCopy: true, isNow: false }, this.#modules));
        const page = await this.#modules.changeFeed.resume(from, plan);
        return { ...page, next: textOf(plan, page.cursor) };
      });
    } catch (error) {
      if (!hasCode(error, "read-unavailable") || unresponsive.length === 0 || since === undefined)
        throw error;
      records.length = earlier;
      const next = isInSnapshot(since) ? since : await this.#newChanges(bucket, since, records);
      if (records.length === 0) throw error;
      return { next, isCurrent: false, missingMembers: unresponsive };
    }
  }

  /** As `readAvailableLogs`. It leaves the reporting of a failure to the page that it accompanies. @returns the cursor */
  async #newChanges(bucket: BucketName, since: string, records: KeyedRecord[]): Promise<string> {
    const earlier = records.length;
    try {
      return await this.#run(bucket, async (basePlan) => {
        const plan = withQuorums(basePlan, "majority");
        const cursor = usableCursor(plan, since);
        if (cursor === undefined) return since;
        return textOf(plan, await readAvailableLogs(cursor, plan, records, this.#modules));
      });
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      records.length = earlier;
      return since;
    }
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
      const feed = { bucket, prefix: EMPTY_BYTES };
      const addValues: ChangesPlan["addValues"] = async (changes) => changes;
      const basePlan = planOf(config, { feed, limit: LOG_ENTRIES_MAX, deadline, addValues });
      const plan = { ...basePlan, deletesKeptMs: Infinity };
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

/**
 * With an R or W of 1 or N, the bucket's own quorums would stop the mirror when one replica fails.
 *
 * @param quorum `complete` includes every acknowledged write. A drain needs `all`, because an unacknowledged write on
 * one replica would later appear at this site alone.
 */
function withQuorums(basePlan: ChangesPlan, quorum: "majority" | "complete" | "all"): ChangesPlan {
  const replicasOf = (partition: number): ReplicaSet => {
    const replicas = basePlan.replicasOf(partition);
    if (quorum === "all") return { ...replicas, r: replicas.n };
    const majority = Math.floor(replicas.n / 2) + 1;
    const needed = quorum === "complete" ? membersNeeded(replicas) - replicas.extra : 0;
    return { ...replicas, r: Math.max(majority, needed), w: majority };
  };
  return { ...basePlan, replicasOf };
}

function textOf(plan: ChangesPlan, cursor: ChangeCursor): string {
  return `${cursorText(plan, cursor)}.${cursor.snapshot?.partition ?? 0}`;
}

function isInSnapshot(since: string): boolean {
  return isSnapshotCursor(since.split(".", 1).join());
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
