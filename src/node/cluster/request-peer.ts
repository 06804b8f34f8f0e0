import type { ReplicaResponse } from "../../core/response.ts";
import { DecodeError, NewerFormatError } from "../../core/encoding/codec.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import {
  encodeRequest,
  type PeerRequest,
  specOf,
  type ResponseTo,
} from "../../core/messages/request.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Reply, Transport } from "../../ports/transport.ts";
import { envelopeOf } from "../../core/messages/envelope.ts";

export interface PeerRequestModules {
  readonly clock: Clock;
  readonly transport: Pick<Transport, "send">;
  readonly clusterConfig: () => ClusterConfig;
}

/**
 * Sends one request to a peer and resolves with the response. It never rejects: a failure is a response too. Requests
 * about keys take the callback-based path in `peers/remote-replica.ts` instead.
 *
 * @param isLongPoll the peer may hold the request until its deadline, so the failure detector ignores the wait
 */
export function requestPeer<Q extends PeerRequest>(
  {
    peer,
    request,
    deadline,
    isLongPoll = false,
  }: { peer: NodeId; request: Q; deadline: Instant; isLongPoll?: boolean },
  { clock, clusterConfig, transport }: PeerRequestModules,
): Promise<ReplicaResponse<ResponseTo<Q["kind"]>>> {
  const envelope = envelopeOf(clusterConfig(), deadline - clock.now());
  return new Promise((resolve) => {
    transport.send(peer, {
      deadline,
      isLongPoll,
      encode: (writer) => encodeRequest(writer, envelope, request),
      onReply: (reply) => resolve(responseOf(reply, request)),
    });
  });
}

/** Decodes the transport's reply to this request. A response that cannot be decoded leaves the outcome unknown. */
export function responseOf<Q extends PeerRequest>(
  reply: Reply,
  request: Q,
): ReplicaResponse<ResponseTo<Q["kind"]>> {
  switch (reply.kind) {
    case "not-sent":
      return { kind: "refused", reason: reply.isBusy === true ? "overloaded" : "not-sent" };
    case "unknown":
      return { kind: "unknown", reason: reply.reason };
    case "payload":
      try {
        return specOf(request).response.decode(reply.payload, request);
      } catch (error) {
        if (error instanceof NewerFormatError) return { kind: "unknown", reason: "newer-answer" };
        if (error instanceof DecodeError) return { kind: "unknown", reason: "damaged-answer" };
        throw error;
      }
  }
}
