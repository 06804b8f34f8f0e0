import type { NodeId } from "../../core/ids.ts";
import type { CoordinatorHeartbeatMessage } from "../../core/messages/coordinator-heartbeat.ts";
import type { PeerRequest } from "../../core/messages/request.ts";
import { requestPeer } from "../request-peer.ts";
import { HeartbeatSender } from "./heartbeat-sender.ts";
import type { HeartbeatSenderModules } from "./heartbeat-sender.ts";

/** How long a node that stops waits until the members know. */
const LEAVE_MS_MAX = 500;

/** How a node that coordinates only keeps in touch with the members: it asks, and they do not ask back. */
export class CoordinatorHeartbeat {
  readonly #self: NodeId;
  readonly #modules: HeartbeatSenderModules;
  readonly #beats: HeartbeatSender;

  constructor(
    options: { readonly id: NodeId; readonly heartbeatEveryMs: number },
    modules: HeartbeatSenderModules,
  ) {
    this.#self = options.id;
    this.#modules = modules;
    this.#beats = new HeartbeatSender(options, {
      ...modules,
      question: () => this.#question(false),
    });
  }

  start(): void {
    this.#beats.start();
  }

  /** As {@link HeartbeatSender.beat} */
  beat(peer: NodeId): void {
    this.#beats.beat(peer);
  }

  /** This node goes by another document: no member has to wait until it might have heard of it. */
  onConfig(): void {
    for (const peer of this.#modules.membership.peers) this.#beats.beat(peer);
  }

  /** Says that this node coordinates nothing any more. Resolves when all connected members know, or soon. */
  async close(): Promise<void> {
    const { clock, document, membership } = this.#modules;
    this.#beats.close();
    const { transport } = membership;
    const request = this.#question(true);
    const deadline = clock.now() + LEAVE_MS_MAX;
    const told = membership.peers
      .filter((peer) => membership.isAtLeast(peer, "met"))
      .map((peer) =>
        requestPeer({ peer, request, deadline }, () => KNOWN, { clock, document, transport }),
      );
    await Promise.all(told);
  }

  #question(isLeaving: boolean): PeerRequest {
    const documentVersion = this.#modules.document().version;
    const attendance: CoordinatorHeartbeatMessage = {
      from: this.#self,
      documentVersion,
      isLeaving,
    };
    return { kind: "attend", attendance };
  }
}

const KNOWN = { kind: "ok", value: undefined } as const;
