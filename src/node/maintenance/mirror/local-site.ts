import { majority } from "../../../core/buckets/bucket.ts";
import { EMPTY_BYTES, utf8 } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import type { BucketName, NodeId } from "../../../core/ids.ts";
import { withGenerationStamp, type MirrorChange } from "../../../core/layout/bucket-change.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { temporaryActorPrefix } from "../../../core/layout/finalisation.ts";
import type { ReportBytes } from "../../../core/messages/report.ts";
import { newestCheckpoint, type Checkpoint } from "../../../core/mirror/checkpoint.ts";
import {
  isWritable,
  mirrorOf,
  type Mirror,
  type CollectedDeletes,
} from "../../../core/mirror/mirror.ts";
import { highest } from "../../../core/mirror/transitions.ts";
import { reasonText, type ReplicaResponse } from "../../../core/response.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { ConfigChanges } from "../../cluster/config/config-changes.ts";
import { requestPeer, type PeerRequestModules } from "../../cluster/request-peer.ts";
import { ChangeQueue } from "./change-queue.ts";
import type { MemberRequest, MemberState, MirrorMember } from "./mirror-member.ts";
import { decodeMeta } from "../../replica/store/meta.ts";
import { NO_TIMESTAMP, timestampOfMs } from "../../../core/hlc.ts";

const TIMEOUT_MS = 4_000;
const SCAN_TIMEOUT_MS = 30_000;

interface LocalSiteModules extends PeerRequestModules {
  readonly self: NodeId;
  readonly changes: Pick<ConfigChanges, "change">;
  /** undefined on a coordinator-only node. */
  readonly member: MirrorMember | undefined;
}

export type MirrorUpdate = Omit<MirrorChange, "kind" | "stamp">;

/** The responding members' states combined: the newest checkpoint, and the highest of each number. */
export interface SiteSummary extends MemberState {
  readonly checkpoint: Checkpoint;
}

/**
 * Reads and changes this cluster's state of its mirrors, from any node.
 *
 * The state has two parts. The role and phase (`Mirror`) are in the cluster configuration, and change by
 * compare-and-set. The checkpoint and the worker's report change too often for that. So each member keeps them
 * (`MirrorMember`), and this class queries a majority or all of the members.
 */
export class LocalSite {
  readonly #modules: LocalSiteModules;
  /** Commits concurrent changes of several mirrors as one configuration change. */
  readonly #queue: ChangeQueue;

  constructor(modules: LocalSiteModules) {
    this.#modules = modules;
    this.#queue = new ChangeQueue(modules.changes);
  }

  /** @throws KvError `mirror-not-found` */
  mirror(bucket: BucketName): Mirror {
    const mirror = mirrorOf(this.#modules.clusterConfig(), bucket);
    if (mirror !== undefined) return mirror;
    throw new KvError("mirror-not-found", `bucket '${bucket}' has no mirror`);
  }

  /**
   * Compare-and-set of one mirror. An undefined `expected` adds it, and an undefined `next` removes it.
   *
   * @param properties for a change that also creates the bucket (`create`) or replaces its properties (`adopt`)
   * @throws KvError `mirror-refused` if the mirror is no longer `expected`, and whatever a configuration change throws
   */
  change(
    name: BucketName,
    expected: Mirror | undefined,
    next: Mirror | undefined,
    properties?: Pick<MirrorChange, "create" | "adopt">,
  ): Promise<void> {
    return this.changeAll([{ name, expected, next, ...properties }]);
  }

  /** Applies all of the updates or none. @throws KvError as `change` */
  async changeAll(updates: readonly MirrorUpdate[]): Promise<void> {
    const { clock, clusterConfig } = this.#modules;
    const changes = updates.map(({ expected, next, ...rest }) => {
      const dated = withPromotionTime({ expected, next }, clock);
      const change = { kind: "mirror", ...rest, expected, next: dated } as const;
      // `withGenerationStamp` adds the bucket's generation, so a delayed change cannot apply to a later bucket of the
      // same name.
      return withGenerationStamp(change, clusterConfig(), clock.wallMs());
    });
    if (changes.length > 0) await this.#queue.apply(changes);
  }

  /** What this member knows without a request; undefined on a coordinator-only node. */
  cached(bucket: BucketName, mirror: Mirror): SiteSummary | undefined {
    const state = this.#modules.member?.state(bucket);
    return state && summaryOf(mirror, [state]);
  }

  /** The checkpoint in this member's memory, or else the newest of a majority. */
  async checkpoint(bucket: BucketName, mirror: Mirror): Promise<Checkpoint> {
    return (this.cached(bucket, mirror) ?? (await this.queryMajority(mirror, { bucket })))
      .checkpoint;
  }

  /** Sends the request to all members, and waits for a majority. @throws KvError `members-missing` */
  async queryMajority(mirror: Mirror, request: MemberRequest): Promise<SiteSummary> {
    const { length } = this.#modules.clusterConfig().layout.members;
    return summaryOf(mirror, await this.#query(request, majority(length)));
  }

  /**
   * Waits until every member has the current configuration, and has finished the writes that it admitted under earlier
   * ones. For example, after a change that makes the bucket read-only, it proves that no replica accepts writes.
   *
   * @param records an additional step. With any value, a member refuses during a resync or a rebalance, which could
   * still copy records to it.
   * - `settled`: reads no records. While this site hands over to the peer, it also ends the bucket's transactions.
   * - `check`: scans for a record of the bucket, and sets `isEmpty`.
   * - `purge`: as `check`, but first deletes the bucket's records for a few seconds, to make way for a new copy.
   * @throws KvError `members-missing`
   */
  async barrier(
    bucket: BucketName,
    mirror: Mirror,
    records?: MemberRequest["records"],
    timeoutMs = TIMEOUT_MS,
  ): Promise<SiteSummary> {
    const { version, layout } = this.#modules.clusterConfig();
    return summaryOf(
      mirror,
      await this.#query({ bucket, barrier: version, records }, layout.members.length, timeoutMs),
    );
  }

  /**
   * Whether no member has a record of the bucket. With `purge` it also deletes records: repeat it until it is true.
   * The timeout is long, because all mirrors may scan at once, and a retry would compete with the scan that timed out.
   */
  async isEmpty(bucket: BucketName, mirror: Mirror, records: "check" | "purge"): Promise<boolean> {
    return (await this.barrier(bucket, mirror, records, SCAN_TIMEOUT_MS)).isEmpty === true;
  }

  /**
   * Which values this site may have deleted without keeping a tombstone. A two-way mirror accepts writes at both sites,
   * and a reseed merges their data again after replication has stopped. For each key that only the peer has, it must
   * decide: was the key deleted here, or did it never arrive?
   *
   * Normally a tombstone answers that, so the result is empty. A detached site no longer keeps tombstones for the peer,
   * so it must infer the answer. A missing value counts as deleted in two cases:
   *
   * - It was written here, so this site certainly had it. Its actor id then starts with one of `directories`.
   * - Its timestamp is at most `upTo`, so this site may have received it, and may have collected its tombstone. This is
   *   a guess: with `upTo` = 200, a value at 150 counts as deleted even if it never arrived.
   */
  collectedDeletes(
    bucket: BucketName,
    mirror: Mirror,
    { checkpoint, fence }: SiteSummary,
  ): CollectedDeletes {
    if (!mirror.isDetached) return { upTo: NO_TIMESTAMP, directories: [] };
    const { clock, clusterConfig } = this.#modules;
    const { buckets } = clusterConfig();
    // The newest timestamp of the peer's values that this site may have had. Up to `seededUpTo`, the peer copied them
    // from here. No received record is above `ceiling`. `complete` is the time up to which all have arrived.
    const received = highest(
      mirror.seededUpTo,
      checkpoint.ceiling,
      timestampOfMs(checkpoint.complete?.senderMs ?? 0),
    );
    // Two limits exclude the values whose tombstone would still be here if they had been deleted. Garbage collection
    // waits for `deletesKeptSeconds`, and never passes the write fence. `highest` only keeps the result from being
    // negative.
    const keptMs = 1_000 * (buckets.get(bucket)?.deletesKeptSeconds ?? 0);
    const upTo = highest(Math.min(received, fence, timestampOfMs(clock.wallMs() - keptMs)));
    return { upTo, directories: ownActorPrefixes(clusterConfig(), mirror) };
  }

  /**
   * Sends the request to all members, and resolves with the first `needed` responses. It rejects as soon as too few
   * members are left to reach that number.
   */
  #query(
    query: MemberRequest,
    needed: number,
    timeoutMs = TIMEOUT_MS,
  ): Promise<readonly MemberState[]> {
    const { clock, clusterConfig, member, self } = this.#modules;
    const request = { kind: "mirror", json: utf8(JSON.stringify(query)) } as const;
    const pending = new Set(clusterConfig().layout.members.map(({ id }) => id));
    const who = needed === pending.size ? "every member" : "a majority of the members";
    const states: MemberState[] = [];
    const failures: string[] = [];
    return new Promise((resolve, reject) => {
      const onResponse = (node: NodeId, response: ReplicaResponse<ReportBytes>): void => {
        if (!pending.delete(node)) return;
        // The response is JSON with a checksum, in the format of a metadata entry with an empty key.
        const state = response.kind === "ok" ? decodeMeta(EMPTY_BYTES, response.value) : undefined;
        const reason = response.kind === "ok" ? "damaged-answer" : response.reason;
        if (state === undefined)
          failures.push(`${node} ${FAILURE_TEXTS[reason] ?? reasonText(reason)}`);
        else states.push(state as MemberState);
        if (pending.size === 0) timer.cancel();
        if (states.length >= needed) resolve(states);
        else if (states.length + pending.size < needed)
          reject(
            new KvError("members-missing", `this step needs ${who}, but ${failures.join(", ")}`),
          );
      };
      const timer = clock.after(timeoutMs, () => {
        for (const node of pending) onResponse(node, { kind: "unknown", reason: "deadline" });
      });
      // A barrier may take long, so the failure detector must ignore the wait.
      const isLongPoll = query.barrier !== undefined;
      const deadline = clock.now() + timeoutMs;
      for (const node of pending) {
        const response =
          node === self && member !== undefined
            ? member.respond(request.json)
            : requestPeer({ peer: node, request, deadline, isLongPoll }, this.#modules);
        response.then((each) => onResponse(node, each)).catch(reject);
      }
    });
  }
}

/** Records in `next` when a target becomes writable, and carries that time into later states. */
function withPromotionTime(
  { expected, next }: Pick<MirrorUpdate, "expected" | "next">,
  clock: Clock,
): Mirror | undefined {
  const isPromotion = expected?.role === "target" && !isWritable(expected) && isWritable(next);
  const promotedAtMs = isPromotion ? clock.wallMs() : expected?.promotedAtMs;
  return next === undefined || promotedAtMs === undefined ? next : { ...next, promotedAtMs };
}

/** What these refusals mean for a mirror request, where the general `reasonText` would mislead. */
const FAILURE_TEXTS: Readonly<Record<string, string>> = {
  "epoch-mismatch": "does not have the latest configuration yet",
  overloaded: "is busy, or waits for a transaction to end",
  resynchronising: "is waiting for a resync, a rebalance or another member",
};

function summaryOf(mirror: Mirror, states: readonly MemberState[]): SiteSummary {
  return {
    checkpoint: newestCheckpoint(
      mirror,
      states.map(({ checkpoint }) => checkpoint),
    ),
    report: states.find(({ report }) => report !== undefined)?.report,
    retainedBytes: Math.max(...states.map(({ retainedBytes }) => retainedBytes)),
    fence: highest(...states.map(({ fence }) => fence)),
    timestamp: highest(mirror.timestampFloor, ...states.map(({ timestamp }) => timestamp)),
    isEmpty: states.every(({ isEmpty }) => isEmpty === true),
  };
}

/** How the actor ids of this site's present and former nodes begin, for `CollectedDeletes.directories`. */
export function ownActorPrefixes(
  config: Pick<ClusterConfig, "finalisation" | "removedDirectories" | "voters">,
  { peerIdentity, peerSite }: Pick<Mirror, "peerIdentity" | "peerSite">,
): readonly string[] {
  // `voters` maps each member to the id of its current data directory.
  const directories = [...(config.voters?.values() ?? []), ...(config.removedDirectories ?? [])];
  const prefix = temporaryActorPrefix(config);
  // A peer that began as a copy of this site's disks has the same prefix, and its new writes must not count as deleted.
  const isOwn = prefix !== undefined && !(peerIdentity ?? peerSite)?.startsWith(prefix);
  return isOwn ? [...directories, prefix] : directories;
}
