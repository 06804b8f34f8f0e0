import type { Duplex } from "node:stream";
import type { Instant } from "../../../ports/clock.ts";
import { receivedArrival, type SendTimes, type SharedArrival } from "./send-times.ts";

/**
 * The original client of a relayed request. With `--workers`, a worker process relays the requests that it cannot serve
 * to the node's main process (`relay.ts`). That socket leads to the worker, so these facts travel with the request.
 */
export interface RelayedClient {
  readonly address: string | undefined;
  /** Empty if the client sent no valid certificate with a name. */
  readonly certificateName: string;
  /** Why the client's certificate was rejected, if it was. */
  readonly certificateRejection: string | undefined;
  readonly requestId: string;
  /** When the node received the request, and the earliest time at which the client may have sent it. */
  readonly arrival: SharedArrival;
  /** The client had closed its connection when the request was relayed. A later close is passed on by TCP. */
  readonly hasClosed: boolean;
}

/**
 * In the main process: for each connection from a worker, the client of its current request. Authentication and the
 * audit log look here before they use the socket. One entry per connection is enough, because workers do not pipeline.
 */
export const RELAYED_CLIENTS = new WeakMap<Duplex, RelayedClient>();

export interface RequestArrival extends Pick<RelayedClient, "hasClosed"> {
  readonly now: Instant;
  readonly receivedAt: Instant;
  readonly sentAfter: Instant;
  /** The request may have waited in its socket while a process was frozen. */
  readonly isAfterPause: boolean;
  readonly stallEndedAt: Instant | undefined;
}

/** How a request has reached the node. For a relayed one, what the worker saw counts. */
export function arrivalOf(
  socket: Duplex,
  times: SendTimes,
  client?: RelayedClient,
): RequestArrival {
  const now = times.now();
  const relayed = client && receivedArrival(client.arrival, now);
  const waited = relayed ?? times.takeHeldUp(socket);
  return {
    now,
    receivedAt: relayed?.receivedAt ?? now,
    sentAfter: waited?.sentAfter ?? times.sentAfter(socket),
    isAfterPause: relayed?.showsDelay ?? (waited?.showsDelay === true || times.isAfterPause(now)),
    stallEndedAt: waited?.stallEndedAt,
    hasClosed: client?.hasClosed === true,
  };
}
