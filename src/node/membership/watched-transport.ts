import type { NodeInfo } from "../../core/releases/features.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Member } from "../../core/layout/member.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { OutgoingRequest, PeerState, Transport } from "../../ports/transport.ts";
import type { KnownMember } from "./known-member.ts";

interface WatchedTransportModules {
  readonly clock: Clock;
  readonly telemetry: Telemetry;
  readonly transport: Transport;
  readonly members: ReadonlyMap<NodeId, KnownMember>;
}

/**
 * Wraps a transport and feeds each request and response to the peer's failure detector. It limits an unresponsive peer
 * to `peerSuspectInFlightMax` requests in flight: each may stay in memory until the peer returns, and a dead peer must
 * not use up the memory needed for the others.
 */
export class WatchedTransport implements Omit<Transport, "close" | "open"> {
  readonly #inFlightMax: number;
  readonly #modules: WatchedTransportModules;
  #requests = 0;

  constructor(
    { peerSuspectInFlightMax }: { peerSuspectInFlightMax: number },
    modules: WatchedTransportModules,
  ) {
    this.#inFlightMax = peerSuspectInFlightMax;
    this.#modules = modules;
  }

  /** The number of calls to `send` so far. Heartbeats are not included. */
  get requests(): number {
    return this.#requests;
  }

  send(to: NodeId, request: OutgoingRequest): void {
    this.#requests += 1;
    const { members, telemetry } = this.#modules;
    const suspicion = members.get(to)?.suspicion;
    if (suspicion?.isSilent === true && suspicion.inFlight >= this.#inFlightMax) {
      telemetry.metrics.refused.with("peerSuspectInFlightMax").add();
      return request.onReply({ kind: "not-sent" });
    }
    this.probe(to, request);
  }

  /** Sends without the in-flight limit. Heartbeats need this, because only a response clears a suspicion. */
  probe(to: NodeId, request: OutgoingRequest): void {
    const { clock, members, transport } = this.#modules;
    const suspicion = members.get(to)?.suspicion;
    if (suspicion === undefined || request.isLongPoll === true) return transport.send(to, request);
    const id = suspicion.sent(clock.now(), request.waitsFor);
    transport.send(to, {
      deadline: request.deadline,
      encode: request.encode,
      onReply(reply) {
        if (reply.kind === "payload") suspicion.recordResponse(id, clock.now());
        else if (reply.kind === "not-sent") suspicion.unsent(id);
        else suspicion.ended(id, clock.now());
        request.onReply(reply);
      },
    });
  }

  reach(members: readonly Member[]): void {
    this.#modules.transport.reach(members);
  }

  peerState(peer: NodeId): PeerState {
    return this.#modules.transport.peerState(peer);
  }

  nodeInfoOf(peer: NodeId): NodeInfo | undefined {
    return this.#modules.transport.nodeInfoOf(peer);
  }
}
