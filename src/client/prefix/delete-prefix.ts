import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { compareBytes, utf8 } from "../../core/encoding/bytes.ts";
import { KvError, type ErrorData } from "../../core/errors.ts";
import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import {
  checkBucket,
  checkNames,
  checkOptions,
  copyOfKey,
  copyOfOptions,
  isTextOrBytes,
  shown,
} from "../arguments.ts";
import { completeReadQuorum, type Bucket } from "../calls/bucket-calls.ts";
import {
  UNLESS_LEASE,
  type CallOptions,
  type DeleteOptions,
  type GetOptions,
  type ListOptions,
  type QuorumChoice,
  type RequestOptions,
} from "../calls/call-options.ts";
import type { KeyMetadata, KeyValue } from "../calls/list-page.ts";
import type { ClientModules } from "../options.ts";
import type { ReadResult } from "../responses/reading.ts";
import type { Sender } from "../sending/sender.ts";
import { EarlyDeletes } from "./early-deletes.ts";
import { deleteInBatches, type BatchModules } from "./batched-deletes.ts";
import { failedWith, isKvError, paced, type Page, type ScanModules } from "./scan.ts";
import { SpaceWait } from "./space-wait.ts";
import { showsLease } from "./spare-leases.ts";

type Key = string | Uint8Array;

/** The scan ends at this many failed deletes. It passes fewer, so that one bad key does not shield all keys after it. */
const FAILURES_MAX = 100;
/** After the first page, this many segments are listed and deleted concurrently, so that the nodes are never idle. */
const SEGMENTS = 4;
/** A segment's page in an `lww` bucket fills two batches. */
const LWW_PAGE_KEYS = 2 * BATCH_ITEMS_MAX;
/** How long a page may wait for all replicas, if a majority is the alternative. */
const ALL_REPLICAS_MS_MAX = 5_000;
/**
 * A delete in a `strong` bucket first rewrites the value on each replica, so only this many bytes of a page's values are
 * deleted at a time. On a nearly full disk, more would use up the space before any of them had been deleted.
 */
const STRONG_BYTES_MAX = 1024 * 1024;
const NO_QUORUM = ["read-unavailable", "read-timeout"] as const;

/** `timeoutMs` applies to each request. */
export interface DeletePrefixOptions extends CallOptions, Pick<DeleteOptions, "w" | "durability"> {
  /** The first key, inclusive. Omit it for an open range: `undefined` is an error, like an empty string. */
  readonly start?: Key;
  /** The first key that is not deleted. */
  readonly end?: Key;
  /** Confirms that an empty prefix, without `start` or `end`, is meant to delete every key of the bucket. */
  readonly all?: boolean | undefined;
  /** Deletes nothing, and counts the keys as if it had. */
  readonly dryRun?: boolean | undefined;
  /** Also deletes the keys that `put` stored with `lease` or `wait`. Locks, leaderships and registrations still stay. */
  readonly includeLeases?: boolean | undefined;
  /** The replicas to list from. Default: max(R, N − W + 1), which finds every acknowledged write. */
  readonly r?: QuorumChoice | undefined;
  /** Receives the totals after each page of keys. If the call rejects, the last totals are final. */
  readonly onProgress?: ((progress: DeletePrefixProgress) => void) | undefined;
}

export interface DeletePrefixResult {
  /** Keys whose delete was acknowledged. */
  readonly deleted: number;
  /** Held locks, leaderships and registrations, which are not deleted. */
  readonly leasesKept: number;
  /**
   * A proxy hid the bucket's W and a replica did not respond, so only a majority was listed. If the bucket's W is below
   * a majority, keys may be left.
   */
  readonly degraded: boolean;
}

export interface DeletePrefixProgress extends DeletePrefixResult {
  /** Deletes that certainly had no effect. */
  readonly failed: number;
  /** Deletes that may have been applied, or still may be. */
  readonly unknown: number;
}

/** How an adapter takes part in a deletion. */
export interface Adapting {
  /** Orders a key's delete with the adapter's other operations on that key. */
  readonly inOrder: (key: Key, remove: () => Promise<unknown>) => Promise<unknown>;
  /** Whether to delete the key. It gets the metadata, or with `needsValues` the entry. */
  readonly selects: (listed: KeyMetadata | KeyValue) => boolean;
  readonly needsValues: boolean;
}

interface DeletePrefixModules extends ScanModules, Pick<ClientModules, "now"> {
  readonly client: ScanModules["client"] & {
    readonly admin: { bucket(name: string, options: RequestOptions): Promise<Bucket> };
    countKeys(options: ListOptions): Promise<number>;
    get(key: Key, options: GetOptions): Promise<ReadResult>;
    delete(key: Key, options: DeleteOptions): Promise<unknown>;
  };
  readonly adapter?: Adapting;
  /** Without it, each key gets a call of its own. */
  readonly batches?: BatchModules | undefined;
  /** Absent if the deletion has no place in the client's call order. */
  readonly order?: { readonly sender: Sender; readonly timeoutMs: number } | undefined;
}

const OWN_OPTIONS = {
  all: "boolean",
  dryRun: "boolean",
  includeLeases: "boolean",
  onProgress: "function",
} as const;
const SHARED_OPTIONS = ["bucket", "start", "end", "r", "w", "durability", "timeoutMs", "signal"];

/**
 * Lists the selected keys, and deletes each with an ordinary delete, which the client sends in batches.
 *
 * Only keys within the selection are deleted, so no option that narrows it or disables deleting may be ignored, and an
 * empty string or `undefined`, which is what an unset variable becomes, never widens it.
 */
export async function deletePrefix(
  prefix: Key,
  options: DeletePrefixOptions,
  modules: DeletePrefixModules,
): Promise<DeletePrefixResult> {
  checkNames(options, [...SHARED_OPTIONS, ...Object.keys(OWN_OPTIONS)]);
  checkOptions(options, undefined, Object.keys(OWN_OPTIONS));
  const { all, dryRun, includeLeases, onProgress } = options;
  const copy = { ...copyOfOptions(options), all, dryRun, includeLeases, onProgress };
  checkSelection(prefix, copy);
  const range = { ...copy, prefix: copyOfKey(prefix) };
  const deletion = new Deletion(copy, new Lister(range.prefix, copy, modules), modules);
  if (modules.order === undefined || dryRun === true) return deletion.run();
  const { sender, timeoutMs } = modules.order;
  const limits = { timeoutMs: copy.timeoutMs ?? timeoutMs, signal: copy.signal };
  return sender.hold({ hasFunction: false }, (hold) =>
    deletion.run(new EarlyDeletes(range, limits, { sender, hold })),
  );
}

/** @throws TypeError */
function checkSelection(prefix: Key, options: DeletePrefixOptions): void {
  for (const [name, type] of Object.entries(OWN_OPTIONS)) {
    const value: unknown = Reflect.get(options, name);
    if (value === undefined || typeof value === type) continue;
    throw new TypeError(`the option ${name} takes a ${type}, not ${shown(value)}`);
  }
  if (!isTextOrBytes(prefix)) {
    throw new TypeError(`a prefix must be a string or bytes, not ${shown(prefix)}`);
  }
  checkBucket(options);
  const { start, end, all = false } = options;
  for (const bound of ["start", "end"] as const) {
    if (!(bound in options) || (options[bound]?.length ?? 0) > 0) continue;
    throw new TypeError(
      `the option ${bound} must not be empty or undefined: omit it for an open range`,
    );
  }
  if (start !== undefined && end !== undefined && compareBytes(bytesOf(start), bytesOf(end)) > 0) {
    throw new TypeError("the option start must not be after end");
  }
  const isEverything = prefix.length === 0 && start === undefined && end === undefined;
  if (isEverything === all) return;
  throw new TypeError(
    all
      ? "the option all takes an empty prefix, and neither start nor end"
      : "an empty prefix would delete every key of the bucket: to do that, pass { all: true }",
  );
}

function bytesOf(key: Key): Uint8Array {
  return typeof key === "string" ? utf8(key) : key;
}

/** One page, without its values. */
interface Listed {
  /** The keys to delete. */
  readonly targets: readonly Target[];
  readonly leases: number;
  readonly cursor: string | undefined;
}

type Position = Pick<ListOptions, "cursor" | "segment">;

interface Target {
  readonly key: Key;
  readonly context: string | undefined;
  /** The size of the value, if the bucket is `strong`; otherwise 0. */
  readonly bytes: number;
  /** Set if the key must stay should it become a lease before its delete arrives. */
  readonly unlessLease?: boolean;
  /** The id of an earlier attempt that may have been applied. */
  readonly writeId?: string | undefined;
  /** It is deleted ahead of the scan. */
  readonly isEarly?: boolean;
}

/** Lists with what each mode needs: causal contexts, which come only with the values, or which keys are leases. */
class Lister {
  /** As in {@link DeletePrefixResult}. */
  degraded = false;
  readonly #prefix: Key;
  readonly #options: DeletePrefixOptions;
  readonly #modules: DeletePrefixModules;
  #mode: Bucket["mode"] | undefined;
  #quorum: QuorumChoice | undefined;
  #needsValues = true;

  constructor(prefix: Key, options: DeletePrefixOptions, modules: DeletePrefixModules) {
    this.#prefix = prefix;
    this.#options = options;
    this.#modules = modules;
  }

  get isLww(): boolean {
    return this.#mode === "lww";
  }

  /** Whether no key is spared, as locks and the keys of other adapters are. */
  get selectsAll(): boolean {
    return (this.isLww || this.#mode === "siblings") && this.#modules.adapter === undefined;
  }

  countFrom(cursor: string): Promise<number> {
    const { bucket = DEFAULT_BUCKET, start, end, timeoutMs, signal } = this.#options;
    const selection = { bucket, prefix: this.#prefix, start, end, cursor };
    return this.#modules.client.countKeys({ ...selection, r: this.#quorum, timeoutMs, signal });
  }

  async firstPage(): Promise<Listed> {
    const { bucket = DEFAULT_BUCKET, r, timeoutMs, signal } = this.#options;
    const lookUp = (): Promise<Bucket> =>
      this.#modules.client.admin.bucket(bucket, { timeoutMs, signal });
    const properties = await paced(lookUp, signal, this.#modules).catch((error: unknown) => {
      // Proxies do not forward the bucket routes.
      if (failedWith(error, "route-not-found", "forbidden", "answer-invalid")) return undefined;
      throw error;
    });
    this.#mode = properties?.mode;
    this.#quorum = r ?? (properties === undefined ? "all" : completeReadQuorum(properties));
    this.#needsValues = properties === undefined || properties.mode === "siblings";
    return this.page({});
  }

  /** As a page that has only this key. Call it after {@link firstPage}. */
  async targetsAt(key: Key): Promise<readonly Target[]> {
    const { bucket = DEFAULT_BUCKET, timeoutMs, signal } = this.#options;
    const r = this.#quorum;
    const read = () => this.#modules.client.get(key, { bucket, r, timeoutMs, signal });
    const stored = await paced(read, signal, this.#modules);
    if (stored.kind === "absent") return [];
    const page = { keys: [key], entries: [Object.assign(stored, { key })] };
    return targetsOf(page, { ...this.#options, isStrong: r === undefined }, undefined);
  }

  async page(position: Position): Promise<Listed> {
    const { bucket = DEFAULT_BUCKET, start, end, r, timeoutMs, signal } = this.#options;
    const { adapter } = this.#modules;
    const [quorum, values] = [this.#quorum, this.#needsValues || adapter?.needsValues === true];
    // Without the bucket's N and W, only all replicas are certain to be enough.
    const isGuess = r === undefined && quorum === "all";
    const metadata = !values && (this.#mode !== "lww" || adapter !== undefined);
    const pageMs = isGuess && timeoutMs ? Math.min(timeoutMs, ALL_REPLICAS_MS_MAX) : timeoutMs;
    const limit = position.segment !== undefined && this.isLww ? LWW_PAGE_KEYS : undefined;
    const selection = { bucket, prefix: this.#prefix, start, end, limit, ...position };
    const request = { ...selection, values, metadata, signal, r: quorum, timeoutMs: pageMs };
    let page: Page;
    try {
      page = await paced(() => this.#modules.client.listPage(request), signal, this.#modules);
    } catch (error) {
      // A strong bucket takes no R, and needs none.
      const isStrong = failedWith(error, "bucket-mode-unfit");
      if (isStrong && r === undefined && quorum !== undefined)
        [this.#quorum, this.degraded] = [undefined, false];
      else if (isGuess && failedWith(error, ...NO_QUORUM))
        [this.#quorum, this.degraded] = ["quorum", true];
      else throw error;
      return this.page(position);
    }
    const [first] = page.entries ?? [];
    if (first !== undefined) this.#needsValues = first.context !== undefined;
    // Only a strong bucket is listed without R.
    const targets = targetsOf(page, { ...this.#options, isStrong: quorum === undefined }, adapter);
    return { targets, leases: page.keys.length - targets.length, cursor: page.cursor };
  }
}

function targetsOf(
  { keys, entries, metadata }: Pick<Page, "keys" | "entries" | "metadata">,
  { isStrong, includeLeases = false }: DeletePrefixOptions & { readonly isStrong: boolean },
  adapter: Adapting | undefined,
): readonly Target[] {
  return keys.flatMap((key, at) => {
    const entry = entries?.[at];
    if (adapter?.selects(entry ?? metadata?.[at] ?? {}) === false) return [];
    const listed = (entry?.kind === "value" ? entry : metadata?.[at]) ?? {};
    // Without the node's flag, only the label of the client's locks counts.
    if (isStrong && showsLease(includeLeases ? { ...listed, lease: undefined } : listed)) return [];
    const unlessLease = isStrong && !showsLease(listed);
    const bytes = entry?.kind === "value" ? entry.value.length : metadata?.[at]?.size;
    return { key, unlessLease, context: entry?.context, bytes: isStrong ? (bytes ?? 0) : 0 };
  });
}

/** Deletes the keys of a listing, and keeps the totals. */
class Deletion {
  readonly #options: DeletePrefixOptions;
  readonly #modules: DeletePrefixModules;
  readonly #lister: Lister;
  readonly #totals = { deleted: 0, leasesKept: 0, degraded: false, failed: 0, unknown: 0 };
  readonly #spaceWait: SpaceWait;
  /** Set while keys are deleted in explicit batches. */
  #batches: BatchModules | undefined;
  #early: EarlyDeletes | undefined;
  #firstError: unknown;
  #isStopped = false;

  constructor(options: DeletePrefixOptions, lister: Lister, modules: DeletePrefixModules) {
    this.#options = options;
    this.#lister = lister;
    this.#modules = modules;
    this.#spaceWait = new SpaceWait(options.signal, modules);
  }

  /** Returns or throws only when no delete is running any more. */
  async run(early?: EarlyDeletes): Promise<DeletePrefixResult> {
    const lister = this.#lister;
    const listing = lister.firstPage();
    this.#early = early;
    early?.start(
      (key) => listing.then(() => this.#deleteEarly(key)),
      (error) => this.#stop(error),
    );
    try {
      const first = await listing;
      const fillsBatch = first.targets.length >= BATCH_ITEMS_MAX || first.cursor !== undefined;
      if (lister.isLww && fillsBatch) this.#batches = this.#modules.batches;
      await this.#deletePage(first);
      if (first.cursor !== undefined && !this.#mustStop) await this.#deleteRest(first.cursor);
    } catch (error) {
      this.#stop(error);
    }
    if (await early?.finish()) this.#options.onProgress?.({ ...this.#totals });
    this.#options.signal?.throwIfAborted();
    if (this.#firstError !== undefined) throw this.#failure(this.#firstError);
    const { deleted, leasesKept, degraded } = this.#totals;
    return { deleted, leasesKept, degraded };
  }

  get #mustStop(): boolean {
    const { failed, unknown } = this.#totals;
    return (
      this.#isStopped || failed + unknown >= FAILURES_MAX || this.#options.signal?.aborted === true
    );
  }

  #stop(error: unknown): void {
    this.#firstError ??= error;
    this.#isStopped = true;
  }

  async #deleteEarly(key: Key): Promise<void> {
    if (this.#mustStop) return;
    for (const target of await this.#lister.targetsAt(key))
      await this.#deleteKey({ ...target, isEarly: true });
  }

  async #deleteRest(cursor: string): Promise<void> {
    if (this.#options.dryRun === true && this.#lister.selectsAll) {
      this.#totals.deleted += await this.#lister.countFrom(cursor);
      return this.#options.onProgress?.({ ...this.#totals });
    }
    await Promise.all(
      Array.from({ length: SEGMENTS }, (_, index) =>
        this.#deleteSegment({ cursor, segment: { index, count: SEGMENTS } }).catch(
          (error: unknown) => this.#stop(error),
        ),
      ),
    );
  }

  async #deleteSegment({ cursor, segment }: Position): Promise<void> {
    while (cursor !== undefined && !this.#mustStop) {
      const page = await this.#lister.page({ cursor, segment });
      if (this.#mustStop) return;
      await this.#deletePage(page);
      ({ cursor } = page);
    }
  }

  async #deletePage({ targets, leases }: Listed): Promise<void> {
    const { dryRun, onProgress } = this.#options;
    const totals = this.#totals;
    totals.leasesKept += leases;
    totals.degraded = this.#lister.degraded;
    if (dryRun === true) totals.deleted += targets.length;
    else await this.#deleteTargets(await this.#afterBatches(targets));
    onProgress?.({ ...totals });
  }

  /**
   * The targets that batches have not deleted. From the first of them on, all keys get ordinary deletes, which cope with
   * rate limits, full disks, overload and proxies that reject batches.
   */
  async #afterBatches(targets: readonly Target[]): Promise<readonly Target[]> {
    if (this.#batches === undefined) return targets;
    const keys = targets.map(({ key }) => key).filter((key) => this.#early?.has(key) !== true);
    const rest = await deleteInBatches(keys, this.#options, this.#batches);
    this.#totals.deleted += keys.length - rest.length;
    if (rest.length > 0) this.#batches = undefined;
    return rest.map(({ key, writeId }) => ({ key, writeId, context: undefined, bytes: 0 }));
  }

  /** After a failure the rest go at once, so that an outage does not cost one timeout for each of them. */
  async #deleteTargets(targets: readonly Target[]): Promise<void> {
    let running: Promise<void>[] = [];
    let bytes = 0;
    for (const target of targets) {
      if (bytes + target.bytes > STRONG_BYTES_MAX && this.#firstError === undefined) {
        await Promise.all(running);
        if (this.#mustStop) return;
        [running, bytes] = [[], 0];
      }
      running.push(this.#deleteKey(target));
      bytes += target.bytes;
    }
    await Promise.all(running);
  }

  async #deleteKey(target: Target): Promise<void> {
    const { key, context, unlessLease, writeId: earlier, isEarly = false } = target;
    let isSkipped = false;
    const { bucket = DEFAULT_BUCKET, w, durability, timeoutMs, signal } = this.#options;
    const { client, adapter } = this.#modules;
    const send = (previous: KvError | undefined): Promise<unknown> => {
      // Before each attempt, because a later call may have written the key during a pause.
      isSkipped = !isEarly && this.#early?.has(key) === true;
      if (isSkipped) return Promise.resolve();
      const isInDoubt = previous?.outcome === "unknown";
      const writeId = earlier ?? (isInDoubt ? previous.data.writeId : undefined);
      const isRetry = isInDoubt || earlier !== undefined;
      const seen = context !== undefined && { context };
      const options = { bucket, w, durability, ...seen, writeId, isRetry, timeoutMs, signal };
      return client.delete(
        key,
        unlessLease === true ? { ...options, [UNLESS_LEASE]: true } : options,
      );
    };
    const remove = (): Promise<unknown> =>
      this.#spaceWait.run((refused) =>
        paced((limited) => send(limited ?? refused), signal, this.#modules),
      );
    try {
      await (adapter === undefined ? remove() : adapter.inOrder(key, remove));
      if (!isSkipped) this.#totals.deleted += 1;
    } catch (error) {
      if (isKvError(error) && error.code === "condition-unmet") {
        this.#totals.leasesKept += 1;
        return;
      }
      // An aborted delete may be in flight.
      const hasOutcome = isKvError(error) && error !== signal?.reason;
      this.#totals[hasOutcome && error.outcome === "not-applied" ? "failed" : "unknown"] += 1;
      this.#firstError ??= error;
    }
  }

  /** The first error, with the outcome of the entire call: `not-applied` only if no key was or may be deleted. */
  #failure(cause: unknown): unknown {
    if (!isKvError(cause)) return cause;
    const { failed, unknown } = this.#totals;
    const deleted = this.#options.dryRun === true ? 0 : this.#totals.deleted;
    if (deleted + failed + unknown === 0) return cause;
    const { writeId: _ofOneKey, ...data } = cause.data;
    const outcome = deleted + unknown > 0 ? "unknown" : "not-applied";
    const detail = `${cause.message} (deletes: ${deleted} acknowledged, ${failed} failed, ${unknown} of unknown outcome)`;
    // The spread has left out a key that is hidden from loggers.
    const key = Object.getOwnPropertyDescriptor(cause.data, "key");
    const own = Object.defineProperties<ErrorData>({ ...data, outcome }, key ? { key } : {});
    return new KvError(cause.code, detail, own, { cause });
  }
}
