import type { AdmissionRequest } from "../../../coordinator/admission/config-guard.ts";
import { KvError, type Outcome } from "../../../core/errors.ts";
import type { BucketName } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { isRolledBack } from "../../../core/mirror/checkpoint.ts";
import type { Mirror } from "../../../core/mirror/mirror.ts";
import type { SiteState } from "../../../core/mirror/site-messages.ts";
import { markDiverged, reactionTo } from "../../../core/mirror/transitions.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import { JobFailure } from "../../background/job-record.ts";
import { Worker } from "../../background/worker.ts";
import type { MirrorModules } from "./modules.ts";

/** The limit for all URLs of all mirrors, which are tried concurrently. A starting node is not ready meanwhile. */
const START_POLL_MS_MAX = 3_000;
/** A running node has clients waiting, so its limit is below their default timeout. */
const POLL_MS_MAX = 1_500;
const TICK_MS = 1_000;
/** A longer gap between two ticks means that the process was frozen, or its machine suspended. */
const FROZEN_MS = 5_000;
const RETRY_MS = 100;
const READS: ReadonlySet<AdmissionRequest["op"]> = new Set(["read", "list", "changes"]);

interface SourceCheckModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly configLease: { readonly holds: boolean };
  readonly configManager: { readonly hasClusterConfig: boolean; readonly isBehind: boolean };
}

type Sites = Pick<MirrorModules, "localSite" | "peerSite">;

/**
 * Keeps a mirror's old source from accepting writes after a failover that it has missed. Suppose that this site loses
 * power, an operator promotes the other site by force, and this site comes back. Its configuration still says "source",
 * so until the mirror's worker first polls the other site, it would grant locks that the new source grants too. It
 * would also accept writes that are lost when this site is reseeded, which replaces its copy with the new source's.
 *
 * So whenever a node was down, frozen or without its configuration lease, it polls the other site once before it
 * coordinates writes or `strong` reads of a source's bucket. Every node polls for itself, because it cannot tell
 * whether the rest of its site was away too. If the other site does not respond in time, the node serves the bucket.
 */
export class SourceCheck extends Worker {
  readonly #modules: SourceCheckModules;
  /** The polls in progress. */
  readonly #pending = new Map<BucketName, Promise<unknown>>();
  /** undefined until `open`, because the sites are created after this object. */
  #sites: Sites | undefined;
  #lastObserved = { at: -Infinity, wallMs: -Infinity };
  /**
   * This node has had its configuration lease at every observation since one at which its configuration was current.
   */
  #isConfirmed = false;
  /** The time limit of a poll. It drops to `POLL_MS_MAX` once the configuration has first been confirmed. */
  #pollMsMax = START_POLL_MS_MAX;

  constructor(modules: SourceCheckModules) {
    super(modules, {
      name: "mirror-source-check",
      run: async () => {
        this.#observe();
        // The delay until the next run. Without mirrors, the worker sleeps until a configuration change wakes it.
        return modules.clusterConfig().mirrors === undefined ? Infinity : TICK_MS;
      },
    });
    this.#modules = modules;
  }

  open(sites: Sites): void {
    this.#sites = sites;
    this.wake();
  }

  /** For a starting node: resolves when the current polls have ended, or have had their time. */
  async polled(): Promise<void> {
    this.#observe();
    await this.#endsWithin(START_POLL_MS_MAX, Promise.all(this.#pending.values()));
  }

  /**
   * Holds back a request while the poll for its bucket is running.
   *
   * @returns undefined if the request need not wait
   * @throws KvError `starting-or-draining` with this outcome if the check has not ended by `until`
   */
  whenPassed(
    { op, bucket }: AdmissionRequest,
    outcome: Outcome,
    until: Instant,
  ): Promise<void> | undefined {
    const { buckets, mirrors } = this.#modules.clusterConfig();
    if (!isPairedSource(mirrors?.get(bucket))) return undefined;
    if (READS.has(op) && buckets.get(bucket)?.mode !== "strong") return undefined;
    this.#observe();
    const pending = this.#pending.get(bucket);
    if (pending === undefined) return undefined;
    return this.#endsWithin(until - this.clock.now(), pending).then((hasEnded) => {
      // Check again, because a new poll may have begun meanwhile.
      if (hasEnded) return this.whenPassed({ op, bucket }, outcome, until);
      const detail = `this node is checking whether the mirror of '${bucket}' was promoted while it was away; retry`;
      throw new KvError("starting-or-draining", detail, { reason: "starting", outcome });
    });
  }

  /** Starts the polls if this node has been away since the last call. */
  #observe(): void {
    const sites = this.#sites;
    if (sites === undefined) return;
    const wasFrozen = this.#measureGapMs() >= FROZEN_MS;
    const wasConfirmed = this.#isConfirmed;
    this.#updateConfirmation();
    const isNewlyConfirmed = !wasConfirmed && this.#isConfirmed;
    if (!wasFrozen && !isNewlyConfirmed) return;
    for (const [bucket, mirror] of this.#modules.clusterConfig().mirrors ?? [])
      if (isPairedSource(mirror)) this.#startPoll(bucket, mirror, sites);
    if (this.#isConfirmed) this.#pollMsMax = POLL_MS_MAX;
  }

  /** The time since the previous call; Infinity for the first. */
  #measureGapMs(): number {
    const { clock } = this.#modules;
    const before = this.#lastObserved;
    const now = { at: clock.now(), wallMs: clock.wallMs() };
    this.#lastObserved = now;
    // Both clocks are read, because the monotonic one may stand still while the machine is suspended.
    return Math.max(now.at - before.at, now.wallMs - before.wallMs);
  }

  #updateConfirmation(): void {
    const { configLease, configManager } = this.#modules;
    if (!configLease.holds || !configManager.hasClusterConfig) this.#isConfirmed = false;
    // `isBehind` only delays the confirmation. A node that keeps its lease through a configuration change was not away.
    else if (!configManager.isBehind) this.#isConfirmed = true;
  }

  #startPoll(bucket: BucketName, mirror: Mirror, sites: Sites): void {
    // Requests also keep waiting for an earlier poll: it may have seen a promotion, while this one may time out.
    const earlier = this.#pending.get(bucket) ?? Promise.resolve();
    const both: Promise<unknown> = Promise.all([
      earlier,
      this.#check(bucket, mirror, sites),
    ]).finally(() => {
      if (this.#pending.get(bucket) === both) this.#pending.delete(bucket);
    });
    this.#pending.set(bucket, both);
  }

  /** Polls the other site at all of its URLs, and marks this site as diverged if the other has been promoted. */
  async #check(bucket: BucketName, mirror: Mirror, { localSite, peerSite }: Sites): Promise<void> {
    const current = (): Mirror | undefined => {
      const local = this.#modules.clusterConfig().mirrors?.get(bucket);
      return isPairedSource(local) && !this.isStopped ? local : undefined;
    };
    const until = this.clock.now() + this.#pollMsMax;
    const poll = (url: string): Promise<SiteState> => peerSite.request(bucket, { peerUrls: [url] });
    // Each URL gets two attempts, because the peer may have closed an idle connection while this node was frozen.
    const first = Promise.any(mirror.peerUrls.map((url) => poll(url).catch(() => poll(url))));
    const noteSilence = (): void =>
      this.noteFailure(new JobFailure(`could not poll the other site of bucket '${bucket}'`));
    if (!(await this.#endsWithin(this.#pollMsMax, first))) return noteSilence();
    const state = await first.catch(() => undefined);
    if (state === undefined) return noteSilence();
    // Requests wait while this loop runs. If the peer was promoted, it retries without a time limit until this site is
    // marked as diverged (read-only until a reseed), because the node must never serve the bucket as its source again.
    // That mark makes `current()` return undefined, which ends the loop.
    for (let local = current(); local !== undefined; local = current()) {
      if (reactionTo(local, state.mirror) === "diverge")
        await localSite
          .change(bucket, local, markDiverged(local, state.mirror))
          .catch((error: unknown) => this.noteFailure(error));
      else {
        // If the peer's checkpoint shows a later state of this site than its own does, this site may have been restored
        // from a backup. The mirror's worker decides that, which needs every member, so wait for it only until the time
        // limit. With no sign of a restore, the check has passed.
        const checkpoint = await localSite.checkpoint(bucket, local).catch(() => undefined);
        if (this.clock.now() >= until || !checkpoint || !isRolledBack(checkpoint, state.checkpoint))
          return;
      }
      if (current() !== undefined) await this.pause(RETRY_MS);
    }
  }

  /** @returns whether the work has ended in time, even if it failed */
  #endsWithin(ms: number, work: Promise<unknown>): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = this.clock.after(Math.max(0, ms), () => resolve(false));
      const end = (): void => {
        timer.cancel();
        resolve(true);
      };
      work.then(end, end);
    });
  }
}

/**
 * Whether this site is a source that accepts writes, and has a peer that could have been promoted. It accepts writes in
 * two phases: `active`, and `waiting`, in which no peer follows it at present.
 */
function isPairedSource(mirror: Mirror | undefined): boolean {
  if (mirror?.role !== "source" || mirror.peerId === undefined) return false;
  return mirror.phase === "active" || mirror.phase === "waiting";
}
