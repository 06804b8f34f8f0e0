import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { ClientBytes } from "../request/client-bytes.ts";

interface ResponseStreamModules {
  readonly socket: Socket;
  readonly user: string | undefined;
  readonly clientBytes: Pick<ClientBytes, "holdResponse" | "releaseResponse">;
}

/**
 * The body of a long-lived response, such as the change feed's event stream. It applies backpressure, and counts what
 * the client has not read against the byte budget.
 */
export class ResponseStream {
  readonly #response: ServerResponse;
  readonly #modules: ResponseStreamModules;

  constructor(response: ServerResponse, modules: ResponseStreamModules) {
    this.#response = response;
    this.#modules = modules;
    // A client disconnect is not an error of this node.
    response.on("error", () => {});
  }

  /** Nothing more can be sent, because the client has disconnected or the node has ended the response. */
  get isOver(): boolean {
    return this.#response.writableEnded || this.#response.destroyed;
  }

  /** Resolves when the chunk has drained or the client has disconnected, so at most one chunk is buffered. */
  async send(piece: string): Promise<void> {
    if (this.isOver || this.#response.write(piece)) return;
    const { socket, clientBytes, user } = this.#modules;
    const bytes = this.#response.writableLength;
    clientBytes.holdResponse(socket, bytes, user);
    await new Promise<void>((resolve) => {
      const done = (): void => {
        this.#response.off("drain", done).off("close", done);
        resolve();
      };
      this.#response.on("drain", done).on("close", done);
    });
    clientBytes.releaseResponse(socket, bytes, user);
  }

  end(): void {
    if (!this.isOver) this.#response.end();
  }
}
