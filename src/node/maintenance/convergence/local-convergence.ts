import type { ConvergenceAction, MemberConvergence } from "../../../core/convergence.ts";
import { utf8 } from "../../../core/encoding/bytes.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ReportBytes } from "../../../core/messages/report.ts";
import type { ReplicaResponse } from "../../../core/response.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { ConvergenceView } from "../../../ports/convergence.ts";
import type { TreeExchange } from "../repair/tree-exchange.ts";

const NOT_VERIFIED = {
  unknown: "not compared yet",
  unreachable: "unreachable",
  incomplete: "comparison incomplete",
} as const;

interface LocalConvergenceModules extends BaseModules {
  readonly self: NodeId;
  /** A reason to be behind that tree exchanges do not show, such as a resync or corrupt records; undefined if none. */
  readonly knownGap: () => string | undefined;
  readonly treeExchange: Pick<TreeExchange, "runNow" | "view">;
}

/**
 * This member's side of `kv repair` and of the convergence report. It derives from the results of its tree exchanges
 * whether it has all writes of its peers (`verified`), lacks some (`behind`) or cannot tell (`unverified`), and starts
 * a round of exchanges on an operator's request.
 */
export class LocalConvergence {
  readonly #modules: LocalConvergenceModules;
  /** The number of the round of Merkle-tree exchanges that serves the latest repair request; undefined without one. */
  #requestedRound: number | undefined;
  #repairedBeforeRequest = 0;

  constructor(modules: LocalConvergenceModules) {
    this.#modules = modules;
  }

  handle(action: ConvergenceAction): MemberConvergence {
    if (action === "repair") this.#startRepair();
    const { clock, self, treeExchange } = this.#modules;
    const { view } = treeExchange;
    const verifiedAtMs = this.#verifiedAtMs(view);
    return {
      node: self,
      ...this.#stateOf(view),
      verifiedAgoMs: verifiedAtMs === 0 ? null : Math.round(clock.wallMs() - verifiedAtMs),
      repair: this.#requestedRepairOf(view),
    };
  }

  respond(action: ConvergenceAction): ReplicaResponse<ReportBytes> {
    return { kind: "ok", value: utf8(JSON.stringify(this.handle(action))) };
  }

  updateGauges(): void {
    const { metrics } = this.#modules.telemetry;
    const { view } = this.#modules.treeExchange;
    metrics.replicaBehind.with().set(this.#stateOf(view).state === "behind" ? 1 : 0);
    metrics.replicaVerified.with().set(this.#verifiedAtMs(view) / 1_000);
  }

  #startRepair(): void {
    const { telemetry, treeExchange } = this.#modules;
    telemetry.log.info({}, "an operator requested a repair");
    this.#repairedBeforeRequest = treeExchange.view.repairedKeysTotal;
    this.#requestedRound = treeExchange.runNow();
  }

  #requestedRepairOf(view: ConvergenceView): MemberConvergence["repair"] {
    if (this.#requestedRound === undefined) return null;
    return {
      // Trees that are being rebuilt have yet to be compared, even if the round has ended.
      running: view.completedRound < this.#requestedRound || view.state === "building",
      ...view.progress,
      repairedKeys: view.repairedKeysTotal - this.#repairedBeforeRequest,
    };
  }

  /**
   * The oldest of the peers' last verifications, so 0 if one was never verified. For a member without peers it is now,
   * because there is nothing to miss.
   */
  #verifiedAtMs({ peers }: ConvergenceView): number {
    return Math.min(this.#modules.clock.wallMs(), ...peers.map((peer) => peer.verifiedAtMs ?? 0));
  }

  #stateOf({
    isBehind,
    peers,
    state,
  }: ConvergenceView): Pick<MemberConvergence, "reason" | "state"> {
    const gap = this.#modules.knownGap();
    if (gap !== undefined) return { state: "behind", reason: gap };
    if (isBehind) return { state: "behind", reason: "it lacks writes that its peers have" };
    const unverified = peers.flatMap(({ id, result }) =>
      result === "verified" ? [] : `${id} (${NOT_VERIFIED[result]})`,
    );
    // Earlier results may rest on a tree that has since been discarded as wrong.
    if (state === "building" && peers.length > 0)
      return { state: "unverified", reason: "it is building its Merkle trees" };
    if (unverified.length === 0) return { state: "verified", reason: null };
    const cause = state === "disabled" ? "; anti-entropy is disabled" : "";
    return { state: "unverified", reason: `not verified against ${unverified.join(", ")}${cause}` };
  }
}
