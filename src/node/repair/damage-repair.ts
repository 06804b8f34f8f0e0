import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ActorId } from "../../core/ids.ts";
import { bucketOfRecordKey } from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import type { Quarantine } from "../store/quarantine.ts";
import { readFromOthers } from "./repair-read.ts";

const REPAIRS_IN_FLIGHT_MAX = 4;
const REPAIR_TIMEOUT_MS = 2_000;
/** The pause after a failed attempt; doubles with each. */
const RETRY_MS = 500;
const RETRY_MS_MAX = 60_000;
/** So many new actors a run of this node gets at once, and then one in this time, for all damage found until then. */
const RENEWALS_AT_ONCE = 8;
const RENEWAL_EVERY_MS = 1_200_000;

interface DamageRepairModules {
  /** The actor under which this node mints. */
  readonly actor: () => ActorId;
  readonly clock: Clock;
  readonly commits: CommitQueue;
  readonly document: () => ClusterConfig;
  readonly quarantine: Quarantine;
  /** From then on this node mints under a new actor. */
  readonly renewActor: () => Promise<void>;
  readonly replicas: Replicas;
  readonly telemetry: Telemetry;
}

interface Task {
  readonly key: RecordKey;
  /** The actor under which this node minted when the damage was found. */
  readonly actor: ActorId;
  readonly retryMs: number;
}

/**
 * Repairs quarantined keys without waiting for a client to touch them. It takes a few keys at a time, reads each
 * from its other replicas, and tries again until that succeeds. No more keys wait than are in quarantine, which is
 * bounded.
 *
 * A repair begins only after `requestTimeoutMaxMs`. A write that this replica acknowledged before it lost it may
 * still be on its way to the others, and its coordinator may count this replica among the W. By then the
 * coordinator has given up, or enough others hold the write.
 */
export class DamageRepair {
  readonly #waitMs: number;
  readonly #modules: DamageRepairModules;
  readonly #pauses = new Set<Timer>();
  #due: Task[] = [];
  #renewal: Promise<void> | undefined;
  #renewals = 0;
  #renewedAt: Instant = Number.NEGATIVE_INFINITY;
  #inFlight = 0;
  #stopped = false;

  constructor(
    { requestTimeoutMaxMs }: { requestTimeoutMaxMs: number },
    modules: DamageRepairModules,
  ) {
    this.#waitMs = requestTimeoutMaxMs;
    this.#modules = modules;
  }

  start(): void {
    const { actor, quarantine } = this.#modules;
    quarantine.watch((key) =>
      this.#runLater({ key, actor: actor(), retryMs: RETRY_MS }, this.#waitMs),
    );
  }

  stop(): void {
    this.#stopped = true;
    for (const pause of this.#pauses) pause.cancel();
  }

  #runDue(): void {
    while (!this.#stopped && this.#inFlight < REPAIRS_IN_FLIGHT_MAX) {
      const task = this.#due.shift();
      if (task === undefined) return;
      this.#inFlight += 1;
      void this.#run(task);
    }
  }

  async #run(task: Task): Promise<void> {
    const result = await this.#repair(task);
    this.#modules.telemetry.metrics.recordRepairs.with(result).add();
    this.#inFlight -= 1;
    if (result !== "repaired") {
      const retryMs = Math.min(2 * task.retryMs, RETRY_MS_MAX);
      this.#runLater({ ...task, retryMs }, task.retryMs);
    }
    this.#runDue();
  }

  async #repair(task: Task): Promise<"repaired" | "unproven" | "refused"> {
    const { key } = task;
    const { clock, commits, document, replicas } = this.#modules;
    const deadline = clock.now() + REPAIR_TIMEOUT_MS;
    const proof = await readFromOthers({ key, document: document(), replicas, deadline });
    if (proof === undefined) return "unproven";
    if (!(await this.#becomeAnother(task))) return "refused";
    const answer = await commits.maintain({ kind: "restore", key, record: proof.record, deadline });
    return answer.kind === "ok" ? "repaired" : "refused";
  }

  /**
   * Gives this node a new actor if the key needs one. A damaged record may have held versions minted by this node
   * that no other replica holds, and a later version of the same actor would pass for having superseded them. One
   * new actor serves for all damage found before it: busy keys remember every actor that wrote them, and take no
   * write once there are too many. So a disk that goes bad little by little gets a new one only from time to time.
   *
   * @returns false when it is too soon for a new actor, or none could be stored.
   */
  async #becomeAnother({ key, actor }: Task): Promise<boolean> {
    const { clock, document, renewActor } = this.#modules;
    if (document().buckets.get(bucketOfRecordKey(key))?.mode !== "siblings") return true;
    if (this.#modules.actor() !== actor) return true;
    const now = clock.now();
    const isSoon = now - this.#renewedAt < RENEWAL_EVERY_MS && this.#renewals >= RENEWALS_AT_ONCE;
    if (this.#renewal === undefined && isSoon) return false;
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

  #runLater(task: Task, pauseMs: number): void {
    if (this.#stopped) return;
    const pause = this.#modules.clock.after(pauseMs, () => {
      this.#pauses.delete(pause);
      this.#due.push(task);
      this.#runDue();
    });
    this.#pauses.add(pause);
  }
}
