import type { RunningOperations } from "../../coordinator/admission/running-operations.ts";
import type { NodeId } from "../../core/ids.ts";
import type { CoordinatorHeartbeatMessage } from "../../core/messages/coordinator-heartbeat.ts";
import type { PeerRequest } from "../../core/messages/request.ts";
import { isKnownTo } from "../../core/releases/features.ts";
import { requestPeer } from "../request-peer.ts";
import { HeartbeatSender, type HeartbeatSenderModules } from "./heartbeat-sender.ts";

/** How long a stopping node waits for the members to acknowledge that it is leaving. */
const LEAVE_MS_MAX = 500;

interface CoordinatorHeartbeatModules extends HeartbeatSenderModules {
  readonly running: Pick<RunningOperations, "oldestEpoch">;
}

/** Sends a coordinator-only node's heartbeats to the members. Members send no heartbeats back. */
export class CoordinatorHeartbeat {
  readonly #self: NodeId;
  readonly #modules: HeartbeatSenderModules;
  readonly #sender: HeartbeatSender;

  constructor(
    options: { readonly id: NodeId; readonly heartbeatEveryMs: number },
    modules: CoordinatorHeartbeatModules,
  ) {
    this.#self = options.id;
    this.#modules = modules;
    this.#sender = new HeartbeatSender(options, {
      ...modules,
      question: (peer) => {
        const isKnown = isKnownTo(modules.membership.nodeInfoOf(peer), "drain-reports");
        const oldestEpoch = isKnown ? modules.running.oldestEpoch : undefined;
        return this.#buildRequest({ isLeaving: false, oldestEpoch });
      },
    });
  }

  start(): void {
    this.#sender.start();
  }

  /** As {@link HeartbeatSender.beat} */
  beat(peer: NodeId): void {
    this.#sender.beat(peer);
  }

  /**
   * Reports the new configuration version immediately, so that members need not wait for this node's lease to expire.
   */
  onConfig(): void {
    for (const peer of this.#modules.membership.peers) this.#sender.beat(peer);
  }

  /** Announces that this node has stopped coordinating. Resolves when all connected members respond, or on timeout. */
  async close(): Promise<void> {
    const { clock, clusterConfig, membership } = this.#modules;
    this.#sender.close();
    const { transport } = membership;
    const request = this.#buildRequest({ isLeaving: true });
    const deadline = clock.now() + LEAVE_MS_MAX;
    const requests = membership.peers
      .filter((peer) => membership.isAtLeast(peer, "met"))
      .map((peer) =>
        requestPeer({ peer, request, deadline }, () => KNOWN, { clock, clusterConfig, transport }),
      );
    await Promise.all(requests);
  }

  #buildRequest(
    state: Pick<CoordinatorHeartbeatMessage, "isLeaving" | "oldestEpoch">,
  ): PeerRequest {
    const configVersion = this.#modules.clusterConfig().version;
    const heartbeat = { from: this.#self, configVersion, ...state };
    return { kind: "coordinator-heartbeat", heartbeat };
  }
}

const KNOWN = { kind: "ok", value: undefined } as const;
