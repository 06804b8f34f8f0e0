import { reasonText, type ReplicaResponse, type Failure } from "../../../core/response.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { ReportBytes, PeerReportMessage } from "../../../core/messages/report.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { PeerReport } from "../../../ports/node-view.ts";
import { requestPeer } from "../request-peer.ts";
import type { Coordinators } from "../membership/coordinators.ts";
import type { Membership } from "../membership/membership.ts";

/** Short, because the user waits for the slowest node. A node that misses it is shown as unreachable. */
const RESPONSE_MS_MAX = 1_000;

interface ReportsModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly membership: Pick<Membership, "transport" | "view">;
  /** undefined on a coordinator-only node, which does not know the other coordinator-only nodes. */
  readonly coordinators?: Pick<Coordinators, "present"> | undefined;
}

/** Collects the status reports of all nodes, so that an operator can get them from any one node. */
export class Reports {
  readonly #modules: ReportsModules;
  #buildOwnReport: (() => ReportBytes) | undefined;
  #inFlight: Promise<readonly PeerReport[]> | undefined;
  /** The coordinator-only nodes whose reports are awaited. They accept no requests, so they push their reports. */
  readonly #awaited = new Map<NodeId, (report: ReportBytes) => void>();

  constructor(modules: ReportsModules) {
    this.#modules = modules;
  }

  /** @param own builds this node's report whenever a peer requests it */
  open(own: () => ReportBytes): void {
    this.#buildOwnReport = own;
  }

  /** This node's report. It is unavailable until `open`, which is called after the peers have been heard from. */
  own(): ReplicaResponse<ReportBytes> {
    if (this.#buildOwnReport === undefined) return { kind: "refused", reason: "resynchronising" };
    return { kind: "ok", value: this.#buildOwnReport() };
  }

  /**
   * Queries all other nodes concurrently, and resolves within {@link RESPONSE_MS_MAX}. Concurrent callers share one
   * result, because many consoles may be open.
   */
  others(): Promise<readonly PeerReport[]> {
    const { coordinators, clusterConfig, self } = this.#modules;
    this.#inFlight ??= Promise.all([
      ...clusterConfig()
        .layout.others(self)
        .map((peer) => this.#requestReport(peer)),
      ...(coordinators?.present ?? []).map((peer) => this.#awaitPushedReport(peer)),
    ]).finally(() => {
      this.#inFlight = undefined;
    });
    return this.#inFlight;
  }

  /** Whether this member's response to the coordinator-only node's heartbeat should request that node's report. */
  wants(coordinator: NodeId): boolean {
    return this.#awaited.has(coordinator);
  }

  receive({ from, report }: PeerReportMessage): void {
    this.#awaited.get(from)?.(report);
  }

  /** On a coordinator-only node: sends its report to a member that has requested it. */
  async sendReport(member: NodeId): Promise<void> {
    const { clock, clusterConfig, membership, self } = this.#modules;
    const own = this.own();
    if (own.kind !== "ok") return;
    const request = { kind: "peer-report", message: { from: self, report: own.value } } as const;
    const deadline = clock.now() + RESPONSE_MS_MAX;
    const { transport } = membership;
    // If the report is lost, the member will request it again.
    await requestPeer(
      { peer: member, request, deadline },
      {
        clock,
        clusterConfig,
        transport,
      },
    );
  }

  async #requestReport(node: NodeId): Promise<PeerReport> {
    const { clock, clusterConfig, membership } = this.#modules;
    const { transport } = membership;
    const deadline = clock.now() + RESPONSE_MS_MAX;
    const response = await requestPeer(
      { peer: node, request: { kind: "report" }, deadline },
      { clock, clusterConfig, transport },
    );
    if (response.kind === "ok") return { node, report: response.value };
    return { node, ...this.#describeFailure(node, response) };
  }

  #describeFailure(
    node: NodeId,
    failure: Failure,
  ): { state: "not-ready" | "unreachable"; reason: string } {
    // This is the refusal of `own`. A node that does resync sends its report.
    if (failure.reason === "resynchronising")
      return { state: "not-ready", reason: "it is starting" };
    const { state } = this.#modules.membership.view(node);
    // A refusal counts as a response of the node, unless the request was never sent.
    const isReached = failure.kind === "refused" && failure.reason !== "not-sent";
    // Without a connection, the transport has the most precise reason.
    const known = "reason" in state && !isReached ? state.reason : undefined;
    return {
      state: isReached ? "not-ready" : "unreachable",
      reason: known ?? `it ${reasonText(failure.reason)}`,
    };
  }

  /** Waits for a coordinator-only node's report. The response to its next heartbeat requests it. */
  #awaitPushedReport(node: NodeId): Promise<PeerReport> {
    return new Promise((resolve) => {
      const finish = (report: PeerReport): void => {
        timer.cancel();
        this.#awaited.delete(node);
        resolve(report);
      };
      const timer = this.#modules.clock.after(RESPONSE_MS_MAX, () =>
        finish({ node, state: "unreachable", reason: `it ${reasonText("deadline")}` }),
      );
      this.#awaited.set(node, (report) => finish({ node, report }));
    });
  }
}
