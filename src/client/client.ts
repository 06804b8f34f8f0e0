import { KvError } from "../core/errors.ts";
import { parseWriteId } from "../core/ids.ts";
import type { WriteId } from "../core/ids.ts";
import { refusalOf } from "./responses/response.ts";
import type { HttpResponse } from "./responses/response.ts";
import { perform } from "./sending/attempts.ts";
import type { Call, Means, Performed } from "./sending/attempts.ts";
import { checkOptions } from "./arguments.ts";
import { COURSE } from "./calls/call-options.ts";
import type {
  RequestOptions,
  CallOptions,
  ChangesOptions,
  ChangesPageOptions,
  DeleteOptions,
  GetOptions,
  ListOptions,
  Merge,
  Merged,
  PutOptions,
  RepairOptions,
  UpdateOptions,
  WatchOptions,
} from "./calls/call-options.ts";
import { batchBodies, interpretBatch } from "./batch.ts";
import type { BatchOperation, BatchResult } from "./batch.ts";
import {
  LIST_BUCKETS,
  putBucketCall,
  removeBucketCall,
  showBucketCall,
} from "./calls/bucket-calls.ts";
import type { Bucket, BucketExpectation, BucketGiven, BucketList } from "./calls/bucket-calls.ts";
import { changesCall } from "./calls/changes-page.ts";
import type { Change, ChangedValue, ChangesPage } from "./calls/changes-page.ts";
import { clusterStatusOf } from "./calls/cluster-status.ts";
import type { ClusterStatus, UpgradeStatus } from "./calls/cluster-status.ts";
import { CallQueue } from "./sending/call-queue.ts";
import { isStream, streamBytes } from "./calls/content.ts";
import type { Value } from "./calls/content.ts";
import { connectionError } from "./responses/connection-error.ts";
import { EndpointSet } from "./sending/endpoints.ts";
import { exchange } from "./sending/exchange.ts";
import { interpretExplanation, interpretPlacement } from "./responses/key-explanation.ts";
import type { KeyExplanation, KeyPlacement } from "./responses/key-explanation.ts";
import { KeyUpdates } from "./updating/key-updates.ts";
import { interpretList, interpretValues } from "./calls/list-page.ts";
import type { KeyValue, ListPage, ValuesPage } from "./calls/list-page.ts";
import { MODULES, endpointsOf, limitsOf } from "./options.ts";
import type { ClientModules, ClientOptions, ClientSettings } from "./options.ts";
import { interpretReading } from "./responses/reading.ts";
import type {
  Absent,
  Conflict,
  Found,
  Reading,
  Sibling,
  SiblingContent,
} from "./responses/reading.ts";
import { addMemberCall, LIST_MEMBERS, removeMemberCall } from "./calls/member-calls.ts";
import type { Member, MemberList, MemberPlace, Removal } from "./calls/member-calls.ts";
import { CANCEL_PLAN, makePlanCall, SHOW_PLAN } from "./calls/plan-calls.ts";
import type { Plan, PlanGiven, PlanStatus } from "./calls/plan-calls.ts";
import { interpretReady, interpretRepair } from "./responses/results.ts";
import type { Readiness, Written } from "./responses/results.ts";
import { RetryBudget } from "./sending/retry-budget.ts";
import { Session } from "./session.ts";
import { listTargetOf, targetOf } from "./calls/target.ts";
import { subscribe } from "./updating/subscribe.ts";
import type { Followed } from "./updating/subscribe.ts";
import { update } from "./updating/update.ts";
import { finaliseUpgradeCall } from "./calls/upgrade-calls.ts";
import { RETURNED_MS, ShownVersions, WATCH_MIN_MS, WATCH_MS, watchCall } from "./updating/watch.ts";
import { deleteCall, putCall } from "./calls/write-call.ts";

export { hasCode, KvError } from "../core/errors.ts";
export { Session };
export type { ErrorCode, ErrorData, Outcome, Retry } from "../core/errors.ts";
export type { QuorumChoice } from "./calls/call-options.ts";
export type {
  ChangesOptions,
  ChangesPageOptions,
  DeleteOptions,
  GetOptions,
  ListOptions,
  PutOptions,
  RepairOptions,
  UpdateOptions,
  WatchOptions,
};
export type { Merge, Merged, Value };
export type { Absent, Conflict, Found, Reading, Sibling, SiblingContent };
export type { ClientModules, ClientOptions, ClientSettings, Readiness, Written };
export type { Change, ChangedValue, ChangesPage, Followed };
export type { ClusterStatus, UpgradeStatus };
export type { Bucket, BucketExpectation, BucketGiven, BucketList };
export type { Member, MemberList, MemberPlace };
export type { Plan, PlanGiven, PlanStatus };
export type { BatchOperation, BatchResult, KeyExplanation, KeyPlacement };
export type { KeyValue, ListPage, ValuesPage };

type WithValues = { readonly values: true };

/**
 * Reads and writes through any of several endpoints. Failures are {@link KvError}s: `code` names the
 * failure, and for a write `outcome` says whether it may become visible. The client has already retried
 * what can be retried, within the limits of {@link ClientOptions}, and always under the same write id.
 *
 * Keys are text or bytes. They travel as base64url, so no proxy or URL library can rewrite them.
 */
export class KvClient implements AsyncDisposable {
  readonly #means: Means;
  readonly #updates: KeyUpdates;
  readonly #underWay = new Set<Promise<unknown>>();
  /** Aborts when the client is closed: it ends the watches and refuses further calls. */
  readonly #closing = new AbortController();

  constructor(options: ClientSettings, modules: Partial<ClientModules> = {}) {
    const urls = endpointsOf(options);
    const limits = limitsOf(options);
    const { ca, cert, key, token } = options;
    const allModules = { ...MODULES, ...modules };
    const { now } = allModules;
    const credentials = { ca, cert, key, token };
    this.#updates = new KeyUpdates(limits, allModules);
    const endpoints = new EndpointSet({ urls, limits, credentials }, allModules);
    this.#means = {
      limits,
      modules: allModules,
      endpoints,
      queue: new CallQueue(limits, { endpoints, now }),
      budget: new RetryBudget({ ratio: limits.retryRatio, burst: limits.retryBurst }, now),
    };
  }

  /** Finds one value or none; in a bucket of mode `siblings` perhaps several, for the caller to merge. */
  async get(key: string | Uint8Array, options: GetOptions = {}): Promise<Reading> {
    const { bucket, r, version } = options;
    return this.#read(targetOf(key, bucket, { r, version }), options, interpretReading);
  }

  /**
   * Yields what the key holds now, and again each time that it has changed, until the caller leaves the loop. Of
   * changes in quick succession only the last may be yielded. Each watch occupies a connection while it waits.
   *
   * @throws KvError when no node could answer within the time of one request
   */
  async *watch(
    key: string | Uint8Array,
    options: WatchOptions = {},
  ): AsyncGenerator<Reading, never, undefined> {
    const { bucket, r, timeoutMs = WATCH_MS } = options;
    const signal = this.#untilClosed(options.signal);
    const waiting = { timeoutMs: Math.max(timeoutMs, WATCH_MIN_MS), signal };
    let reading = await this.get(key, options);
    const shown = new ShownVersions();
    for (;;) {
      if (shown.add(reading)) {
        await this.#means.modules.sleep(RETURNED_MS, signal);
        signal.throwIfAborted();
      }
      yield reading;
      const call = watchCall(targetOf(key, bucket, { r, wait: "" }), reading);
      let next: Reading | undefined;
      while (next === undefined) next = await this.#idempotent(call, waiting);
      reading = next;
    }
  }

  /** Repairs a key by reading it from R replicas: those that lack what others hold receive it. */
  async repair(key: string | Uint8Array, options: RepairOptions = {}): Promise<void> {
    const target = targetOf(key, options.bucket, { r: options.r });
    await this.#read(target, options, interpretRepair);
  }

  /**
   * Shows operators what each replica holds of the key and what reads would return. It needs no quorum
   * and promises nothing. Proxies do not forward this call, so the endpoints must be nodes.
   */
  async explain(key: string | Uint8Array, options: CallOptions = {}): Promise<KeyExplanation> {
    const target = targetOf(key, options.bucket, { explain: "" });
    return this.#read(target, options, interpretExplanation);
  }

  /** Tells which nodes are the replicas of the key, without asking them. */
  async locate(key: string | Uint8Array, options: CallOptions = {}): Promise<KeyPlacement> {
    const target = targetOf(key, options.bucket, { explain: "placement" });
    return this.#read(target, options, interpretPlacement);
  }

  /** The value's bytes must stay as they are until the promise settles: a retry sends them again. */
  async put(key: string | Uint8Array, value: Value, options: PutOptions = {}): Promise<Written> {
    checkOptions(options);
    // Other values are not awaited: calls go in the order in which they are made.
    const whole = isStream(value) ? await streamBytes(value) : value;
    return this.#write(putCall(key, whole, { options, ...this.#identity(options) }));
  }

  /** Deleting an absent key succeeds: it writes a tombstone. */
  async delete(key: string | Uint8Array, options: DeleteOptions = {}): Promise<Written> {
    checkOptions(options, ["ifAbsent"]);
    return this.#write(deleteCall(key, { options, ...this.#identity(options) }));
  }

  /**
   * Reads the key, merges what it holds and writes the result, so that no concurrent update is lost. For buckets of
   * mode `siblings` and of mode `strong`, where it reads and merges again each time that another write came first.
   * `timeoutMs` is for all rounds together.
   *
   * @returns undefined when the merge left the key as it is.
   * @throws KvError `bucket-mode-unfit` in other buckets, before anything is written; else what get, put and delete
   * throw.
   */
  async update(
    key: string | Uint8Array,
    merge: Merge<Value>,
    options: UpdateOptions = {},
  ): Promise<Written | undefined> {
    checkOptions(options, ["writeId", "repeats", "context", "ifMatch", "ifAbsent"]);
    const { limits, modules } = this.#means;
    const timeoutMs = options.timeoutMs ?? limits.timeoutMs;
    const { bucket, signal } = options;
    return this.#updates.inTurn(targetOf(key, bucket, {}), { timeoutMs, signal }, (pace) =>
      update(key, merge, { options: { ...options, timeoutMs }, calls: this, modules, pace }),
    );
  }

  /**
   * Runs up to 256 operations in one request. They are independent: they run in no particular order and
   * are no transaction. Each has one result, in the order of the operations. If no node has answered, the
   * client sends the batch again, every write under its write id. Retrying a single operation that failed
   * is up to the caller. Rejects only when nothing is known of any operation.
   */
  async batch(
    operations: readonly BatchOperation<Value>[],
    options: RequestOptions = {},
  ): Promise<readonly BatchResult[]> {
    checkOptions(options);
    const { bodyOf, bytes } = batchBodies(operations, this.#means.modules.mintWriteId);
    const writes = operations.some(({ op }) => op !== "get");
    const { value, attempts } = await this.#perform({
      method: "POST",
      target: "/v1/batch",
      headers: { "content-type": "application/json" },
      ...(writes ? { body: undefined, batchBody: bodyOf, bytes } : { body: bodyOf(1) }),
      writeId: undefined,
      repeats: operations.some((operation) => operation.op !== "get" && operation.repeats === true),
      timeoutMs: options.timeoutMs ?? this.#means.limits.timeoutMs,
      signal: options.signal,
      interpret: (answer) => interpretBatch(answer, operations.length),
    });
    return value.map((result) => (result.kind === "written" ? { ...result, attempts } : result));
  }

  /**
   * Yields the keys of a bucket, page by page, each with its own attempts and timeout. A key that exists
   * all the time is listed once. A key that is written or deleted meanwhile may be listed or not. An empty
   * page need not be the last one. With `values` each key comes with what it holds.
   */
  list(options: ListOptions & WithValues): AsyncGenerator<ValuesPage, void, undefined>;
  list(options?: ListOptions): AsyncGenerator<ListPage, void, undefined>;
  async *list({ cursor, ...options }: ListOptions = {}): AsyncGenerator<ListPage, void, undefined> {
    let next = cursor;
    do {
      const page = await this.listPage({ ...options, cursor: next });
      yield page;
      next = page.cursor;
    } while (next !== undefined);
  }

  /** One page of the keys of a bucket, from the cursor on. */
  listPage(options: ListOptions & WithValues): Promise<ValuesPage>;
  listPage(options?: ListOptions): Promise<ListPage>;
  async listPage(options: ListOptions = {}): Promise<ListPage> {
    const { bucket, prefix, pageLimit, cursor, r, values } = options;
    const asked = { prefix, limit: pageLimit, cursor, r };
    if (values !== true) return this.#read(listTargetOf(bucket, asked), options, interpretList);
    const target = listTargetOf(bucket, { ...asked, values: "" });
    return this.#read(target, options, interpretValues);
  }

  /**
   * Yields each key of the bucket that changes, from the cursor on, and waits for the next until the caller leaves the loop.
   * Each change has the `cursor` to go on from. Of changes in quick succession only the last may be yielded, deletes and
   * expired values too. It outlives whatever passes, however long that takes. Each loop occupies a connection.
   *
   * @throws KvError only what does not pass by itself: `cursor-too-old`, `changes-off`, `forbidden` and the like
   */
  changes(
    bucket: string,
    options: ChangesOptions & { readonly values: true },
  ): AsyncGenerator<Followed<ChangedValue>, never, undefined>;
  changes(
    bucket: string,
    options?: ChangesOptions,
  ): AsyncGenerator<Followed<Change>, never, undefined>;
  changes(
    bucket: string,
    options: ChangesOptions = {},
  ): AsyncGenerator<Followed<Change>, never, undefined> {
    const lasting = { timeoutMs: Infinity, signal: this.#untilClosed(options.signal) };
    return subscribe(options, (asked) => this.#idempotent(changesCall(bucket, asked), lasting));
  }

  /** What has changed since the cursor, as much as one answer holds. */
  changesPage(
    bucket: string,
    options: ChangesPageOptions & { readonly values: true },
  ): Promise<ChangesPage<ChangedValue>>;
  changesPage(bucket: string, options?: ChangesPageOptions): Promise<ChangesPage>;
  async changesPage(bucket: string, options: ChangesPageOptions = {}): Promise<ChangesPage> {
    const call = changesCall(bucket, options);
    const { waitMs = 0, timeoutMs = this.#means.limits.timeoutMs } = options;
    const signal = waitMs > 0 ? this.#untilClosed(options.signal) : options.signal;
    return this.#idempotent(call, { timeoutMs: timeoutMs + waitMs, signal });
  }

  /** All buckets, as one node knows them. Proxies do not forward this call, so the endpoints must be nodes. */
  async buckets(options: RequestOptions = {}): Promise<BucketList> {
    return this.#idempotent(LIST_BUCKETS, options);
  }

  /** @throws KvError `bucket-not-found` */
  async bucket(name: string, options: RequestOptions = {}): Promise<Bucket> {
    return this.#idempotent(showBucketCall(name), options);
  }

  /**
   * Creates a bucket, or changes the properties that are given; repeating the call does no harm. A majority of the
   * members has to be up (else `members-missing`). `mode` never changes, and another `n` only once all keys have as many
   * copies: `plan` tells how far that is.
   */
  async putBucket(
    name: string,
    given: BucketGiven,
    { expect, ...options }: RequestOptions & { readonly expect?: BucketExpectation } = {},
  ): Promise<Bucket> {
    return this.#idempotent(putBucketCall(name, given, expect), options);
  }

  /** Removes a bucket for good: its keys are gone, and its name cannot be used again before they have left all disks. */
  async removeBucket(name: string, options: RequestOptions = {}): Promise<void> {
    await this.#idempotent(removeBucketCall(name), options);
  }

  /** All members, as one node knows them. Proxies do not forward this call, so the endpoints must be nodes. */
  async members(options: RequestOptions = {}): Promise<MemberList> {
    return this.#idempotent(LIST_MEMBERS, options);
  }

  /**
   * Begins to add a member, whose node has to run already; the rest happens by itself. A member that is leaving stays
   * if it is added again at the same place.
   */
  async addMember(
    id: string,
    place: MemberPlace,
    options: RequestOptions = {},
  ): Promise<MemberList> {
    return this.#idempotent(addMemberCall(id, place), options);
  }

  /** Begins to remove a member, which serves until it has left. A member that is still joining does not join then. */
  async removeMember(
    id: string,
    { acceptDataLoss, dead, ...options }: RequestOptions & Removal = {},
  ): Promise<MemberList> {
    return this.#idempotent(removeMemberCall(id, { acceptDataLoss, dead }), options);
  }

  /** The change of the cluster that is under way. For operators, as the next two are. */
  async plan(options: RequestOptions = {}): Promise<PlanStatus> {
    return this.#idempotent(SHOW_PLAN, options);
  }

  /**
   * Begins to change which nodes hold which keys; the rest happens by itself. The plan is added to what is under way
   * already. With `dryRun` it changes nothing, and tells what each member would hold.
   */
  async makePlan(given: PlanGiven, options: RequestOptions = {}): Promise<PlanStatus> {
    return this.#idempotent(makePlanCall(given), options);
  }

  /** Takes back whatever change of the cluster is under way. Until its end all keys are still where they were. */
  async cancelPlan(options: RequestOptions = {}): Promise<PlanStatus> {
    return this.#idempotent(CANCEL_PLAN, options);
  }

  /**
   * Makes the upgrade to a release final, which `cluster` names: no member can go back to an earlier one. All members
   * have to run it (else `upgrade-incomplete`).
   */
  async finaliseUpgrade(release: string, options: RequestOptions = {}): Promise<UpgradeStatus> {
    return this.#idempotent(finaliseUpgradeCall(release), options);
  }

  /** What the node at this endpoint knows of its cluster. One attempt. */
  cluster(endpoint: string, options: RequestOptions = {}): Promise<ClusterStatus> {
    return this.#ask(endpoint, "/v1/cluster", options, (answer) => {
      const status = answer.status === 200 ? clusterStatusOf(answer.body) : undefined;
      if (status === undefined) throw refusalOf(answer).error;
      return status;
    });
  }

  /** Whether the node at this endpoint takes requests. One attempt. */
  ready(endpoint: string, options: RequestOptions = {}): Promise<Readiness> {
    return this.#ask(endpoint, "/readyz", options, interpretReady);
  }

  /** Refuses further calls, ends the watches, waits for all other calls to end, then closes the connections. */
  async close(): Promise<void> {
    this.#closing.abort(new KvError("unreachable", "the client is closed"));
    await Promise.allSettled(this.#underWay);
    await this.#means.endpoints.close();
  }

  /** `await using client = new KvClient(…)` */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** For calls that wait for news: closing the client ends them. */
  #untilClosed(signal: AbortSignal | undefined): AbortSignal {
    const closing = this.#closing.signal;
    return signal ? AbortSignal.any([signal, closing]) : closing;
  }

  async #read<T>(
    target: string,
    options: RequestOptions & Pick<Call<T>, "session">,
    interpret: Call<T>["interpret"],
  ): Promise<T> {
    const call = { method: "GET", target, headers: {}, body: undefined, interpret } as const;
    return this.#idempotent(call, options);
  }

  /** Performs a call that writes no key: repeating it does no harm, so it needs no write id. */
  async #idempotent<T>(
    call: Omit<Call<T>, "writeId" | "timeoutMs" | "signal" | "session">,
    options: RequestOptions & Pick<Call<T>, "session">,
  ): Promise<T> {
    checkOptions(options);
    const { signal, session } = options;
    const timeoutMs = options.timeoutMs ?? this.#means.limits.timeoutMs;
    const about = { writeId: undefined, timeoutMs, signal, session, course: options[COURSE] };
    const { value } = await this.#perform({ ...call, ...about });
    return value;
  }

  #identity(options: DeleteOptions): { readonly writeId: WriteId; readonly timeoutMs: number } {
    const { limits, modules } = this.#means;
    return {
      writeId: parseWriteId(options.writeId ?? modules.mintWriteId()),
      timeoutMs: options.timeoutMs ?? limits.timeoutMs,
    };
  }

  async #write(call: ReturnType<typeof deleteCall>): Promise<Written> {
    const { value, attempts } = await this.#perform(call);
    return { ...value, writeId: call.writeId, attempts };
  }

  #perform<T>(call: Call<T>): Promise<Performed<T>> {
    const work = (): Promise<Performed<T>> => perform(call, this.#means);
    const { session } = call;
    return this.#tracked(session === undefined ? work : () => session.inTurn(work, call.signal));
  }

  async #ask<T>(
    url: string,
    path: string,
    options: RequestOptions,
    read: (answer: HttpResponse) => T,
  ): Promise<T> {
    checkOptions(options);
    const { timeoutMs = this.#means.limits.timeoutMs, signal } = options;
    signal?.throwIfAborted();
    const endpoint = this.#means.endpoints.named(url);
    const request = { method: "GET", path, headers: {}, body: undefined } as const;
    // Beside all other calls, because the answer tells whether the node is well.
    const { headers, watchPool: pool } = endpoint;
    const exchanged = await this.#tracked(() =>
      exchange({ pool, headers }, request, { timeoutMs, signal }),
    );
    signal?.throwIfAborted();
    if (exchanged.kind === "answered") return read(exchanged.answer);
    throw connectionError(url, exchanged.cause);
  }

  async #tracked<T>(work: () => Promise<T>): Promise<T> {
    this.#closing.signal.throwIfAborted();
    const promise = work();
    this.#underWay.add(promise);
    try {
      return await promise;
    } finally {
      this.#underWay.delete(promise);
    }
  }
}
