import { messageOf } from "../../../core/errors.ts";
import { IDENTITY_BYTES } from "../../../core/ids.ts";
import { FORMAT_RELEASE } from "../../../core/releases/release.ts";
import {
  finaliseChange,
  isAtBaseline,
  isFinal,
  type FinaliseChange,
} from "../../../core/layout/finalisation.ts";
import {
  autoFinaliseAtMs,
  finalisationBlocker,
  startingRelease,
  type MemberReleaseInfo,
} from "../../../core/layout/member-releases.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { UpgradeView } from "../../../ports/node-view.ts";
import type { Rng } from "../../../ports/rng.ts";
import type { ConfigChanges } from "./config-changes.ts";
import type { ConfigManager } from "./config-manager.ts";
import { Worker } from "../../background/worker.ts";

/** The interval between checks of the members. */
const POLL_MS = 500;
/** The same below the baseline, where clients are waiting. */
const STARTING_POLL_MS = 20;
/** Members that are started together need less time to reach the baseline. After it, the log says what is missing. */
const WARN_AFTER_MS = 5_000;

export interface FinaliserOptions {
  /** 0: an upgrade is finalised only on an operator's command. A new cluster is still finalised automatically. */
  readonly finaliseAfterMs: number;
}

interface FinaliserModules extends BaseModules {
  readonly changes: Pick<ConfigChanges, "change" | "drivesAutomaticChanges" | "finaliseAtBaseline">;
  readonly configManager: Pick<
    ConfigManager,
    "baselineWait" | "current" | "isBehind" | "isMissingNewest"
  >;
  /** Whether this node's clock agrees with the other members' clocks. */
  readonly isClockSafe: () => boolean;
  readonly releases: () => readonly MemberReleaseInfo[];
  readonly rng: Rng;
}

/**
 * Finalises an upgrade automatically, `finaliseAfterMs` after the last member started running the new release. A cluster
 * below the baseline, be it new or old, serves no client, and is finalised at once.
 */
export class Finaliser extends Worker {
  readonly #options: FinaliserOptions;
  readonly #modules: FinaliserModules;
  readonly #startedAt: Instant;
  #loggedWait: string | undefined;
  #loggedAtMs: number | undefined;
  #lastFailure: string | undefined;

  constructor(options: FinaliserOptions, modules: FinaliserModules) {
    super(modules, {
      name: "finalisation",
      run: () => this.#check(),
      firstMs: 0,
      everyMs: POLL_MS,
    });
    this.#options = options;
    this.#modules = modules;
    this.#startedAt = modules.clock.now();
  }

  get view(): UpgradeView {
    const releases = this.#modules.releases();
    return { releases, finalAtMs: autoFinaliseAtMs(releases, this.#options) };
  }

  async #check(): Promise<number | void> {
    const { changes, configManager } = this.#modules;
    // Only a new release needs another finalisation, and installing one restarts the process.
    if (isFinal(configManager.current)) return this.stop();
    if (!isAtBaseline(configManager.current)) return this.#reachBaseline();
    if (this.#isDue()) await this.#finalise(FORMAT_RELEASE, (change) => changes.change(change));
  }

  /** @returns the delay before the next check */
  async #reachBaseline(): Promise<number> {
    const { changes, configManager, releases } = this.#modules;
    this.#logWait();
    const { current, isBehind, isMissingNewest } = configManager;
    // A version whose proposer has died is no obstacle: the finalisation completes it first.
    if ((isBehind && !isMissingNewest) || !changes.drivesAutomaticChanges) return STARTING_POLL_MS;
    const memberReleases = releases();
    const lacksMember = memberReleases.some(({ release }) => release === undefined);
    if (current.voters === undefined && lacksMember) return STARTING_POLL_MS;
    const release = startingRelease(current, memberReleases);
    await this.#finalise(release, (change) => changes.finaliseAtBaseline(change));
    return POLL_MS;
  }

  #isDue(): boolean {
    const { changes, clock, configManager, isClockSafe, releases } = this.#modules;
    const { current, isBehind } = configManager;
    if (isBehind || !changes.drivesAutomaticChanges) return false;
    const memberReleases = releases();
    if (finalisationBlocker(FORMAT_RELEASE, current, memberReleases) !== undefined) return false;
    const atMs = autoFinaliseAtMs(memberReleases, this.#options);
    // Finalisation is left to an operator, or it is not known since when a member has run the release.
    if (atMs === undefined) return false;
    // No earlier release has used any of the data directories, so there is none to roll back to.
    if (atMs === 0) return true;
    // A clock that is a day ahead would end the rollback window for the whole cluster immediately.
    if (!isClockSafe()) return false;
    const inMs = atMs - clock.wallMs();
    if (inMs > 0) this.#logSchedule(atMs, inMs);
    return inMs <= 0;
  }

  #logWait(): void {
    const { clock, configManager, telemetry } = this.#modules;
    if (clock.now() - this.#startedAt < WARN_AFTER_MS) return;
    const why = configManager.baselineWait;
    if (why !== undefined && why !== this.#loggedWait)
      telemetry.log.warn({ why }, "the node serves no clients yet");
    this.#loggedWait = why;
  }

  #logSchedule(atMs: number, inMs: number): void {
    if (this.#loggedAtMs === atMs) return;
    this.#loggedAtMs = atMs;
    this.#modules.telemetry.log.info(
      { release: FORMAT_RELEASE, inMs },
      "the upgrade will be finalised automatically",
    );
  }

  async #finalise(
    release: string,
    apply: (change: FinaliseChange) => Promise<ClusterConfig>,
  ): Promise<void> {
    const { rng, telemetry } = this.#modules;
    try {
      const { finalisation } = await apply(finaliseChange(rng.bytes(IDENTITY_BYTES), release));
      telemetry.log.info(
        { ...finalisation },
        "the upgrade is finalised: earlier releases can no longer join the cluster",
      );
    } catch (error) {
      this.noteFailure(error);
      const why = messageOf(error);
      if (why !== this.#lastFailure)
        telemetry.log.info({ why }, "could not finalise the upgrade yet");
      this.#lastFailure = why;
    }
  }
}
