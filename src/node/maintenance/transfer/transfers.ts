import { KvError } from "../../../core/errors.ts";
import type { NodeId } from "../../../core/ids.ts";
import { hasBucketsToGrow } from "../../../core/layout/default-replicas.ts";
import { NO_PLAN } from "../../../core/layout/plan.ts";
import { isAtBaseline } from "../../../core/layout/finalisation.ts";
import type { AdvanceChange } from "../../../core/layout/member-change.ts";
import { nextToRetire, remainsMember, type RetireChange } from "../../../core/layout/voters.ts";
import type { RememberedDirectory } from "../../../core/messages/heartbeat.ts";
import { directoryIdsOf } from "../../../core/resync/directory-history.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { ConfigChanges } from "../../cluster/config/config-changes.ts";
import type { ConfigManager } from "../../cluster/config/config-manager.ts";
import { Worker } from "../../background/worker.ts";
import type { Stage } from "./stage.ts";

/** The timeout for the configuration change that starts the next stage. */
const ADVANCE_MS_MAX = 10_000;
const RETRY_MS = 1_000;
/** The polling interval. A member that waits only for itself or for dead members gets no heartbeats to wake it. */
const POLL_MS = 1_000;
/** After this time any member starts the next stage, in case the usual one cannot reach all participants. */
const TAKEOVER_AFTER_MS = 15_000;

interface TransfersModules extends BaseModules {
  readonly changes: Pick<ConfigChanges, "enqueue" | "drivesAutomaticChanges">;
  readonly configManager: Pick<ConfigManager, "current">;
  /** Whether the member is responding, or is this node. */
  readonly isUp: (member: NodeId) => boolean;
  /** The ids of a member's current and earlier data directories, as far as it has reported them to this node. */
  readonly remembered: (member: NodeId) => RememberedDirectory | undefined;
  readonly stage: Pick<Stage, "checkDone">;
  /** Makes this node check which partitions it has to copy or to delete: its own part of the stage. */
  readonly wakeOwnership: () => void;
}

/**
 * Drives a rebalance through its stages. Each stage is a version of the cluster configuration, so a rebalance survives
 * any restart, and any member can continue it. Say that n4 replaces n1 as a replica of a partition, with N=3, R=W=2:
 *
 * 1. `planned`: n1, n2 and n3 still serve it. n4 must be up, and must have deleted any old records of the partition.
 * 2. `moving`: all four serve it, and a quorum is three of them. n4 copies the partition (`InboundTransfers`).
 * 3. Finished (`layout.transfer` is undefined): n2, n3 and n4 serve it. n1 deletes its records (`HandoffCleanup`).
 *
 * Invariant: a stage starts only when every node uses the previous one or has lost its configuration lease, and the
 * participants (the members that join or gain partitions) have done their part (`Stage.checkDone`). The quorums of
 * adjacent stages intersect, but those of stages 1 and 3 do not. If a node still used stage 1, n1 and n2 could
 * acknowledge its write, and a read of n3 and n4 would miss it. The same would happen to earlier writes if stage 3
 * began before n4 had finished its copy. See docs/design/006-members.md.
 */
export class Transfers extends Worker {
  readonly #modules: TransfersModules;
  /** When this node first found the current stage finished. */
  #doneSince: Instant | undefined;

  constructor(modules: TransfersModules) {
    super(modules, {
      name: "rebalance",
      run: () => this.#advance(),
      everyMs: POLL_MS,
      retryMs: RETRY_MS,
      onError: (err) => {
        const { log } = modules.telemetry;
        if (err instanceof KvError)
          log.warn({ err }, "could not advance the rebalance; will retry");
        else log.error({ err }, "bug");
      },
    });
    this.#modules = modules;
  }

  async #advance(): Promise<void> {
    const { changes, clock, configManager, isUp, stage, wakeOwnership } = this.#modules;
    wakeOwnership();
    const { current } = configManager;
    const areAllUp = (): boolean => current.layout.members.every(({ id }) => isUp(id));
    if (hasBucketsToGrow(current) && changes.drivesAutomaticChanges && areAllUp())
      await changes.enqueue(NO_PLAN, clock.now() + ADVANCE_MS_MAX);
    const isDone =
      current.layout.transfer !== undefined && isAtBaseline(current) && stage.checkDone();
    if (!isDone) {
      this.#doneSince = undefined;
      return;
    }
    this.#doneSince ??= clock.now();
    if (!this.#isDriving) return;
    const next = this.#nextChange();
    if (next === undefined) return;
    // Restarts the takeover delay, for the next stage or for another attempt at this change.
    this.#doneSince = undefined;
    await changes.enqueue(next, clock.now() + ADVANCE_MS_MAX);
  }

  /**
   * Whether this member proposes the next stage. The one that drives automatic configuration changes
   * (`drivesAutomaticChanges`) does so at once. Others take over after a delay. Two such proposals are harmless.
   */
  get #isDriving(): boolean {
    const { changes, clock } = this.#modules;
    const forMs = clock.now() - (this.#doneSince ?? clock.now());
    return changes.drivesAutomaticChanges || forMs >= TAKEOVER_AFTER_MS;
  }

  /**
   * The next change to propose. Before stage 3, each leaving member loses its vote (`retire`), because an operator may
   * stop it once it has left. Stage 3 records their data directories as `gone`, so that no node rejoins with one: it
   * would have missed tombstones that were collected since, and the deleted values would return.
   *
   * @returns undefined if `nextToRetire` finds that too few voters are up to spare one
   */
  #nextChange(): AdvanceChange | RetireChange | undefined {
    const { configManager, isUp, remembered } = this.#modules;
    const { layout, voters = new Map<NodeId, string>() } = configManager.current;
    const { epoch, fullMembers, transfer } = layout;
    const advance = { kind: "advance", epoch: epoch.number } as const;
    // Members leave only in the step from `moving` to stage 3.
    if (transfer?.stage !== "moving") return advance;
    if ([...voters.keys()].some((id) => !remainsMember(configManager.current.layout, id))) {
      const id = nextToRetire(configManager.current, isUp);
      return id && { kind: "retire", id };
    }
    const leavingDirectories = fullMembers
      .filter(({ id }) => !transfer.to.some((member) => member.id === id))
      .flatMap(({ id }) => remembered(id) ?? [])
      .flatMap(directoryIdsOf);
    return { ...advance, gone: leavingDirectories };
  }
}
