import type { ReplicaResponse, Failure } from "../../core/response.ts";
import { copyBytes } from "../../core/encoding/bytes.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ScanPage, ScanRequest } from "../../core/messages/scan.ts";
import { bucketOfRecordKey, isInBucket } from "../../core/record-key.ts";
import { bucketOfBoth } from "../../core/resync/sources.ts";
import { recordOf } from "../../core/version/record.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { SerialQueue } from "../serial-queue.ts";
import type { Pauses } from "../pauses.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import { rangeOf } from "./scan-server.ts";
import type { SourcePage, StoredPages } from "./stored-pages.ts";

/** A page must arrive and be stored within this time. */
const PAGE_MS_MAX = 10_000;
/** The attempts per page when a busy node rejects the request. The pause between attempts doubles each time. */
const PAGE_ATTEMPTS_MAX = 4;
const PAGE_PAUSE_MS = 100;

/** Failures for which retrying the same page from the same peer would give the same result. */
const FINAL: ReadonlySet<string> = new Set([
  "not-sent",
  "connection-lost",
  "epoch-mismatch",
  "resynchronising",
  "damaged-record",
  "newer-record",
  "stopping",
]);

export interface PageCopierOptions {
  readonly id: NodeId;
  readonly commitQueueMax: number;
  readonly resyncBytesPerSecond: number;
}

export interface PageCopierModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly commits: Pick<CommitQueue, "copy" | "write">;
  /** @param stored decodes the page, unless an identical one is already stored */
  readonly scan: (
    peer: NodeId,
    scan: ScanRequest,
    deadline: Instant,
    stored: StoredPages,
  ) => Promise<ReplicaResponse<SourcePage>>;
  readonly telemetry: Telemetry;
}

/**
 * Fetches pages from other replicas and merges them into the local storage. Only one page is in flight at a time, so
 * that the copy does not slow down clients on the other nodes.
 */
export class PageCopier {
  readonly #options: PageCopierOptions;
  readonly #modules: PageCopierModules;
  readonly #pauses: Pauses;
  readonly #fetching = new SerialQueue();
  /** The earliest time for the next fetch. This throttles the copy to `resyncBytesPerSecond`. */
  #dueAt: Instant = Number.NEGATIVE_INFINITY;

  /** @param pauses shared with the copier; fetching stops when they end */
  constructor(options: PageCopierOptions, modules: PageCopierModules, pauses: Pauses) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = pauses;
  }

  /** Fetches and stores one page. Retries a few times after a transient failure. */
  async copy(
    peer: NodeId,
    scan: ScanRequest,
    stored: StoredPages,
  ): Promise<ReplicaResponse<SourcePage>> {
    for (let attempt = 1; ; attempt++) {
      const response = await this.#page(peer, scan, stored);
      const result = response.kind === "ok" ? "ok" : response.reason;
      this.#modules.telemetry.metrics.resyncPages.with(peer, result).add();
      const isFinal = response.kind === "ok" || FINAL.has(response.reason);
      if (isFinal || attempt === PAGE_ATTEMPTS_MAX || this.#pauses.ended) return response;
      await this.#pauses.pause(PAGE_PAUSE_MS * 2 ** attempt);
    }
  }

  async #page(
    peer: NodeId,
    request: ScanRequest,
    stored: StoredPages,
  ): Promise<ReplicaResponse<SourcePage>> {
    const { clock, commits, telemetry } = this.#modules;
    const { answer: response, deadline } = await this.#fetching.run(() =>
      this.#fetch(peer, request, stored),
    );
    if (response.kind !== "ok") return response;
    const page = response.value;
    const entries = this.#entriesOfBoth(page, peer);
    const { commitQueueMax } = this.#options;
    const after = request.after ?? rangeOf(request.partition, request.bucket).after;
    const isStored = entries.length === 0 || (await commits.copy({ after, entries }));
    // Never submit more than the commit queue can hold, or the rest of every page would be rejected forever.
    for (let at = isStored ? entries.length : 0; at < entries.length;) {
      const some = entries.slice(at, at + commitQueueMax);
      const failure = await this.#storeAll(some, deadline);
      if (failure === undefined) at += some.length;
      else if (failure.reason !== "overloaded" || clock.now() >= deadline) return failure;
      else if (this.#pauses.ended) return failure;
      else await this.#pauses.pause(PAGE_PAUSE_MS);
    }
    if (entries.length === page.records) stored.add(page);
    telemetry.metrics.resyncRecords.with().add(page.records);
    telemetry.metrics.resyncBytes.with().add(page.bytes);
    return response;
  }

  async #fetch(
    peer: NodeId,
    request: ScanRequest,
    stored: StoredPages,
  ): Promise<{ readonly answer: ReplicaResponse<SourcePage>; readonly deadline: Instant }> {
    const { clock, scan } = this.#modules;
    await this.#pauses.pause(this.#dueAt - clock.now());
    const begun = clock.now();
    const deadline = begun + PAGE_MS_MAX;
    if (this.#pauses.ended) return { answer: { kind: "refused", reason: "stopping" }, deadline };
    const response = await scan(peer, request, deadline, stored);
    if (response.kind === "ok" && !response.value.ended) {
      this.#dueAt = begun + (1_000 * response.value.bytes) / this.#options.resyncBytesPerSecond;
    }
    return { answer: response, deadline };
  }

  /**
   * The entries for which both this node and the peer are replicas. Adjacent entries are usually in the same bucket.
   */
  #entriesOfBoth({ entries }: SourcePage, peer: NodeId): SourcePage["entries"] {
    const clusterConfig = this.#modules.clusterConfig();
    let last: BucketName | undefined;
    let isOfBoth = false;
    return entries.filter(({ key }) => {
      if (last !== undefined && isInBucket(key, last)) return isOfBoth;
      last = bucketOfRecordKey(key);
      isOfBoth = bucketOfBoth(clusterConfig, key, [this.#options.id, peer]) !== undefined;
      return isOfBoth;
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
    const own = recordOf(key, copyBytes(record.bytes));
    return new Promise((resolve) => {
      const write = {
        key,
        record: own,
        durability: "sync",
        purpose: "repair",
        isCopy: true,
      } as const;
      commits.write(write, deadline, (response) =>
        resolve(response.kind === "ok" ? undefined : response),
      );
    });
  }
}
