import { crc32OfText } from "../../../core/encoding/hash.ts";
import { withUsers } from "../../../core/mirror/expired-values.ts";
import { hasCode, KvError, messageOf } from "../../../core/errors.ts";
import type { BucketName } from "../../../core/ids.ts";
import { newestCheckpoint } from "../../../core/mirror/checkpoint.ts";
import { isReceiving, type Mirror } from "../../../core/mirror/mirror.ts";
import { copiedProperties } from "../../../core/mirror/properties.ts";
import type { SiteState } from "../../../core/mirror/site-messages.ts";
import {
  arePaired,
  canReplicate,
  enterPhase,
  reactionTo,
  withFinalPeer,
} from "../../../core/mirror/transitions.ts";
import { reasonText } from "../../../core/response.ts";
import { Worker } from "../../background/worker.ts";
import type { TombstoneGcOptions } from "../tombstone-gc/tombstone-gc.ts";
import { Controller } from "./controller.ts";
import { TAKEOVER_MS } from "./mirror-member.ts";
import type { PeerResponse } from "./peer-site.ts";
import { Puller } from "./puller.ts";
import { RestoreCheck } from "./restore-check.ts";
import { msOfTimestamp } from "../../../core/hlc.ts";
import type { MirrorWorkerModules } from "./modules.ts";

const TICK_MS = 500;
const RETRY_MS = 1_000;
/** The shortest pause that still goes through a timer. With 0, a loop would run again without yielding. */
const SOON_MS = 1;
/** How many members try to run a mirror while none succeeds. One may lack a route to the peer, or its token. */
const CANDIDATES = 3;
/**
 * The most bytes of tombstones that a member keeps for the peer while its own disk is nearly full. Freeing less would
 * not be worth the reseed that follows.
 */
const LOW_DISK_BYTES_MAX = 64 * 1024 * 1024;

type Task = "poll" | "pull" | "free" | "advance" | "report";

/**
 * Runs one mirror in the background. It has five loops:
 *
 * - `poll` requests the peer's state, and reacts to it (`Controller`, `RestoreCheck`).
 * - `pull` copies the peer's changes (`Puller`).
 * - `free` copies only its deletes, while full disks stop `pull`.
 * - `advance` takes the steps that need no poll, such as deleting an old copy (`Controller`). A site keeps
 *   each tombstone until the peer has it. If they take too much space, this loop detaches the mirror: replication stops
 *   until a reseed replaces one site's copy with the other's.
 * - `report` sends the other members any problem, and the checkpoint: how far this site has copied the peer's changes,
 *   and what it last learned about the peer.
 *
 * Each step gets `local`, this site's state of the mirror in the cluster configuration. Its `revision` rises with each
 * change of phase (`MirrorPhase` lists them).
 *
 * Every member has this object, but normally only one member, the worker, runs the mirror (`#isWorker`). There is no
 * election, because two workers do no harm: records merge, any checkpoint is valid, and every change of state is a
 * compare-and-set. `modules.member` is this node's in-memory state of its mirrors. `localSite.quorum` exchanges
 * checkpoints with a majority of this site's members.
 */
export class MirrorWorker {
  readonly #bucket: BucketName;
  readonly #modules: MirrorWorkerModules;
  readonly #controller: Controller;
  readonly #restoreCheck: RestoreCheck;
  /** The tasks run independently, so that an unresponsive peer or member delays only those that need it. */
  readonly #loops: readonly Worker[];
  readonly #startedAt: number;
  readonly #failures = new Map<Task, unknown>();
  #puller: Puller | undefined;
  #deletesPuller: Puller | undefined;
  /** From the puller's last step: why the copy may be incomplete, although nothing has failed. */
  #warning: string | undefined;
  /** The peer's state at the last poll; undefined if that failed, or this member is not the worker. */
  #peer: SiteState | undefined;
  /** The revision of this site's mirror at the last poll, even a failed one. Reports say that they describe it. */
  #polledRevision: number | undefined;
  /** This member has fetched the checkpoint from a majority since it became the worker. */
  #hasCheckpoint = false;
  #hadProblem = false;

  constructor(bucket: BucketName, options: TombstoneGcOptions, modules: MirrorWorkerModules) {
    this.#bucket = bucket;
    this.#modules = modules;
    this.#controller = new Controller(bucket, options, modules);
    this.#restoreCheck = new RestoreCheck(bucket, modules);
    this.#loops = [
      this.#loopFor("poll", (local) => this.#poll(local)),
      this.#loopFor("pull", (local) => this.#pull(local)),
      this.#loopFor("free", (local) => this.#freeSpace(local)),
      this.#loopFor("advance", (local) => this.#advance(local)),
      this.#loopFor("report", (local) => this.#report(local)),
    ];
    this.#startedAt = modules.clock.now();
  }

  start(): void {
    for (const loop of this.#loops) loop.wake();
  }

  stop(): void {
    for (const loop of this.#loops) loop.stop();
  }

  get #isStopped(): boolean {
    return this.#loops.some(({ isStopped }) => isStopped);
  }

  /** @param step returns the pause before its next run */
  #loopFor(task: Task, step: (local: Mirror) => Promise<number>): Worker {
    const { clusterConfig, telemetry } = this.#modules;
    const current = (): Mirror | undefined => clusterConfig().mirrors?.get(this.#bucket);
    const run = async (): Promise<number> => {
      const local = current();
      if (local === undefined) return Infinity;
      // The mirror is removed, and its entry stays only for clients.
      if (local.wasWritable !== undefined && local.inbound === undefined) return Infinity;
      try {
        const pauseMs = await step(local);
        this.#failures.delete(task);
        return pauseMs;
      } catch (error) {
        // The mirror has changed during the step, as after a lost compare-and-set. That is no failure: use the new
        // state.
        if (hasCode(error, "mirror-refused", "mirror-not-found") && current() !== local)
          return SOON_MS;
        this.#failures.set(task, error);
        loop.noteFailure(error);
        if (!(error instanceof KvError) && !this.#isStopped)
          telemetry.log.error({ err: error }, "bug");
        return RETRY_MS;
      }
    };
    const waitsFor = (): string | undefined => {
      const local = current();
      return task === "pull" && this.#failures.has("poll") && local && isReceiving(local)
        ? `a successful poll of the other site; kv mirror status ${this.#bucket} has the cause`
        : undefined;
    };
    const job = { name: `mirror-${task}`, bucket: this.#bucket, run, waitsFor } as const;
    const loop = new Worker(this.#modules, job);
    return loop;
  }

  /**
   * A hash of the bucket's name ranks the live members, say as n2, n3, n4, n1. Then n2 is always a worker. So is n3,
   * unless n2 has recently reported success, and so is n4, unless n2 or n3 has.
   */
  get #isWorker(): boolean {
    const { clock, clusterConfig, isUp, member, self } = this.#modules;
    const members = clusterConfig().layout.members.map(({ id }) => id);
    const first = crc32OfText(this.#bucket) % members.length;
    const order = [...members.slice(first), ...members.slice(0, first)].filter(isUp);
    const rank = order.indexOf(self);
    if (rank === 0) return true;
    const isStandby = rank > 0 && rank < CANDIDATES;
    if (!isStandby) return false;
    // Other workers' reports count for `TAKEOVER_MS`. Until that has passed, one may simply not have arrived yet.
    if (clock.now() - this.#startedAt < TAKEOVER_MS) return false;
    return !order.slice(0, rank).some((node) => member.isWorking(this.#bucket, node));
  }

  async #poll(local: Mirror): Promise<number> {
    const { clock, localSite, member, peerSite } = this.#modules;
    const bucket = this.#bucket;
    if (local.phase === "removed" || !this.#isWorker) {
      this.#peer = undefined;
      this.#polledRevision = undefined;
      this.#hasCheckpoint = false;
      return TICK_MS;
    }
    try {
      // Throws if this node's clock is too far from those of the other members.
      this.#modules.checkClock();
      // A new worker continues from its predecessor's checkpoint, which a majority has stored.
      if (!this.#hasCheckpoint)
        member.remember(bucket, (await localSite.queryMajority(local, { bucket })).checkpoint);
      this.#hasCheckpoint = true;
      const requestedMs = clock.wallMs();
      const response = await peerSite.request(bucket, local);
      this.#peer = response;
      this.#notePeer(local, response, requestedMs);
    } catch (error) {
      this.#peer = undefined;
      throw error;
    } finally {
      this.#polledRevision = local.revision;
    }
    const state = this.#peer;
    // Three steps, each only if the earlier ones have changed nothing, which they show by returning `local` itself:
    // 1. Check whether a site was restored from older disks. That can need every member, so it is skipped on `diverge`:
    //    the peer has become the writable site without this one, which must become read-only at once.
    // 2. Change phase in reaction to the peer's phase, or else note its release and the sites' users.
    // 3. Raise this site's mark (see `#notePeer`). That changes the checkpoint, and not `local`.
    const mustDiverge = reactionTo(local, state.mirror) === "diverge";
    let next = mustDiverge ? local : await this.#restoreCheck.react(local, state);
    if (next === local) next = withFinalPeer(await this.#controller.react(local, state), state);
    if (next === local) next = withUsers(local, state);
    if (next === local) await this.#restoreCheck.advance(local, state);
    return this.#change(local, next);
  }

  /**
   * Records in the checkpoint what a poll has shown, unless the response is from another mirror than the known peer:
   *
   * - How far the peer's wall clock is ahead, and how far its HLC timestamps are, which a forced promotion must exceed.
   * - Its mark, a counter that it raises as replication progresses. This site's poll responses echo it, so a peer that
   *   was restored from older disks sees a higher mark than its own.
   * - Up to when its copy is complete, if both sites are in the same epoch (`arePaired`).
   */
  #notePeer(
    local: Mirror,
    { mirror, checkpoint: { complete, storedMark }, clockOffset, timestamp }: PeerResponse,
    requestedMs: number,
  ): void {
    if (mirror.id !== local.peerId) return;
    this.#modules.member.updateCheckpoint(this.#bucket, local, () => ({
      clockOffsetMs: clockOffset.offsetMs,
      clockOffsetErrorMs: clockOffset.errorMs,
      timestampOffsetMs: msOfTimestamp(timestamp) - requestedMs,
      ...(storedMark !== undefined && { peerMark: { id: mirror.id, mark: storedMark } }),
      // This site is the sender of the peer's copy, so the sender's clock is the local one, and both times are equal.
      ...(complete &&
        arePaired(local, mirror) && {
          peerComplete: { senderMs: complete.senderMs, localMs: complete.senderMs },
        }),
    }));
  }

  async #pull(local: Mirror): Promise<number> {
    // The puller is put back only after a successful step. So a failure or an interruption discards it, together with
    // its prefetched page, and the next one resumes from the checkpoint.
    const previous = this.#puller;
    this.#puller = undefined;
    this.#warning = previous?.warning;
    if (!isReceiving(local) || !this.#isWorker) return TICK_MS;
    if (this.#peer === undefined || !canReplicate(this.#peer.mirror, local)) return TICK_MS;
    // The worker must stop itself, because a nearly full replica would still accept `strong` records, as repairs.
    if (this.#modules.isDiskLow())
      throw new KvError("no-space", `${this.#modules.self} has no disk space`);
    const puller =
      previous?.isFor(local) === true ? previous : new Puller(this.#bucket, local, this.#modules);
    const pauseMs = await puller.step();
    this.#puller = puller;
    return pauseMs;
  }

  async #freeSpace(local: Mirror): Promise<number> {
    const failure = this.#failures.get("pull");
    // If one replica had space, the code is `write-unknown`.
    const isFull = failure instanceof KvError && failure.message.includes(reasonText("no-space"));
    // The report is that of a member that succeeds, if there is one.
    if (!isFull || this.#modules.member.state(this.#bucket).report?.problem === undefined) {
      if (failure === undefined) this.#deletesPuller = undefined;
      return RETRY_MS;
    }
    if (this.#deletesPuller?.isFor(local) !== true)
      this.#deletesPuller = new Puller(this.#bucket, local, this.#modules);
    return this.#deletesPuller.stepWithoutValues();
  }

  async #advance(local: Mirror): Promise<number> {
    const { member, telemetry } = this.#modules;
    const { retainedBytes } = member.state(this.#bucket);
    // Any member, not just the worker, can detach the mirror, which keeps its phase.
    if (this.#mustDetach(local, retainedBytes)) {
      telemetry.log.warn(
        { bucket: this.#bucket, retainedBytes },
        "detaching a mirror to free its tombstones",
      );
      return this.#change(local, enterPhase(local, "active", { isDetached: true }));
    }
    return this.#isWorker ? this.#change(local, await this.#controller.advance(local)) : TICK_MS;
  }

  /** A peer that is down must not fill this disk with the tombstones kept for it. */
  #mustDetach({ phase, retainedBytesMax, role }: Mirror, retainedBytes: number): boolean {
    const { clusterConfig, isDiskLow } = this.#modules;
    if (phase !== "active") return false;
    // Two-way siblings cannot be merged after a detachment, so that is the last resort.
    const mayDetach = role !== "two-way" || isDiskLow();
    if (!mayDetach && clusterConfig().buckets.get(this.#bucket)?.mode === "siblings") return false;
    const limit = isDiskLow() ? Math.min(retainedBytesMax, LOW_DISK_BYTES_MAX) : retainedBytesMax;
    return retainedBytes > limit;
  }

  /** Stores the next state by compare-and-set; undefined removes the mirror. @returns the pause before the next run */
  async #change(local: Mirror, next: Mirror | undefined): Promise<number> {
    if (next === local || this.#isStopped) return TICK_MS;
    await this.#modules.localSite.change(this.#bucket, local, next);
    return SOON_MS;
  }

  async #report(local: Mirror): Promise<number> {
    const { localSite, member, self } = this.#modules;
    const bucket = this.#bucket;
    const revision = this.#polledRevision;
    const peer = this.#peer;
    // Without a polled revision, this member is not the worker, or its first poll has not ended.
    if (revision === undefined || local.phase === "removed") return TICK_MS;
    const [problem] = [...this.#failures.values()].map(messageOf);
    this.#logProblem(problem);
    const report = {
      node: self,
      revision,
      problem,
      warning: this.#warning,
      peer: peer?.mirror,
      peerProblem: peer?.problem,
      peerProperties: peer && copiedProperties(peer.properties),
    };
    const checkpoint = newestCheckpoint(local, [member.state(bucket).checkpoint]);
    // One exchange stores this member's checkpoint on a majority, and fetches any newer one from another worker.
    const summary = await localSite.queryMajority(local, { bucket, checkpoint, report });
    member.remember(bucket, summary.checkpoint);
    return TICK_MS;
  }

  /** Logs when a problem begins or ends, not when its text changes. */
  #logProblem(problem: string | undefined): void {
    const { log } = this.#modules.telemetry;
    const hasProblem = problem !== undefined;
    if (hasProblem === this.#hadProblem) return;
    if (hasProblem) log.warn({ bucket: this.#bucket, problem }, "a mirror cannot make progress");
    else log.info({ bucket: this.#bucket }, "a mirror has recovered");
    this.#hadProblem = hasProblem;
  }
}
