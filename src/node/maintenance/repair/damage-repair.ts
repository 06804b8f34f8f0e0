import type { RunningOperations } from "../../../coordinator/admission/running-operations.ts";
import type { ActorId } from "../../../core/ids.ts";
import { bucketOfRecordKey, type RecordKey } from "../../../core/record-key.ts";
import type { ClusterModules } from "../../../ports/base-modules.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { Replicas } from "../../../ports/replicas.ts";
import { JobFailure } from "../../background/job-record.ts";
import { Worker } from "../../background/worker.ts";
import type { CommitQueue } from "../../replica/store/commit-queue.ts";
import type { Quarantine } from "../../replica/store/quarantine.ts";
import { readFromOthers } from "./repair-read.ts";

const REPAIRS_IN_FLIGHT_MAX = 4;
const REPAIR_TIMEOUT_MS = 2_000;
/** The pause after a failed attempt. It doubles with each failure. */
const RETRY_MS = 500;
const RETRY_MS_MAX = 60_000;
/** The rate limit on new actors: this many renewals per process without delay, then one per `RENEWAL_EVERY_MS`. */
const UNDELAYED_RENEWALS = 8;
const RENEWAL_EVERY_MS = 1_200_000;

interface DamageRepairModules extends ClusterModules {
  readonly actor: () => ActorId;
  readonly commits: CommitQueue;
  readonly quarantine: Quarantine;
  readonly renewActor: () => Promise<void>;
  readonly replicas: Replicas;
  readonly running: RunningOperations;
}

const FAILURES = {
  unproven: "too few replicas responded to restore a corrupt record",
  refused: "a restored record could not be stored",
};

interface Task {
  readonly key: RecordKey;
  /** This node's actor at the time the corruption was found. */
  readonly actor: ActorId;
  readonly retryMs: number;
}

/**
 * Repairs the keys whose local record is corrupt, and which the replica has therefore quarantined and does not serve.
 * It takes a few keys at a time, reads each from enough other replicas (`readFromOthers`), and retries until that
 * succeeds. The queue is no larger than the quarantine, which has a limit.
 *
 * Invariant: the repaired record has every write that this replica acknowledged. So a repair starts only after
 * `requestTimeoutMaxMs`. Suppose that n1 acknowledges a write with W=2, and its record turns out corrupt while the
 * write is still in flight to n2. An immediate repair would restore the old value. n2 then acknowledges, the write
 * succeeds, and a read of n1 and n3 misses it. After the delay, either the coordinator has given up, or enough other
 * replicas have the write.
 */
export class DamageRepair extends Worker {
  readonly #waitMs: number;
  readonly #modules: DamageRepairModules;
  #due: Task[] = [];
  /** The tasks that pause after a failed attempt. */
  readonly #backingOff = new Set<Task>();
  #connectCount = 0;
  /** The renewal in progress, which concurrent repairs share. */
  #renewal: Promise<void> | undefined;
  #renewals = 0;
  #renewedAt: Instant = Number.NEGATIVE_INFINITY;
  #inFlight = 0;

  constructor(
    { requestTimeoutMaxMs }: { requestTimeoutMaxMs: number },
    modules: DamageRepairModules,
  ) {
    super(modules, { name: "damage-repair", run: async () => this.#runDue() });
    this.#waitMs = requestTimeoutMaxMs;
    this.#modules = modules;
  }

  override start(): void {
    const { actor, quarantine } = this.#modules;
    quarantine.watch(
      (key) => void this.#runLater({ key, actor: actor(), retryMs: RETRY_MS }, this.#waitMs),
    );
  }

  /**
   * Retries the failed repairs now, and restarts their backoff, because a replica that they lacked may be back. It does
   * not shorten the delay before a first attempt, on which the invariant depends.
   */
  onPeerConnected(): void {
    this.#connectCount += 1;
    if (this.#backingOff.size === 0) return;
    for (const task of this.#backingOff) this.#due.push({ ...task, retryMs: RETRY_MS });
    this.#backingOff.clear();
    this.wake();
  }

  #runDue(): void {
    while (!this.isStopped && this.#inFlight < REPAIRS_IN_FLIGHT_MAX) {
      const task = this.#due.shift();
      if (task === undefined) return;
      this.#inFlight += 1;
      void this.#run(task);
    }
  }

  async #run(task: Task): Promise<void> {
    const { running } = this.#modules;
    // Counts as a running operation, so that a rebalance waits for it before it deletes the partition here.
    const operation = running.begin();
    const connectCount = this.#connectCount;
    const result = await this.#repair(task);
    running.end(operation);
    this.#modules.telemetry.metrics.recordRepairs.with(result).add();
    this.#inFlight -= 1;
    // A peer that connected during the attempt restarts the backoff too.
    const retryMs = connectCount === this.#connectCount ? task.retryMs : RETRY_MS;
    if (result !== "repaired") {
      this.noteFailure(new JobFailure(FAILURES[result]));
      void this.#backOff({ ...task, retryMs });
    }
    this.#runDue();
  }

  /** @returns `unproven` if too few replicas responded, `refused` if the actor's renewal or the write failed */
  async #repair(task: Task): Promise<"repaired" | "unproven" | "refused"> {
    const { key } = task;
    const { clock, commits, clusterConfig, replicas } = this.#modules;
    const deadline = clock.now() + REPAIR_TIMEOUT_MS;
    const repairRead = await readFromOthers({
      key,
      clusterConfig: clusterConfig(),
      replicas,
      deadline,
    });
    if (repairRead === undefined) return "unproven";
    if (!(await this.#renewActorIfNeeded(task))) return "refused";
    const response = await commits.maintain({
      kind: "restore",
      key,
      record: repairRead.record,
      deadline,
    });
    return response.kind === "ok" ? "repaired" : "refused";
  }

  /**
   * Switches to a new actor if the key requires it. A corrupt record may have contained versions created by this node
   * that no other replica has, and a later version from the same actor would appear to supersede them. One renewal
   * covers all corruption found before it. Renewals are rate-limited, because busy keys remember every actor that wrote
   * them and reject writes once there are too many, which a slowly failing disk could otherwise cause.
   *
   * @returns false if it is too soon for a new actor, or it could not be stored.
   */
  async #renewActorIfNeeded({ key, actor }: Task): Promise<boolean> {
    const { clock, clusterConfig, renewActor } = this.#modules;
    if (clusterConfig().buckets.get(bucketOfRecordKey(key))?.mode !== "siblings") return true;
    // The actor has already been renewed since this corruption was found.
    if (this.#modules.actor() !== actor) return true;
    const now = clock.now();
    const isTooSoon =
      now - this.#renewedAt < RENEWAL_EVERY_MS && this.#renewals >= UNDELAYED_RENEWALS;
    if (this.#renewal === undefined && isTooSoon) return false;
    this.#renewal ??= renewActor()
      .then(() => {
        this.#renewals += 1;
        this.#renewedAt = now;
      })
      .finally(() => {
        this.#renewal = undefined;
      });
    try {
      await this.#renewal;
      return true;
    } catch (error) {
      this.#modules.telemetry.log.warn({ err: error }, "could not store the new actor id");
      return false;
    }
  }

  async #backOff(task: Task): Promise<void> {
    this.#backingOff.add(task);
    await this.pause(task.retryMs);
    if (!this.#backingOff.delete(task)) return;
    this.#due.push({ ...task, retryMs: Math.min(2 * task.retryMs, RETRY_MS_MAX) });
    this.wake();
  }

  async #runLater(task: Task, pauseMs: number): Promise<void> {
    await this.pause(pauseMs);
    this.#due.push(task);
    this.wake();
  }
}
