import { messageOf } from "../../../core/errors.ts";
import { IDENTITY_BYTES } from "../../../core/ids.ts";
import { FORMAT_RELEASE } from "../../../core/releases/features.ts";
import { finaliseChange, isFinal } from "../../../core/layout/finalisation.ts";
import {
  autoFinaliseAtMs,
  finalisationBlocker,
  type MemberReleaseInfo,
} from "../../../core/layout/member-releases.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { UpgradeView } from "../../../ports/node-view.ts";
import type { Rng } from "../../../ports/rng.ts";
import type { ConfigChanges } from "./config-changes.ts";
import type { ConfigManager } from "./config-manager.ts";
import { Worker } from "../../background/worker.ts";

/** The interval between checks of the members. A new cluster has no identity until a check succeeds. */
const POLL_MS = 500;

export interface FinaliserOptions {
  /** 0: an upgrade is finalised only on an operator's command. A new cluster is still finalised automatically. */
  readonly finaliseAfterMs: number;
}

interface FinaliserModules extends BaseModules {
  readonly changes: Pick<ConfigChanges, "change" | "drivesAutomaticChanges">;
  readonly configManager: Pick<ConfigManager, "current" | "isBehind">;
  /** Whether this node's clock agrees with the other members' clocks. */
  readonly isClockSafe: () => boolean;
  readonly releases: () => readonly MemberReleaseInfo[];
  readonly rng: Rng;
}

/**
 * Finalises an upgrade automatically, `finaliseAfterMs` after the last member started running the new release.
 * A new cluster is finalised as soon as all members are connected; that also generates its cluster identity.
 */
export class Finaliser extends Worker {
  readonly #options: FinaliserOptions;
  readonly #modules: FinaliserModules;
  #loggedAtMs: number | undefined;
  #lastFailure: string | undefined;

  constructor(options: FinaliserOptions, modules: FinaliserModules) {
    super(modules.clock, { run: () => this.#check(), firstMs: 0, everyMs: POLL_MS });
    this.#options = options;
    this.#modules = modules;
  }

  get view(): UpgradeView {
    const releases = this.#modules.releases();
    return { releases, finalAtMs: autoFinaliseAtMs(releases, this.#options) };
  }

  async #check(): Promise<void> {
    // Only a new release needs another finalisation, and installing one restarts the process.
    if (isFinal(this.#modules.configManager.current)) return this.stop();
    const release = this.#dueRelease();
    if (release !== undefined) await this.#finalise(release);
  }

  /** The release at which to finalise the cluster now; undefined if finalisation is not due. */
  #dueRelease(): string | undefined {
    const { changes, clock, configManager, isClockSafe, releases } = this.#modules;
    const { current, isBehind } = configManager;
    // This node's configuration may be out of date.
    if (isBehind) return undefined;
    const memberReleases = releases();
    // Only the member that drives automatic changes proposes this one.
    if (!changes.drivesAutomaticChanges) return undefined;
    // Every member must be connected and run `FORMAT_RELEASE`, this build's release without its patch number, or a
    // later one. No rebalance may be in progress.
    if (finalisationBlocker(FORMAT_RELEASE, current, memberReleases) !== undefined)
      return undefined;
    const atMs = autoFinaliseAtMs(memberReleases, this.#options);
    // Finalisation is left to an operator, or it is not known since when a member has run the release.
    if (atMs === undefined) return undefined;
    // Time 0 means a new cluster, which has no earlier release to roll back to.
    if (atMs === 0) return FORMAT_RELEASE;
    // A clock that is a day ahead would end the rollback window for the whole cluster immediately.
    if (!isClockSafe()) return undefined;
    const inMs = atMs - clock.wallMs();
    if (inMs > 0) this.#logSchedule(atMs, inMs);
    return inMs > 0 ? undefined : FORMAT_RELEASE;
  }

  #logSchedule(atMs: number, inMs: number): void {
    if (this.#loggedAtMs === atMs) return;
    this.#loggedAtMs = atMs;
    this.#modules.telemetry.log.info(
      { release: FORMAT_RELEASE, inMs },
      "the upgrade will be finalised automatically",
    );
  }

  async #finalise(release: string): Promise<void> {
    const { changes, rng, telemetry } = this.#modules;
    try {
      const { finalisation } = await changes.change(
        finaliseChange(rng.bytes(IDENTITY_BYTES), release),
      );
      telemetry.log.info(
        { ...finalisation },
        "the upgrade is finalised: earlier releases can no longer join the cluster",
      );
    } catch (error) {
      const why = messageOf(error);
      if (why !== this.#lastFailure)
        telemetry.log.info({ why }, "could not finalise the upgrade yet");
      this.#lastFailure = why;
    }
  }
}
