import { once } from "node:events";
import {
  createServer,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type ServerResponse,
} from "node:http";
import type { Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import type { Address } from "../../../src/core/address.ts";

/** A request as it reached the stub, the target byte for byte. */
export interface ReceivedRequest {
  readonly node: string;
  readonly method: string;
  readonly target: string;
  readonly headers: IncomingMessage["headers"];
  readonly body: Buffer;
  /** Whether the sender has closed the connection. */
  readonly isClosed: () => boolean;
}

export interface StubResponse {
  readonly status: number;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: string;
}

/** `hang`: never respond. `reset`: close the connection instead of responding. */
export type Behaviour = StubAction | Promise<StubAction>;
type StubAction = StubResponse | "hang" | "reset";

export interface StubNode {
  /** `host:port` */
  readonly address: string;
  /** The number of connections that carried a request other than a readiness probe. */
  readonly connectionsUsed: () => number;
  close(): Promise<void>;
}

/** An HTTP server that stands in for a node and passes each complete request to `behave`. */
export async function startStubNode(
  behave: (delivery: ReceivedRequest) => Behaviour,
  { host, port }: Address = { host: "127.0.0.1", port: 0 },
): Promise<StubNode> {
  const connections = new Set<Socket>();
  let address = "";
  const server = createServer({ keepAliveTimeout: 75_000 }, (request, response) => {
    if (request.url !== "/readyz") connections.add(request.socket);
    void receive(request, address).then(
      async (delivery) => reply(response, await behave(delivery)),
      () => request.destroy(), // the proxy went away in the middle of the body
    );
  });
  // A hung node does not respond to a close with its own.
  Object.assign(server, { httpAllowHalfOpen: true });
  server.listen(port, host);
  await once(server, "listening");
  const bound = server.address();
  if (bound === null || typeof bound === "string") throw new Error("a TCP socket has a port");
  address = `${host}:${bound.port}`;
  return {
    address,
    connectionsUsed: () => connections.size,
    close: async () => {
      if (!server.listening) return;
      server.closeAllConnections();
      server.close();
      await once(server, "close");
    },
  };
}

async function receive(request: IncomingMessage, node: string): Promise<ReceivedRequest> {
  const { socket } = request;
  return {
    node,
    isClosed: () => socket.readableEnded || socket.destroyed,
    method: request.method ?? "",
    target: request.url ?? "",
    headers: request.headers,
    body: await buffer(request),
  };
}

function reply(response: ServerResponse, behaviour: StubAction): void {
  if (behaviour === "hang") return;
  if (behaviour === "reset") {
    response.socket?.destroy();
    return;
  }
  response.writeHead(behaviour.status, behaviour.headers).end(behaviour.body);
}
