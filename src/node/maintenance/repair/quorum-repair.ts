import { assert } from "../../../core/assert.ts";
import { awaitsLowerW, type QuorumRepairStatus } from "../../../core/buckets/quorum-transition.ts";
import { EMPTY_BYTES, equalBytes, latin1, latin1Text } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import type { BucketName, Key, NodeId } from "../../../core/ids.ts";
import { rangesOf, type Bucket } from "../../../core/layout/replica-set.ts";
import { mergePages } from "../../../core/listing/merge-pages.ts";
import { replicaGroups, type ReplicaGroup } from "../../../core/listing/replica-groups.ts";
import type { ListResponse } from "../../../core/messages/list.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { recordKey } from "../../../core/record-key.ts";
import { reasonText, type ReplicaResponse } from "../../../core/response.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { JobFailure } from "../../background/job-record.ts";
import { Pacer } from "../../background/pacer.ts";
import { Worker } from "../../background/worker.ts";
import { CHANGE_MS_MAX, type ConfigChanges } from "../../cluster/config/config-changes.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import { queryMembers } from "../../cluster/peers/query-members.ts";
import { ResumableScan, type ResumableScanModules } from "../resumable-scan.ts";
import { Repairs, type RepairModules } from "./repairs.ts";
import type { SyncBarrier } from "./sync-barrier.ts";

const PAGE_KEYS = 250;
const PAGE_MS_MAX = 10_000;
/** Buckets take turns of this length, so that a large one does not hold up a small one. */
const TURN_MS = 3_000;
const POLL_MS = 250;

interface QuorumRepairModules extends RepairModules, ResumableScanModules {
  readonly self: NodeId;
  readonly barrier: Pick<SyncBarrier, "close" | "open">;
  readonly changes: Pick<ConfigChanges, "drivesAutomaticChanges" | "enqueue">;
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly membership: Membership;
  /** The oldest configuration version in use by this member, or by a coordinator-only node or worker that it serves. */
  readonly oldestVersion: () => number;
}

/** A bucket whose transition began in the configuration version `since`. */
interface Job {
  readonly name: BucketName;
  readonly bucket: Bucket;
  readonly since: number;
}

interface Cursor {
  /** The transition, the layout and the data directories for which the cursor counts. */
  readonly scope: string;
  /** The number of repaired partitions, in the order of their replica groups. They count again for a history. */
  done: number;
  /** Set once a group has needed more than one page. Partitions are then compared one by one. */
  isLarge?: true;
  /** The last repaired key of the next partition, as Latin-1 text. */
  after?: string | undefined;
}

/** The partitions of a replica group that are left to repair, in one range of the bucket's records. */
interface Rest extends ReplicaGroup {
  readonly partitionSegments: number | undefined;
}

/** Why a repair cannot go on now; undefined if it can. */
type Blocker = string | undefined;

/**
 * Ends the transitions of buckets to a new R and W (`core/buckets/quorum-transition.ts`). It runs on the member that
 * drives automatic configuration changes.
 *
 * Invariant: a bucket is reported as repaired only if every write that was acknowledged with a lower W is on the disks
 * of all its replicas. So the steps are, in this order:
 *
 * 1. Wait until no operation uses an earlier configuration. It could acknowledge a write behind the cursor.
 * 2. Compare every key on all its replicas, and repair those that differ.
 * 3. Count each turn only if its `SyncBarrier` closes. A replica could otherwise lose what it has shown.
 */
export class QuorumRepair extends Worker {
  readonly #modules: QuorumRepairModules;
  readonly #pacer: Pacer;
  readonly #repairs: Repairs;
  readonly #cursors: ResumableScan<readonly (readonly [BucketName, Cursor])[]>;
  #status: readonly QuorumRepairStatus[] = [];

  constructor(modules: QuorumRepairModules) {
    super(modules, {
      name: "quorum-repair",
      run: () => this.#round(),
      firstMs: 0,
      retryMs: POLL_MS,
      onError: (err) => {
        const { log } = modules.telemetry;
        if (err instanceof KvError) log.warn({ err }, "could not switch R and W; will retry");
        else log.error({ err }, "bug");
      },
    });
    this.#modules = modules;
    this.#pacer = new Pacer(this, { clientLoad: modules.clientLoad, isUrgent: () => true });
    this.#repairs = new Repairs(modules);
    this.#cursors = new ResumableScan("quorums", this, modules);
  }

  get status(): readonly QuorumRepairStatus[] {
    return this.#status;
  }

  get drainReport(): { readonly node: NodeId; readonly oldestVersion: number } {
    return { node: this.#modules.self, oldestVersion: this.#modules.oldestVersion() };
  }

  /** @returns the delay before the next round; undefined if no bucket is in transition */
  async #round(): Promise<number | undefined> {
    const { changes, clock, clusterConfig } = this.#modules;
    const jobs = [...clusterConfig().buckets].flatMap(([name, bucket]): Job[] =>
      bucket.transition === undefined ? [] : [{ name, bucket, since: bucket.transition.since }],
    );
    if (jobs.length === 0 || !changes.drivesAutomaticChanges) {
      this.#status = [];
      return jobs.length === 0 ? undefined : POLL_MS;
    }
    const stored = new Map(await this.#cursors.load());
    const cursors = new Map<BucketName, Cursor>();
    const status: QuorumRepairStatus[] = [];
    for (const job of jobs) {
      const { name, bucket, since } = job;
      const result = awaitsLowerW(bucket) ? undefined : await this.#turn(job, stored.get(name));
      if (this.isStopped) return undefined;
      const isBlocked = typeof result === "string";
      const ranges = rangesOf(bucket).length;
      if (result === undefined || (!isBlocked && result.done >= ranges * PARTITION_COUNT)) {
        const step = { kind: "switch-quorums", name, repairedSince: result && since } as const;
        await changes.enqueue(step, clock.now() + CHANGE_MS_MAX);
        continue;
      }
      if (isBlocked) this.noteFailure(new JobFailure(`bucket '${name}' is blocked: ${result}`));
      const cursor = isBlocked ? stored.get(name) : result;
      if (cursor !== undefined) cursors.set(name, cursor);
      const partitionsLeft = PARTITION_COUNT - Math.floor((cursor?.done ?? 0) / ranges);
      status.push({ bucket: name, partitionsLeft, ...(isBlocked && { blocker: result }) });
    }
    this.#status = status;
    const isUnchanged = JSON.stringify([...cursors]) === JSON.stringify([...stored]);
    if (!isUnchanged && !this.isStopped) await this.#cursors.save([...cursors]);
    return POLL_MS;
  }

  /** @returns the advanced cursor, or why it could not advance */
  async #turn(job: Job, stored: Cursor | undefined): Promise<Cursor | string> {
    const { barrier, clock, clusterConfig, membership, self } = this.#modules;
    const { layout } = clusterConfig();
    if (layout.transfer !== undefined) return "a rebalance is in progress";
    const opening = barrier.open();
    if (opening === undefined) {
      const absent = layout.others(self).find((peer) => !membership.isInSync(peer));
      return `${absent ?? self} is down or resyncing`;
    }
    const scope = `${job.since} ${opening.scope}`;
    const cursor: Cursor = stored?.scope === scope ? { ...stored } : { scope, done: 0 };
    const groups = replicaGroups((partition) => layout.sources(partition, job.bucket));
    // For each partition, the rest of its group.
    const ofRange = groups.flatMap(({ replicas, partitions }) =>
      partitions.map((_, at) => ({ replicas, partitions: partitions.slice(at) })),
    );
    assert(ofRange.length === PARTITION_COUNT, "a repair covers every partition");
    const rests = rangesOf(job.bucket).flatMap((partitionSegments) =>
      ofRange.map((rest) => ({ ...rest, partitionSegments })),
    );
    let blocker = stored?.scope === scope ? undefined : await this.#undrained(job);
    const until = clock.now() + TURN_MS;
    let pages = 0;
    while (blocker === undefined && !this.isStopped && clock.now() < until) {
      const rest = rests[cursor.done];
      if (rest === undefined) break;
      blocker = await this.#repairPage(job, rest, cursor);
      if (blocker === undefined) pages += 1;
      await this.#pacer.pace();
    }
    if (blocker !== undefined && pages === 0) return blocker;
    const isFlushed = !this.isStopped && (await barrier.close(opening, this));
    return isFlushed ? cursor : "a member has not flushed its disk";
  }

  async #undrained({ since }: Job): Promise<Blocker> {
    const reports = await queryMembers(
      {
        request: { kind: "gc", action: "drain" },
        timeoutMs: undefined,
        own: () => this.drainReport,
        missing: (node) => ({ node, oldestVersion: 0 }),
      },
      this.#modules,
    );
    const behind = reports.find((report) => report.oldestVersion < since);
    return behind && `${behind.node} has not confirmed that requests with the old W have ended`;
  }

  /** Moves the cursor, in place, if all replicas now have the keys of its next page. */
  async #repairPage({ name, bucket }: Job, rest: Rest, cursor: Cursor): Promise<Blocker> {
    const { clock, repair, replicas } = this.#modules;
    const { n } = bucket;
    const { partitionSegments } = rest;
    const partitions = cursor.isLarge ? rest.partitions.slice(0, 1) : rest.partitions;
    const after = cursor.after === undefined ? undefined : (latin1(cursor.after) as Key);
    const range = { bucket: name, partitionSegments, prefix: EMPTY_BYTES, after };
    const request = { range, partitions, entriesMax: PAGE_KEYS, withRecent: true };
    const list = (node: NodeId): Promise<ReplicaResponse<ListResponse>> =>
      new Promise((resolve) => {
        replicas.of(node).list(request, clock.now() + PAGE_MS_MAX, resolve);
      });
    const pages: ListResponse[] = [];
    for (const [at, response] of (await Promise.all(rest.replicas.map(list))).entries()) {
      if (response.kind !== "ok") return `${rest.replicas[at]} ${reasonText(response.reason)}`;
      pages.push(response.value);
    }
    const { entries, through } = mergePages(pages);
    const differing = entries.flatMap(({ key, values }) => {
      const alike = values.filter(({ bytes }) => equalBytes(bytes, values[0]?.bytes ?? bytes));
      return alike.length === n ? [] : [recordKey(name, key, partitionSegments)];
    });
    let failures = 0;
    await this.#repairs.run(differing, {
      repair: (key) => repair(key, n),
      onFailure: () => (failures += 1),
      isEnded: () => this.isStopped,
    });
    if (failures > 0) return `a key could not be stored on all of ${rest.replicas.join(", ")}`;
    if (cursor.isLarge) cursor.after = through && latin1Text(through);
    if (through === undefined) cursor.done += partitions.length;
    else cursor.isLarge = true;
    return undefined;
  }
}
