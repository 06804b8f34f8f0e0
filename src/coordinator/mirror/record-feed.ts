import { majority } from "../../core/buckets/bucket.ts";
import { logQuorumSize } from "../../core/buckets/quorum-sizes.ts";
import {
  cursorText,
  isSnapshotCursor,
  parseCursor,
  type ChangeCursor,
} from "../../core/changes/change-cursor.ts";
import { base64url, EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { BucketName, Key, NodeId } from "../../core/ids.ts";
import type { ReplicaSet } from "../../core/layout/replica-set.ts";
import { LOG_ENTRIES_MAX } from "../../core/messages/changes.ts";
import { bucketWatermark, type Mirror } from "../../core/mirror/mirror.ts";
import type { KeyedRecord, RecordPage } from "../../core/mirror/site-messages.ts";
import { type GuardModules, runGuarded } from "../admission/config-guard.ts";
import type { ChangeFeed } from "../changes/change-feed.ts";
import {
  planOf,
  type ChangesPage,
  type ChangesPlan,
  type ChangesModules,
} from "../changes/plan.ts";
import { logEndCursor, snapshotCursor, snapshotPage } from "../changes/snapshot.ts";
import { partitionSnapshotPage, type ScanMember } from "./partition-snapshot.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { PAGE_BYTES_MAX, readRecords, sizeOf } from "./read-records.ts";
import { readAvailableLogs, readLogRecords } from "./log-records.ts";
import { recordKey } from "../../core/record-key.ts";

/** A response combines pages of the change feed up to these limits, so that round trips do not limit its throughput. */
const RESPONSE_RECORDS_MAX = 8_000;
const RESPONSE_MS_MAX = 500;
const PAGE_TIMEOUT_MS = 4_000;

export interface RecordFeedModules extends ChangesModules, GuardModules {
  readonly changeFeed: Pick<ChangeFeed, "resume">;
  readonly scan: ScanMember;
}

type FeedPage = Pick<ChangesPage, "isCurrent" | "missingMembers"> & { readonly next: string };

/**
 * The sending side of a mirror: serves a bucket's change feed to the other site, the peer. It uses the cursors and
 * rules of the clients' feed (`ChangeFeed`), with three differences. Pages carry full records, with their timestamps.
 * Snapshots always include tombstones (`hasCopy`), and run in storage order. And a cursor never gets too old, because
 * this site keeps each tombstone until the peer has it.
 *
 * The peer pulls pages with a cursor. Normally they come from the replicas' change logs. A peer without a usable cursor
 * first gets a snapshot of the whole bucket, and then the logs from the point at which that snapshot began. A
 * snapshot's cursor holds those log positions too, and `#appendAvailableChanges` advances them meanwhile.
 *
 * The functions that build a page append its records to a shared `records` array, instead of returning them.
 */
export class RecordFeed {
  readonly #modules: RecordFeedModules;

  constructor(modules: RecordFeedModules) {
    this.#modules = modules;
  }

  /** The cursor at the end of the logs, which skips the snapshot and yields only future changes. */
  end(bucket: BucketName): Promise<string> {
    return this.#withPlan(bucket, async (plan) =>
      cursorText(plan, await logEndCursor(plan, this.#modules)),
    );
  }

  /**
   * The next records after `token`. A missing or unusable cursor starts a snapshot. A snapshot can take long, so each
   * of its responses begins with one page of new changes.
   *
   * @param isDrain this is the last read before the sites swap roles, so it must cover the logs of all replicas
   */
  async changes(
    bucket: BucketName,
    mirror: Mirror,
    token: string | undefined,
    isDrain: boolean,
  ): Promise<RecordPage> {
    const { clock, clusterWatermark } = this.#modules;
    const records: KeyedRecord[] = [];
    let next = token;
    if (next !== undefined && isInSnapshot(next))
      next = await this.#appendAvailableChanges(bucket, next, records);
    const until = clock.now() + RESPONSE_MS_MAX;
    do {
      const watermark = reportedWatermark(mirror, clusterWatermark());
      // Taken before the read, so that a page that reaches the end of the logs (`isCurrent`) covers these times.
      const end = { wallMs: clock.wallMs(), watermark, isDrain };
      const page = await this.#page(bucket, isDrain, next, records);
      // The feed has just fallen back to a snapshot, whose cursor skips to the end of the logs. Send the skipped
      // changes from the old cursor now, or they would wait until the snapshot reaches their keys. The snapshot's
      // cursor is the one to continue from.
      if (next !== undefined && !isInSnapshot(next) && isInSnapshot(page.next))
        await this.#appendAvailableChanges(bucket, next, records);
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

  /** One page of all records, in key order, for example to compare the two sites. */
  scan(bucket: BucketName, after: Key | undefined): Promise<RecordPage> {
    const records: KeyedRecord[] = [];
    return this.#withPlan(bucket, async (plan) => {
      const start = await logEndCursor(plan, this.#modules);
      const snapshot = { deliveredUpTo: start.deliveredUpTo, hasCopy: true, after };
      // The clients' snapshot lists the keys. Its hook for values reads the full records instead.
      const addValues: ChangesPlan["addValues"] = async (changes) => {
        const keys = changes.map(({ key }) => recordKey(bucket, key, plan.feed.partitionSegments));
        const queried = [...start.members.keys()];
        const count = await readRecords(
          keys.values(),
          { ...plan, queried },
          records,
          this.#modules,
        );
        // The page ends with the last key whose record was read.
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

  /**
   * The next page of the logs or of the snapshot. If too few members respond for that, it sends the changes of those
   * that do, and names the others in `missingMembers`.
   */
  async #page(
    bucket: BucketName,
    isDrain: boolean,
    token: string | undefined,
    records: KeyedRecord[],
  ): Promise<FeedPage> {
    const earlier = records.length;
    let unresponsive: readonly NodeId[] = [];
    try {
      return await this.#withPlan(bucket, async (basePlan) => {
        // A majority of the logs suffices to send changes, but only `plan`'s quorums make a page current.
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
          usableCursor(plan, token) ??
          snapshotCursor(await logEndCursor(plan, this.#modules), { hasCopy: true });
        const page = await this.#modules.changeFeed.resume(from, plan);
        return { ...page, next: mirrorCursor(plan, page.cursor) };
      });
    } catch (error) {
      if (!hasCode(error, "read-unavailable") || unresponsive.length === 0 || token === undefined)
        throw error;
      // Drop what the failed page has appended, and send the available changes. In a snapshot, the caller already has.
      records.length = earlier;
      const next = isInSnapshot(token)
        ? token
        : await this.#appendAvailableChanges(bucket, token, records);
      if (records.length === 0) throw error;
      return { next, isCurrent: false, missingMembers: unresponsive };
    }
  }

  /**
   * Appends whatever changes the responding members have logged (`readAvailableLogs`). It ignores failures, because the
   * page that it accompanies reports them.
   *
   * @returns the cursor after these changes
   */
  async #appendAvailableChanges(
    bucket: BucketName,
    token: string,
    records: KeyedRecord[],
  ): Promise<string> {
    const earlier = records.length;
    try {
      return await this.#withPlan(bucket, async (basePlan) => {
        const plan = withQuorums(basePlan, "majority");
        const cursor = usableCursor(plan, token);
        if (cursor === undefined) return token;
        return mirrorCursor(plan, await readAvailableLogs(cursor, plan, records, this.#modules));
      });
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      records.length = earlier;
      return token;
    }
  }

  /** Runs one read with the current cluster configuration, under a valid configuration lease. */
  #withPlan<T>(bucket: BucketName, read: (plan: ChangesPlan) => Promise<T>): Promise<T> {
    const { clock } = this.#modules;
    const until = clock.now() + PAGE_TIMEOUT_MS;
    const guarded = { outcome: "not-applied", until, workMs: PAGE_TIMEOUT_MS } as const;
    return runGuarded(guarded, this.#modules, (config) => {
      const deadline = clock.now() + PAGE_TIMEOUT_MS;
      const feed = { bucket, prefix: EMPTY_BYTES };
      const addValues: ChangesPlan["addValues"] = async (changes) => changes;
      const plan = planOf(config, { feed, limit: LOG_ENTRIES_MAX, deadline, addValues });
      // Tombstones are kept until the peer has them, so no cursor is too old.
      return read({ ...plan, deletesKeptMs: Infinity });
    });
  }
}

/**
 * The GC watermark that the last page carries. It tells the peer: you now have all of my clients' writes up to here. A
 * site that has itself received records caps it at `inbound.settled`, up to which its replicas agree on those.
 *
 * In a two-way mirror that cap would stall both sites: A's `settled` follows what B reports, and B's follows what A
 * reports. So there it applies only while `settled` is below `start`, the timestamp at which this site began to
 * receive. That happens if `settled` is left from an earlier period of receiving.
 */
function reportedWatermark(mirror: Mirror, clusterWatermark: HlcTimestamp): HlcTimestamp {
  const { inbound, role } = mirror;
  const isUncapped =
    role === "two-way" && inbound !== undefined && inbound.settled >= inbound.start;
  return bucketWatermark(isUncapped ? undefined : mirror, clusterWatermark);
}

/**
 * Replaces the bucket's own quorums, which may need every replica: with N=3 and R=3, one failure would stop the mirror.
 *
 * - `majority` is for sending changes. It may miss a write, which a later page then sends.
 * - `complete` overlaps every write quorum. A snapshot needs that, and so does the claim that nothing is left to send.
 * - `all` is for a drain, the last read before the sites swap roles. An unacknowledged write on a skipped replica
 *   would later appear at this site alone.
 */
function withQuorums(basePlan: ChangesPlan, quorum: "majority" | "complete" | "all"): ChangesPlan {
  const replicasOf = (partition: number): ReplicaSet => {
    const replicas = basePlan.replicasOf(partition);
    if (quorum === "all") return { ...replicas, r: replicas.n };
    const needed = quorum === "complete" ? logQuorumSize(replicas) : 0;
    return { ...replicas, r: Math.max(majority(replicas.n), needed), w: majority(replicas.n) };
  };
  return { ...basePlan, replicasOf };
}

/** A mirror's cursor: that of the change feed, a dot, and the partition that its snapshot has reached. */
function mirrorCursor(plan: ChangesPlan, cursor: ChangeCursor): string {
  return `${cursorText(plan, cursor)}.${cursor.snapshot?.partition ?? 0}`;
}

function isInSnapshot(token: string): boolean {
  return isSnapshotCursor(token.split(".", 1).join());
}

/** @param token a cursor of the change feed, optionally followed by a dot and the partition of its snapshot */
function usableCursor(plan: ChangesPlan, token: string | undefined): ChangeCursor | undefined {
  const [, text, digits = "0"] = /^([^.]+)(?:\.(\d+))?$/.exec(token ?? "") ?? [];
  const partition = Number(digits);
  if (text === undefined || partition >= PARTITION_COUNT) return undefined;
  try {
    const cursor = parseCursor(plan, text);
    // `since` is the configuration version that enabled the feed. If it differs, the cursor is of an earlier feed.
    if (cursor.since !== plan.since) return undefined;
    return { ...cursor, snapshot: cursor.snapshot && { ...cursor.snapshot, partition } };
  } catch (error) {
    if (hasCode(error, "cursor-too-old", "cursor-invalid")) return undefined;
    throw error;
  }
}
