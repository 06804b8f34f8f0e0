import type { ReplicaResponse } from "../core/response.ts";
import { DecodeError, NewerFormatError } from "../core/encoding/codec.ts";
import type { NodeId } from "../core/ids.ts";
import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import { encodeRequest, envelopeOf, type PeerRequest } from "../core/messages/request.ts";
import type { Clock, Instant } from "../ports/clock.ts";
import type { Reply, Transport } from "../ports/transport.ts";

export interface PeerRequestModules {
  readonly clock: Clock;
  readonly transport: Pick<Transport, "send">;
  readonly clusterConfig: () => ClusterConfig;
}

/** Sends one request to a peer and resolves with the response. */
export function requestPeer<T>(
  {
    peer,
    request,
    deadline,
    isLongPoll = false,
  }: { peer: NodeId; request: PeerRequest; deadline: Instant; isLongPoll?: boolean },
  decode: (payload: Uint8Array) => ReplicaResponse<T>,
  { clock, clusterConfig, transport }: PeerRequestModules,
): Promise<ReplicaResponse<T>> {
  const envelope = envelopeOf(clusterConfig(), deadline - clock.now());
  return new Promise((resolve) => {
    transport.send(peer, {
      deadline,
      isLongPoll,
      encode: (writer) => encodeRequest(writer, envelope, request),
      onReply: (reply) => resolve(responseOf(reply, decode)),
    });
  });
}

/** Converts a transport reply into a replica response. */
export function responseOf<T>(
  reply: Reply,
  decode: (payload: Uint8Array) => ReplicaResponse<T>,
): ReplicaResponse<T> {
  switch (reply.kind) {
    case "not-sent":
      return { kind: "refused", reason: reply.isBusy === true ? "overloaded" : "not-sent" };
    case "unknown":
      return { kind: "unknown", reason: reply.reason };
    case "payload":
      try {
        return decode(reply.payload);
      } catch (error) {
        if (error instanceof NewerFormatError) return { kind: "unknown", reason: "newer-answer" };
        if (error instanceof DecodeError) return { kind: "unknown", reason: "damaged-answer" };
        throw error;
      }
  }
}
