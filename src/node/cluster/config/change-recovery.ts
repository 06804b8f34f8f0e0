import { messageOf } from "../../../core/errors.ts";
import type { NamesChange } from "../../../core/layout/bucket-change.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Instant } from "../../../ports/clock.ts";
import { Worker } from "../../background/worker.ts";
import type { ConfigChanges } from "./config-changes.ts";
import type { ConfigManager } from "./config-manager.ts";

/** A newer configuration normally arrives with the next heartbeat, unless the member that has it is down. */
const WAIT_MS_MAX = 1_000;
const CHANGE_MS_MAX = 10_000;
/** A no-op change. Proposing any change first completes the previous one. */
const NO_CHANGE: NamesChange = { kind: "release-names", upTo: 0 };

interface ChangeRecoveryModules extends BaseModules {
  readonly changes: Pick<ConfigChanges, "enqueue">;
  readonly configManager: Pick<ConfigManager, "current" | "isMissingNewest">;
}

/**
 * Completes a configuration change whose proposer died after announcing the new version but before other members
 * fetched it. Those members would otherwise wait for it and serve no requests. A majority has accepted the version, so
 * a new Paxos round recovers it. It is woken after every heartbeat response.
 */
export class ChangeRecovery extends Worker {
  readonly #modules: ChangeRecoveryModules;
  #missingSince: Instant | undefined;

  constructor(modules: ChangeRecoveryModules) {
    super(modules, {
      name: "config-recovery",
      run: () => this.#check(),
      onError: (error) =>
        modules.telemetry.log.info(
          { why: messageOf(error) },
          "could not recover the newest cluster configuration yet",
        ),
    });
    this.#modules = modules;
  }

  async #check(): Promise<void> {
    const { changes, clock, configManager } = this.#modules;
    // A configuration without `voters` is not changed by Paxos yet, so there is no round to recover.
    const isMissing = configManager.isMissingNewest && configManager.current.voters !== undefined;
    this.#missingSince = isMissing ? (this.#missingSince ?? clock.now()) : undefined;
    if (this.#missingSince === undefined || clock.now() - this.#missingSince < WAIT_MS_MAX) return;
    this.#missingSince = undefined;
    await changes.enqueue(NO_CHANGE, clock.now() + CHANGE_MS_MAX);
  }
}
