import { confirmConfig } from "../../coordinator/admission/config-guard.ts";
import type { NodeId } from "../../core/ids.ts";
import { withGenerationStamp } from "../../core/layout/bucket-change.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ConfigChange } from "../../core/layout/config-change.ts";
import { isAtBaseline } from "../../core/layout/finalisation.ts";
import type { MemberView } from "../../ports/node-view.ts";
import type { OperationsWithHistory } from "../../ports/history.ts";
import type { ClusterParts, Environment } from "./common-parts.ts";
import type { Coordination } from "./coordination.ts";
import type { ConfigChanges } from "../cluster/config/config-changes.ts";
import { JoinCheck } from "../cluster/config/join-check.ts";
import type { BucketPurger } from "../cluster/config/bucket-purger.ts";
import { createWhenReleased } from "../cluster/config/removed-bucket-names.ts";
import type { Reports } from "../cluster/peers/reports.ts";
import type { Mirrors } from "../../ports/mirrors.ts";
import type { Clock } from "../../ports/clock.ts";
import { ClusterPause } from "../maintenance/pause/cluster-pause.ts";
import type { PauseMember } from "../maintenance/pause/pause-member.ts";

/** How long `sourcesChecked` waits for a majority to confirm that this node's configuration is current. */
const CONFIRMATION_MS_MAX = 2_000;

export interface BaseNodeParts {
  readonly environment: Environment;
  readonly cluster: ClusterParts;
  readonly coordination: Coordination;
  /** A member proposes configuration changes itself. A coordinator-only node forwards them to a member. */
  readonly changes: Pick<ConfigChanges, "change">;
  readonly mirrors: Mirrors;
  /** This node's side of `writePause`. A coordinator-only node has neither this nor `purger`. */
  readonly pauseMember?: PauseMember;
  readonly purger?: BucketPurger;
}

/**
 * The part of `ServedNode` that is the same for members (`Node`) and coordinator-only nodes (`CoordinatorNode`). It
 * mostly delegates to the node's parts. `served-node.ts` documents each method.
 */
export abstract class BaseNode {
  /** Briefly holds back `strong` writes and ends the transactions in flight, for a backup or a bucket's removal. */
  readonly writePause: ClusterPause;
  readonly #parts: BaseNodeParts;
  readonly #joinCheck: JoinCheck;

  protected constructor(parts: BaseNodeParts) {
    const { changes, cluster, environment } = parts;
    this.#parts = parts;
    const { guards, membership } = cluster;
    this.writePause = new ClusterPause({
      ...environment,
      ...guards,
      isPrompt: (node) => node === environment.self || membership.isAtLeast(node, "prompt"),
      member: parts.pauseMember,
      transport: membership.transport,
    });
    this.#joinCheck = new JoinCheck({
      changes,
      clock: environment.clock,
      membership: cluster.membership,
    });
  }

  get operations(): OperationsWithHistory {
    return this.#parts.coordination.coordinator;
  }

  get clock(): Clock {
    return this.#parts.environment.clock;
  }

  get mirrors(): Mirrors {
    return this.#parts.mirrors;
  }

  get reports(): Reports {
    return this.#parts.cluster.reports;
  }

  get clusterConfig(): ClusterConfig {
    return this.#parts.cluster.configManager.current;
  }

  /** False until the members have told this node which configuration is the newest. */
  get hasClusterConfig(): boolean {
    return this.#parts.cluster.configManager.hasClusterConfig;
  }

  get baselineWait(): string | undefined {
    return this.#parts.cluster.configManager.baselineWait;
  }

  /** Whether it has the newest cluster configuration, at the baseline, and a lease on it. */
  get canCoordinate(): boolean {
    return (
      this.hasClusterConfig &&
      isAtBaseline(this.clusterConfig) &&
      this.#parts.cluster.membership.configLease.holds
    );
  }

  async configConfirmed(timeoutMs: number): Promise<void> {
    const { guards } = this.#parts.cluster;
    const until = this.clock.now() + timeoutMs;
    await confirmConfig({ outcome: "not-applied", until }, guards);
  }

  watchConfig(onChange: () => void): void {
    this.#parts.cluster.configManager.watch(onChange);
  }

  get clockProblem(): string | undefined {
    return this.#parts.cluster.membership.clockGuard.problem;
  }

  /** Why this node considers itself partitioned from the others, if it does. */
  get cutOff(): string | undefined {
    return this.#parts.cluster.membership.isolationGuard.problem;
  }

  get arePeersSilent(): boolean {
    return this.#parts.cluster.membership.isolationGuard.arePeersSilent;
  }

  /**
   * Changes the cluster configuration. Three kinds of change need an extra step:
   *
   * - Creating a bucket (`put`) waits briefly if a removed bucket, not yet purged, still reserves the name.
   * - Removing one first ends the transactions whose outcome is stored in it, because they may write other buckets too.
   * - Joining nodes have their zone and address checked afterwards, because only then does this node connect to them.
   */
  async change(change: ConfigChange, timeoutMs?: number): Promise<ClusterConfig> {
    const { changes, cluster, environment, purger } = this.#parts;
    const send = (leftMs: number | undefined): Promise<ClusterConfig> => {
      const isOfBucket = change.kind === "put" || change.kind === "remove";
      // `withGenerationStamp` ties the change to the bucket that has the name now. A delayed change then cannot hit a
      // later one.
      const sent = isOfBucket
        ? withGenerationStamp(change, this.clusterConfig, this.clock.wallMs())
        : change;
      return changes.change(sent, leftMs);
    };
    if (change.kind === "put" && change.expect !== "present") {
      const modules = { ...environment, purger, transport: cluster.membership.transport };
      return createWhenReleased(send, { name: change.name, timeoutMs }, modules);
    }
    if (change.kind === "remove") {
      const begun = this.clock.now();
      return this.writePause.removing(change.name, () =>
        // Ending the transactions has used up a part of the timeout, if there is one.
        send(timeoutMs && Math.max(1, timeoutMs - (this.clock.now() - begun))),
      );
    }
    const changed = await send(timeoutMs);
    await this.#joinCheck.check(change, changed);
    return changed;
  }

  member(node: NodeId): MemberView {
    return this.#parts.cluster.membership.view(node);
  }

  /** A mirror's source polls its target for a promotion before it accepts writes. Startup waits here for that. */
  async sourcesChecked(): Promise<void> {
    if (this.clusterConfig.mirrors === undefined) return;
    const { guards, sourceCheck } = this.#parts.cluster;
    // Any time without a configuration lease requires a new poll. So first wait for the lease, and for any newer
    // configuration, or clients would wait for a second poll.
    const until = this.clock.now() + CONFIRMATION_MS_MAX;
    // A guard returns undefined if there is nothing to wait for. Its timeout error, which would say "not-applied", is
    // ignored, because each request is checked again.
    await guards.awaitLease("not-applied", until)?.catch(() => {});
    await guards.caughtUp("not-applied", until)?.catch(() => {});
    await sourceCheck.polled();
  }

  endWatches(): void {
    this.#parts.coordination.endWaits();
  }

  idle(): Promise<void> {
    return this.#parts.coordination.coordinator.idle();
  }
}
