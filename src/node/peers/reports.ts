import { reasonText } from "../../core/response.ts";
import type { ReplicaResponse, Failure } from "../../core/response.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { decodeReportResponse, decodeWriteResponse } from "../../core/messages/response.ts";
import type { Report, PeerReportMessage } from "../../core/messages/report.ts";
import { isKnownTo } from "../../core/releases/features.ts";
import { SILENT_RELEASE } from "../../core/releases/release.ts";
import type { Clock } from "../../ports/clock.ts";
import type { PeerReport } from "../../ports/node-view.ts";
import { requestPeer } from "../request-peer.ts";
import type { Coordinators } from "../membership/coordinators.ts";
import type { Membership } from "../membership/membership.ts";

/** People wait for the slowest node, and see at least that it is slow. */
const ANSWER_MS_MAX = 1_000;

interface ReportsModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly document: () => ClusterConfig;
  readonly membership: Pick<Membership, "introductionOf" | "transport" | "view">;
  /** undefined: this node coordinates only, and knows no others of its kind. */
  readonly coordinators?: Pick<Coordinators, "present"> | undefined;
}

/** What the nodes say of themselves to people, who ask any one of them. */
export class Reports {
  readonly #modules: ReportsModules;
  #own: (() => Report) | undefined;
  #underWay: Promise<readonly PeerReport[]> | undefined;
  /** Whom this node waits for of those that nobody can ask. */
  readonly #awaited = new Map<NodeId, (report: Report) => void>();

  constructor(modules: ReportsModules) {
    this.#modules = modules;
  }

  /** @param own makes the report of this node, whenever another one asks */
  open(own: () => Report): void {
    this.#own = own;
  }

  /** What this node says of itself. It has to have heard from the others first. */
  own(): ReplicaResponse<Report> {
    if (this.#own === undefined) return { kind: "refused", reason: "resynchronising" };
    return { kind: "ok", value: this.#own() };
  }

  /**
   * Asks all others at once, and answers within {@link ANSWER_MS_MAX}. Whoever wants to know meanwhile gets the same
   * answer: many pages may be open.
   */
  others(): Promise<readonly PeerReport[]> {
    const { coordinators, document, self } = this.#modules;
    this.#underWay ??= Promise.all([
      ...document()
        .layout.others(self)
        .map((peer) => this.#ask(peer)),
      ...(coordinators?.present ?? []).map((peer) => this.#await(peer)),
    ]).finally(() => {
      this.#underWay = undefined;
    });
    return this.#underWay;
  }

  /** Whether the node, which coordinates only, may tell how it is. */
  wants(coordinator: NodeId): boolean {
    return this.#awaited.has(coordinator);
  }

  told({ from, report }: PeerReportMessage): void {
    this.#awaited.get(from)?.(report);
  }

  /** Tells a member, which wants to know, how this node is. */
  async tell(member: NodeId): Promise<void> {
    const { clock, document, membership, self } = this.#modules;
    const own = this.own();
    if (own.kind !== "ok") return;
    const request = { kind: "tell", told: { from: self, report: own.value } } as const;
    const deadline = clock.now() + ANSWER_MS_MAX;
    const { transport } = membership;
    // If it does not arrive, the member will say again that it wants it.
    await requestPeer({ peer: member, request, deadline }, decodeWriteResponse, {
      clock,
      document,
      transport,
    });
  }

  async #ask(node: NodeId): Promise<PeerReport> {
    const { clock, document, membership } = this.#modules;
    const { transport } = membership;
    const said = membership.introductionOf(node);
    if (membership.view(node).release !== undefined && !isKnownTo(said, "reports")) {
      const release = said?.release ?? SILENT_RELEASE;
      return {
        node,
        state: "ready",
        reason: `it runs release ${release}, which does not send status reports`,
      };
    }
    const deadline = clock.now() + ANSWER_MS_MAX;
    const answer = await requestPeer(
      { peer: node, request: { kind: "report" }, deadline },
      decodeReportResponse,
      { clock, document, transport },
    );
    if (answer.kind === "ok") return { node, report: answer.value };
    return { node, ...this.#trouble(node, answer) };
  }

  #trouble(node: NodeId, failure: Failure): { state: "not-ready" | "unreachable"; reason: string } {
    const { state } = this.#modules.membership.view(node);
    const isReached = failure.kind === "refused" && failure.reason !== "not-sent";
    // The connection itself knows best why there is none.
    const known = "reason" in state && !isReached ? state.reason : undefined;
    return {
      state: isReached ? "not-ready" : "unreachable",
      reason: known ?? `it ${reasonText(failure.reason)}`,
    };
  }

  /** It sends heartbeats, and hears in the answer to one that this node wants its report. */
  #await(node: NodeId): Promise<PeerReport> {
    return new Promise((resolve) => {
      const answer = (report: PeerReport): void => {
        timer.cancel();
        this.#awaited.delete(node);
        resolve(report);
      };
      const timer = this.#modules.clock.after(ANSWER_MS_MAX, () =>
        answer({ node, state: "unreachable", reason: `it ${reasonText("deadline")}` }),
      );
      this.#awaited.set(node, (report) => answer({ node, report }));
    });
  }
}
