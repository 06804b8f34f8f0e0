import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { AdvanceChange } from "../../core/layout/member-change.ts";
import { nextToRetire, remainsMember, type RetireChange } from "../../core/layout/voters.ts";
import type { RememberedDirectory } from "../../core/messages/heartbeat.ts";
import { idsOf } from "../../core/resync/directory-history.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { ConfigChanges } from "../cluster-config/config-changes.ts";
import type { ConfigManager } from "../cluster-config/config-manager.ts";
import { Worker } from "../background/worker.ts";
import type { Stage } from "./stage.ts";

/** The timeout for the configuration change that starts the next stage. */
const ADVANCE_MS_MAX = 10_000;
const RETRY_MS = 1_000;
/** The polling interval. A member that waits only for itself or for dead members gets no heartbeats to wake it. */
const POLL_MS = 1_000;
/** After this time another member starts the next stage, because the sequencer may not reach all participants. */
const WAIT_MS_MAX = 15_000;

interface TransfersModules {
  readonly clock: Clock;
  readonly changes: Pick<ConfigChanges, "enqueue" | "isSequencer">;
  readonly configManager: Pick<ConfigManager, "current">;
  /** Whether the member is responding, or is this node. */
  readonly isUp: (member: NodeId) => boolean;
  /** The directory history of a member. */
  readonly remembered: (member: NodeId) => RememberedDirectory | undefined;
  readonly stage: Pick<Stage, "checkDone">;
  readonly telemetry: Telemetry;
  /** Makes this node check what it has to copy or to delete. */
  readonly wakeOwnership: () => void;
}

/**
 * Advances a rebalance through its stages. One member starts each stage as soon as all participants have finished the
 * previous one. A rebalance survives any restart, because its stage is part of the cluster configuration.
 */
export class Transfers extends Worker {
  readonly #modules: TransfersModules;
  /** When this node first found the current stage finished. */
  #doneSince: Instant | undefined;

  constructor(modules: TransfersModules) {
    super(modules.clock, {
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

  /** Runs whenever a stage may have finished. */
  async #advance(): Promise<void> {
    const { changes, clock, configManager, stage, wakeOwnership } = this.#modules;
    wakeOwnership();
    const isDone = configManager.current.layout.transfer !== undefined && stage.checkDone();
    this.#doneSince = isDone ? (this.#doneSince ?? clock.now()) : undefined;
    const next = isDone && this.#isDriving ? this.#next() : undefined;
    if (next === undefined) return;
    this.#doneSince = undefined;
    await changes.enqueue(next, clock.now() + ADVANCE_MS_MAX);
  }

  /** With majority voting, it is harmless if two members start the same stage. */
  get #isDriving(): boolean {
    const { changes, clock, configManager } = this.#modules;
    const forMs = clock.now() - (this.#doneSince ?? clock.now());
    return (
      changes.isSequencer || (configManager.current.voters !== undefined && forMs >= WAIT_MS_MAX)
    );
  }

  /**
   * The next change to propose. The last stage records the directory ids of the leaving members, whose data may be
   * deleted from then on. Their votes are retired first, because they may be stopped afterwards.
   *
   * @returns undefined if no majority of the remaining members is up
   */
  #next(): AdvanceChange | RetireChange | undefined {
    const { configManager, isUp, remembered } = this.#modules;
    const { layout, voters } = configManager.current;
    const { epoch, fullMembers, transfer } = layout;
    const advance = { kind: "advance", epoch: epoch.number } as const;
    if (voters === undefined || transfer?.stage !== "moving") return advance;
    if ([...voters.keys()].some((id) => !remainsMember(configManager.current.layout, id))) {
      const id = nextToRetire(configManager.current, isUp);
      return id && { kind: "retire", id };
    }
    const gone = fullMembers
      .filter(({ id }) => !transfer.to.some((member) => member.id === id))
      .flatMap(({ id }) => remembered(id) ?? [])
      .flatMap(idsOf);
    return { ...advance, gone };
  }
}
