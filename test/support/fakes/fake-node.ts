import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { PROBE_AGENT } from "../../../src/client/endpoints/health-checks.ts";
import { ERROR_DOCS } from "../../../src/core/error-docs.ts";
import { ERRORS, type ErrorCode } from "../../../src/core/errors.ts";

export interface SeenRequest {
  readonly method: string;
  /** Path without the query. */
  readonly path: string;
  readonly query: URLSearchParams;
  /** The query byte for byte, with its question mark. */
  readonly search: string;
  readonly headers: IncomingMessage["headers"];
  readonly body: Buffer;
}

export interface Reply {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
}

/** `reset` closes the connection after the request has arrived; `hang` never responds. */
export type Behaviour = (request: SeenRequest) => FakeAction | Promise<FakeAction>;
type FakeAction = Reply | "reset" | "hang";

const QUORUM = { "kv-quorum": "needed=2, acked=3, epoch=1" };
/** The response to a successful write. */
export const WRITTEN: Reply = { status: 204, headers: { ...QUORUM, etag: '"e1"' } };

/** The response to a read that finds this value. */
export function found(
  body: string | Uint8Array,
  headers: Readonly<Record<string, string>> = {},
): Reply {
  return { status: 200, headers: { ...QUORUM, etag: '"e1"', ...headers }, body };
}

/** The response for a key with several siblings. */
export function siblings(context: string, items: readonly unknown[]): Reply {
  return {
    status: 300,
    headers: { ...QUORUM, "content-type": "application/json", "kv-context": context, etag: '"s"' },
    body: JSON.stringify(items),
  };
}

/** An error response: the problem document for this error code. */
export function problem(code: ErrorCode, fields: Readonly<Record<string, unknown>> = {}): Reply {
  const { status, outcome, retry } = ERRORS[code];
  const { title } = ERROR_DOCS[code];
  return {
    status: status ?? 500,
    headers: { "content-type": "application/problem+json" },
    body: JSON.stringify({ title, detail: `about ${code}`, code, outcome, retry, ...fields }),
  };
}

/** Stores written values, like a healthy cluster. */
export function storesValues(): Behaviour {
  const stored = new Map<string, Reply>();
  return ({ method, path, headers, body }) => {
    if (method === "PUT") {
      const contentHeaders = Object.fromEntries(
        (["content-type", "content-encoding"] as const).flatMap((name) =>
          headers[name] === undefined ? [] : [[name, headers[name]]],
        ),
      );
      stored.set(path, found(body, contentHeaders));
      return WRITTEN;
    }
    if (method === "DELETE") {
      stored.delete(path);
      return WRITTEN;
    }
    return stored.get(path) ?? problem("key-not-found");
  };
}

/** A scripted HTTP server on loopback that records the requests that it receives. */
export class FakeNode implements AsyncDisposable {
  readonly requests: SeenRequest[] = [];
  /** The number of connections opened so far. */
  connections = 0;
  readonly url: string;
  readonly #server: Server;

  private constructor(server: Server) {
    this.#server = server;
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /** Each request uses the next behaviour; the last one repeats. */
  static async open(...behaviours: [Behaviour, ...Behaviour[]]): Promise<FakeNode> {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const node = new FakeNode(server);
    server.on("connection", () => {
      node.connections += 1;
    });
    let requestCount = 0;
    server.on("request", (request, response) => {
      // Whether a client probes depends on the machine's speed, so probes are neither scripted nor recorded.
      if (request.headers["user-agent"] === PROBE_AGENT) return void response.end();
      const handler = behaviours[Math.min(requestCount++, behaviours.length - 1)] ?? behaviours[0];
      void node.#serve(request, response, handler);
    });
    return node;
  }

  /** An address on which nothing listens. */
  static async closedUrl(): Promise<string> {
    await using node = await FakeNode.open(() => "hang");
    return node.url;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  async #serve(request: IncomingMessage, response: ServerResponse, handler: Behaviour) {
    const body = Buffer.concat(await request.toArray());
    const { pathname, searchParams, search } = new URL(request.url ?? "/", this.url);
    const { method = "", headers } = request;
    const seen = { method, path: pathname, query: searchParams, search, headers, body };
    this.requests.push(seen);
    const reply = await handler(seen);
    if (reply === "reset") request.socket.destroy();
    else if (reply !== "hang") response.writeHead(reply.status, reply.headers).end(reply.body);
  }
}
