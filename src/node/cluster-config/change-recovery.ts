import { messageOf } from "../../core/errors.ts";
import type { NamesChange } from "../../core/layout/bucket-change.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { ConfigChanges } from "./config-changes.ts";
import type { ConfigManager } from "./config-manager.ts";

/** A newer document comes with the next heartbeat, unless whoever has it is gone. */
const PATIENCE_MS = 1_000;
const CHANGE_MS_MAX = 10_000;
/** Whoever makes a change first completes the one before it. */
const NO_CHANGE: NamesChange = { kind: "forget-names", names: [] };

interface CompletionModules {
  readonly changes: Pick<ConfigChanges, "inOrder">;
  readonly clock: Clock;
  readonly documents: Pick<ConfigManager, "current" | "isMissingNewest">;
  readonly telemetry: Telemetry;
}

/**
 * Completes a change whose member has died after others heard of the new document, and before they had it. They would
 * wait for it, and serve nobody. A majority has accepted it, so they find it among themselves.
 */
export class ChangeRecovery {
  readonly #modules: CompletionModules;
  #missingSince: Instant | undefined;
  #isCompleting = false;

  constructor(modules: CompletionModules) {
    this.#modules = modules;
  }

  /** Called whenever a member has told how it is. */
  wake(): void {
    const { clock, documents } = this.#modules;
    if (this.#isCompleting) return;
    const isMissing = documents.isMissingNewest && documents.current.voters !== undefined;
    this.#missingSince = isMissing ? (this.#missingSince ?? clock.now()) : undefined;
    if (this.#missingSince === undefined || clock.now() - this.#missingSince < PATIENCE_MS) return;
    void this.#complete();
  }

  async #complete(): Promise<void> {
    const { changes, clock, telemetry } = this.#modules;
    this.#isCompleting = true;
    try {
      await changes.inOrder(NO_CHANGE, clock.now() + CHANGE_MS_MAX);
    } catch (error) {
      telemetry.log.info(
        { why: messageOf(error) },
        "could not recover the newest cluster configuration yet",
      );
    }
    this.#missingSince = undefined;
    this.#isCompleting = false;
  }
}
