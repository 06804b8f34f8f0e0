import {
  LIST_BUCKETS,
  putBucketCall,
  removeBucketCall,
  showBucketCall,
  type Bucket,
  type BucketExpectation,
  type BucketSettings,
  type BucketList,
} from "./calls/bucket-calls.ts";
import { clusterStatusOf, type ClusterStatus, type UpgradeStatus } from "./calls/cluster-status.ts";
import { purgeCall, type HistoryScope, type PurgeOptions } from "./calls/history-calls.ts";
import {
  addMemberCall,
  finaliseUpgradeCall,
  LIST_MEMBERS,
  removeMemberCall,
  type MemberList,
  type MemberPlace,
  type Removal,
} from "./calls/member-calls.ts";
import {
  CANCEL_PLAN,
  makePlanCall,
  setTransferLimitCall,
  SHOW_PLAN,
  SHOW_TRANSFER_LIMIT,
  type PlanRequest,
  type PlanStatus,
  type TransferLimit,
} from "./calls/plan-calls.ts";
import {
  SHOW_COMPACTION,
  SHOW_REPAIR,
  START_COMPACTION,
  START_REPAIR,
  SHOW_USAGE,
} from "./calls/maintenance-calls.ts";
import type { CompactionStatus } from "../core/compaction.ts";
import type { RepairStatus } from "../core/convergence.ts";
import type { ClusterUsage } from "../core/usage/cluster-usage.ts";
import type { RequestOptions } from "./calls/call-options.ts";
import type { ConfigCall } from "./calls/config-call.ts";
import { refusalOf, type HttpResponse } from "./responses/response.ts";
import { interpretReady, type Readiness } from "./responses/results.ts";
import { copyOfOptions, spreadable } from "./arguments.ts";
import {
  EXPORT_USERS,
  LIST_USERS,
  replaceUsersCall,
  type ExportedUsers,
  type UserList,
  type UsersReplacement,
} from "./calls/user-calls.ts";

type Perform = <T>(call: ConfigCall<T>, options: RequestOptions) => Promise<T>;
type RequestOnce = <T>(
  endpoint: string,
  path: string,
  options: RequestOptions,
  interpret: (response: HttpResponse) => T,
) => Promise<T>;
type NodeOptions = RequestOptions & { readonly endpoint?: string };

/** Manages the cluster. The supplied proxies do not forward these calls, so the client's endpoints must be nodes. */
export class Admin {
  readonly #perform: Perform;
  readonly #requestOnce: RequestOnce;

  constructor(perform: Perform, requestOnce: RequestOnce) {
    this.#perform = perform;
    this.#requestOnce = requestOnce;
  }

  /** Lists all buckets. */
  async buckets(options: RequestOptions = {}): Promise<BucketList> {
    return this.#perform(LIST_BUCKETS, options);
  }

  /**
   * Returns a bucket's properties.
   * @throws KvError `bucket-not-found`
   */
  async bucket(name: string, options: RequestOptions = {}): Promise<Bucket> {
    return this.#perform(showBucketCall(name), options);
  }

  /**
   * Creates a bucket, or changes the given properties. Idempotent. Requires a majority of the members (otherwise
   * `members-missing`). `mode` cannot be changed. A new `n` takes effect after a rebalance, whose progress `plan`
   * shows.
   */
  async putBucket(
    name: string,
    settings: BucketSettings,
    options: RequestOptions & { readonly expect?: BucketExpectation } = {},
  ): Promise<Bucket> {
    const { expect } = options;
    return this.#perform(putBucketCall(name, settings, expect), without(options, "expect"));
  }

  /** Permanently removes a bucket and its keys. The name can be reused once the data is deleted from all disks. */
  async removeBucket(name: string, options: RequestOptions = {}): Promise<void> {
    await this.#perform(removeBucketCall(name), options);
  }

  /**
   * Permanently erases the earlier versions of a key, or of all keys with a prefix. Current values stay. Requires the
   * role `operator`. Idempotent. A large purge takes several requests, each with its own timeout.
   * @returns how many versions it has erased
   */
  async purgeHistory(scope: HistoryScope, options: PurgeOptions = {}): Promise<number> {
    const [own, copy] = [structuredClone(scope), copyOfOptions(options)];
    let [total, cursor] = [0, null as string | null];
    do {
      const page = await this.#perform(purgeCall(own, copy, cursor), without(copy, "all"));
      total += page.purged;
      cursor = page.cursor;
    } while (cursor !== null);
    return total;
  }

  /** Lists all members. */
  async members(options: RequestOptions = {}): Promise<MemberList> {
    return this.#perform(LIST_MEMBERS, options);
  }

  /**
   * Starts adding a member, whose node must already be running. The rebalance continues in the background. Adding a
   * leaving member again at the same place cancels its decommission.
   */
  async addMember(
    id: string,
    place: MemberPlace,
    options: RequestOptions = {},
  ): Promise<MemberList> {
    return this.#perform(addMemberCall(id, place), options);
  }

  /** Starts removing a member, which serves requests until it has left. For a joining member, cancels the join. */
  async removeMember(id: string, options: RequestOptions & Removal = {}): Promise<MemberList> {
    const { acceptDataLoss, dead } = options;
    const call = removeMemberCall(id, { acceptDataLoss, dead });
    return this.#perform(call, without(options, "acceptDataLoss", "dead"));
  }

  /** Lists the users that the cluster stores. Requires the role `operator`, as do `exportUsers` and `replaceUsers`. */
  async users(options: RequestOptions = {}): Promise<UserList> {
    return this.#perform(LIST_USERS, options);
  }

  /** Returns the users with the hashes of their tokens. */
  async exportUsers(options: RequestOptions = {}): Promise<ExportedUsers> {
    return this.#perform(EXPORT_USERS, options);
  }

  /** Replaces all users, if they are still at the exported `revision` (otherwise `users-changed`). Idempotent. */
  async replaceUsers(
    replacement: UsersReplacement,
    options: RequestOptions = {},
  ): Promise<UserList> {
    return this.#perform(replaceUsersCall(replacement), options);
  }

  /** Returns the rebalance in progress. Requires the role `operator`, as do `makePlan` and `cancelPlan`. */
  async plan(options: RequestOptions = {}): Promise<PlanStatus> {
    return this.#perform(SHOW_PLAN, options);
  }

  /**
   * Starts a rebalance, which continues in the background. The changes are merged into any rebalance in progress. With
   * `dryRun`, it only returns what each member would own.
   */
  async makePlan(request: PlanRequest, options: RequestOptions = {}): Promise<PlanStatus> {
    return this.#perform(makePlanCall(request), options);
  }

  /** Cancels the rebalance in progress. The previous replicas keep all keys until a rebalance completes. */
  async cancelPlan(options: RequestOptions = {}): Promise<PlanStatus> {
    return this.#perform(CANCEL_PLAN, options);
  }

  /** Returns the cluster's rate limit for rebalances and resyncs. */
  async transferLimit(options: RequestOptions = {}): Promise<TransferLimit> {
    return this.#perform(SHOW_TRANSFER_LIMIT, options);
  }

  /** Sets that limit, also for transfers in progress; null restores each member's option. Requires the role `operator`. */
  async setTransferLimit(
    bytesPerSecond: number | null,
    options: RequestOptions = {},
  ): Promise<TransferLimit> {
    return this.#perform(setTransferLimitCall(bytesPerSecond), options);
  }

  /**
   * Finalises the upgrade to a release (`upgrade.release` in the result of `cluster`). Afterwards no member can roll
   * back. All members must run the release (otherwise `upgrade-incomplete`).
   */
  async finaliseUpgrade(release: string, options: RequestOptions = {}): Promise<UpgradeStatus> {
    return this.#perform(finaliseUpgradeCall(release), options);
  }

  /** Returns the cluster status as the node at this endpoint sees it. Not retried. */
  cluster(endpoint: string, options: RequestOptions = {}): Promise<ClusterStatus> {
    return this.#requestOnce(endpoint, "/v1/cluster", options, (response) => {
      const status = response.status === 200 ? clusterStatusOf(response.body) : undefined;
      if (status === undefined) throw refusalOf(response).error;
      return status;
    });
  }

  /**
   * Estimates the keys, bytes and tombstones of each bucket and member.
   * With `endpoint`, only that node is queried, and the call is not retried.
   */
  async usage(options: NodeOptions = {}): Promise<ClusterUsage> {
    return this.#query(SHOW_USAGE, options);
  }

  /** Makes all members fetch missed writes in the background. It does not detect bit rot. */
  async startRepair(options: RequestOptions = {}): Promise<RepairStatus> {
    return this.#perform(START_REPAIR, options);
  }

  /** Reports which members are behind, and when each was last verified. `endpoint` works as in `usage`. */
  async repairStatus(options: NodeOptions = {}): Promise<RepairStatus> {
    return this.#query(SHOW_REPAIR, options);
  }

  /** Makes all members collect tombstones and compact their databases in the background, as far as is safe. */
  async startCompaction(options: RequestOptions = {}): Promise<CompactionStatus> {
    return this.#perform(START_COMPACTION, options);
  }

  /** Reports what the latest compaction has freed, and what holds it back. `endpoint` works as in `usage`. */
  async compactionStatus(options: NodeOptions = {}): Promise<CompactionStatus> {
    return this.#query(SHOW_COMPACTION, options);
  }

  /** Checks whether the node at this endpoint is ready for requests. Not retried. */
  ready(endpoint: string, options: RequestOptions = {}): Promise<Readiness> {
    return this.#requestOnce(endpoint, "/readyz", options, interpretReady);
  }

  #query<T>(call: ConfigCall<T>, nodeOptions: NodeOptions): Promise<T> {
    const { endpoint } = nodeOptions;
    const options = without(nodeOptions, "endpoint");
    if (endpoint === undefined) return this.#perform(call, options);
    return this.#requestOnce(endpoint, call.target, options, (response) => {
      const interpreted = call.interpret(response);
      if ("error" in interpreted) throw interpreted.error;
      return interpreted.value;
    });
  }
}

/** The options of the request, without those that the method itself has used. */
function without(options: RequestOptions, ...names: readonly string[]): RequestOptions {
  const entries = Object.entries(spreadable(options));
  return Object.fromEntries(entries.filter(([name]) => !names.includes(name)));
}
