import type { ReplicaResponse, Failure } from "../../../core/response.ts";
import { compareBytes, copyBytes, equalBytes } from "../../../core/encoding/bytes.ts";
import type { BucketName, NodeId } from "../../../core/ids.ts";
import {
  pageBytes,
  pageDigest,
  type ScanPage,
  type ScanRequest,
  type ScanResponse,
} from "../../../core/messages/scan.ts";
import { bucketOfRecordKey, isInBucket, type RecordKey } from "../../../core/record-key.ts";
import { sharedBucket } from "../../../core/resync/sources.ts";
import { recordOf } from "../../../core/version/record.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { SerialQueue } from "../../background/serial-queue.ts";
import type { Pacer, StepCost } from "../../background/pacer.ts";
import type { Worker } from "../../background/worker.ts";
import type { CommitQueue } from "../../replica/store/commit-queue.ts";
import type { CopiedRange } from "../../replica/store/commit-requests.ts";
import {
  pageCost,
  transferPacer,
  type TransferPaceModules,
  type TransferPaceOptions,
} from "./transfer-pace.ts";
import { rangeOf } from "./scan-server.ts";

/** A page must arrive and be stored within this time. */
const PAGE_MS_MAX = 10_000;
/** The attempts per page after transient failures, such as a busy node. The pause between them doubles each time. */
const PAGE_ATTEMPTS_MAX = 4;
const PAGE_PAUSE_MS = 100;

/**
 * The configuration changed after the page was requested. The reason is not in `PERMANENT_FAILURES`, so the page is
 * fetched again.
 */
const OUTDATED: Failure = { kind: "refused", reason: "expired" };

/** Failures for which retrying the same page from the same peer would give the same result. */
const PERMANENT_FAILURES: ReadonlySet<string> = new Set([
  "not-sent",
  "connection-lost",
  "epoch-mismatch",
  "resynchronising",
  "damaged-record",
  "newer-record",
  "stopping",
]);

export interface PageCopierOptions extends TransferPaceOptions {
  readonly id: NodeId;
  readonly commitQueueMax: number;
}

export interface PageCopierModules extends TransferPaceModules {
  readonly commits: Pick<CommitQueue, "copy" | "write">;
  readonly scan: (
    peer: NodeId,
    scan: ScanRequest,
    deadline: Instant,
  ) => Promise<ReplicaResponse<ScanResponse>>;
  readonly telemetry: Telemetry;
}

interface PageRequest extends Omit<ScanRequest, "knownPage"> {
  readonly peer: NodeId;
  /** Where the previous source's page ended. Ending this one there too keeps the sources' pages comparable. */
  readonly through: RecordKey | undefined;
  /** The page of another source that this one probably equals. */
  readonly expected: CopiedPage | undefined;
  /** Selects the entries to merge; undefined: all of them. */
  readonly isWanted?: (entry: ScanPage["entries"][number]) => boolean;
}

/** A source's page, after its records have been merged into the local storage. */
export interface CopiedPage extends ScanPage {
  readonly bytes: number;
  readonly digest: string;
  /** False if the source only confirmed the digest. */
  readonly wasSent: boolean;
  /** The entries that were merged: those that `isWanted`, in buckets of which both nodes are replicas. */
  readonly merged: ScanPage["entries"];
}

/**
 * Fetches single pages of records from other replicas for `Copier`, and merges them into the local storage. A partition
 * is read from several replicas, its sources, whose pages are mostly equal. So a request carries the digest of the
 * previous source's page, and a source with the same page only confirms that. Of a page that differs, only the
 * differing records are merged.
 */
export class PageCopier {
  readonly pacer: Pacer;
  readonly #options: PageCopierOptions;
  readonly #modules: PageCopierModules;
  readonly #worker: Worker;
  /** Each source gets one request at a time, because other nodes may be copying from it too. */
  readonly #fetching = new Map<NodeId, SerialQueue>();

  /** @param worker the copier; fetching ends when it is stopped */
  constructor(options: PageCopierOptions, modules: PageCopierModules, worker: Worker) {
    this.pacer = transferPacer(worker, options, modules);
    this.#options = options;
    this.#modules = modules;
    this.#worker = worker;
  }

  /** Fetches and stores one page. Retries a few times after a transient failure. */
  async copy(request: PageRequest): Promise<ReplicaResponse<CopiedPage>> {
    for (let attempt = 1; ; attempt++) {
      const response = await this.pacer.step(() => this.#copyOnce(request), costOf);
      const result = response.kind === "ok" ? "ok" : response.reason;
      this.#modules.telemetry.metrics.resyncPages.with(request.peer, result).add();
      if (result === "overloaded") this.pacer.onBusy();
      const isFinal = response.kind === "ok" || PERMANENT_FAILURES.has(response.reason);
      if (isFinal || attempt === PAGE_ATTEMPTS_MAX || this.#worker.isStopped) return response;
      await this.#worker.pause(PAGE_PAUSE_MS * 2 ** attempt);
    }
  }

  async #copyOnce(request: PageRequest): Promise<ReplicaResponse<CopiedPage>> {
    const { metrics } = this.#modules.telemetry;
    const { peer, expected, isWanted } = request;
    const { version } = this.#modules.clusterConfig();
    const { response, deadline } = await this.#fetch(request);
    if (response.kind !== "ok") return response;
    const { page: sent, isBusy } = response.value;
    // The source has busy clients, so slow down as for this node's own.
    if (isBusy) this.pacer.onBusy();
    // `same` means that the source's page has the digest of `expected`.
    const wasSent = sent !== "same";
    const page = wasSent ? { ...sent, bytes: pageBytes(sent), digest: pageDigest(sent) } : expected;
    // The source confirmed a digest although the request had none.
    if (page === undefined) return { kind: "unknown", reason: "damaged-answer" };
    const shared = this.#sharedEntries(page, peer);
    const merged = isWanted === undefined ? shared : shared.filter(isWanted);
    // What the previous source's page has already stored is not stored again.
    const entries = notYetMerged(expected?.merged ?? [], merged);
    // The key after which the page begins; for the first page, the start of the partition or bucket.
    const after = request.after ?? rangeOf(request.partition, request.bucket).after;
    if (entries.length > 0) {
      const failure = await this.#merge({ after, entries }, { deadline, version });
      if (failure !== undefined) return failure;
    }
    if (wasSent) {
      metrics.resyncRecords.with().add(page.entries.length);
      metrics.resyncBytes.with().add(page.bytes);
    }
    return { kind: "ok", value: { ...page, wasSent, merged } };
  }

  #fetch({ peer, through, expected, isWanted: _isWanted, ...range }: PageRequest): Promise<{
    readonly response: ReplicaResponse<ScanResponse>;
    readonly deadline: Instant;
  }> {
    const { clock, scan } = this.#modules;
    const queue = this.#fetching.getOrInsertComputed(peer, () => new SerialQueue());
    return queue.run(async () => {
      const deadline = clock.now() + PAGE_MS_MAX;
      if (this.#worker.isStopped)
        return { response: { kind: "refused", reason: "stopping" }, deadline };
      const knownPage = { through, digest: expected?.digest };
      return { response: await scan(peer, { ...range, knownPage }, deadline), deadline };
    });
  }

  /**
   * @param version of the configuration under which the page was requested
   * @returns undefined if all entries are stored
   */
  async #merge(
    range: CopiedRange,
    { deadline, version }: { readonly deadline: Instant; readonly version: number },
  ): Promise<Failure | undefined> {
    const { clock, clusterConfig, commits } = this.#modules;
    // `removals` is set once any bucket has been removed. From then on, any change of configuration may have replaced a
    // bucket with a new one of the same name, which must not get the old one's records.
    const isOutdated = (): boolean =>
      clusterConfig().removals !== undefined && clusterConfig().version !== version;
    if (isOutdated()) return OUTDATED;
    // New keys are stored in one batch. `copy` returns the rest, which are merged one by one: the keys that exist
    // locally, or all of them if it could not store the batch.
    const rest = await commits.copy(range);
    // Never submit more than the commit queue can hold, or the rest of every page would be rejected forever.
    for (let at = 0; at < rest.length;) {
      if (isOutdated()) return OUTDATED;
      const chunk = rest.slice(at, at + this.#options.commitQueueMax);
      const failure = await this.#storeAll(chunk, deadline);
      if (failure === undefined) {
        at += chunk.length;
        continue;
      }
      const mayRetry =
        failure.reason === "overloaded" && clock.now() < deadline && !this.#worker.isStopped;
      if (!mayRetry) return failure;
      await this.#worker.pause(PAGE_PAUSE_MS);
    }
    return undefined;
  }

  /**
   * The entries for which both this node and the peer are replicas. Adjacent entries are usually in the same bucket.
   */
  #sharedEntries({ entries }: ScanPage, peer: NodeId): ScanPage["entries"] {
    const clusterConfig = this.#modules.clusterConfig();
    let last: BucketName | undefined;
    let isShared = false;
    return entries.filter(({ key }) => {
      if (last !== undefined && isInBucket(key, last)) return isShared;
      last = bucketOfRecordKey(key);
      isShared = sharedBucket(clusterConfig, key, [this.#options.id, peer]) !== undefined;
      return isShared;
    });
  }

  async #storeAll(entries: ScanPage["entries"], deadline: Instant): Promise<Failure | undefined> {
    const stored = await Promise.all(entries.map((entry) => this.#store(entry, deadline)));
    return stored.find((failure) => failure !== undefined);
  }

  #store(
    { key, record }: ScanPage["entries"][number],
    deadline: Instant,
  ): Promise<Failure | undefined> {
    const { commits } = this.#modules;
    // Copy the bytes: the record may be cached for long, and must not keep the whole page in memory.
    const detached = recordOf(key, copyBytes(record.bytes));
    return new Promise((resolve) => {
      const write = {
        key,
        record: detached,
        durability: "sync",
        purpose: "repair",
        // Lets the change log skip an old version, which the other replicas logged long ago.
        isCopy: true,
      } as const;
      commits.write(write, deadline, (response) =>
        resolve(response.kind === "ok" ? undefined : response),
      );
    });
  }
}

/** A page's size decides the pause for busy clients, but only bytes that were sent count towards the rate limit. */
function costOf(response: ReplicaResponse<CopiedPage>): StepCost {
  if (response.kind !== "ok") return pageCost(0);
  const { bytes, wasSent } = response.value;
  return pageCost(bytes, wasSent ? bytes : 0);
}

/** The entries that are not in `previous` with the same record. Both lists are in key order. */
function notYetMerged(
  previous: ScanPage["entries"],
  entries: ScanPage["entries"],
): ScanPage["entries"] {
  let at = 0;
  return entries.filter((entry) => {
    for (let other = previous[at]; other !== undefined; other = previous[at]) {
      // If the source only confirmed the digest, both lists hold the same objects, and no bytes are compared.
      const order = other === entry ? 0 : compareBytes(other.key, entry.key);
      if (order > 0) break;
      at += 1;
      if (order === 0)
        return other !== entry && !equalBytes(other.record.bytes, entry.record.bytes);
    }
    return true;
  });
}
