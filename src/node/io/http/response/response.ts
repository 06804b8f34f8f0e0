import type { Socket } from "node:net";

/** What writes the answer to a request: a `ServerResponse` of node:http, or a `BufferedResponse`. */
export interface HttpResponder {
  readonly headersSent: boolean;
  readonly writableFinished: boolean;
  readonly writableLength: number;
  /** Null while the answer waits for those to earlier requests of the connection. */
  readonly socket: Socket | null;
  once(event: "finish", then: () => void): unknown;
  writeHead(status: number, headers: string[]): unknown;
  cork(): void;
  uncork(): void;
  write(text: string, encoding?: "latin1"): unknown;
  end(body?: Uint8Array | string): unknown;
  /** Ends the connection, as soon as it is this answer's turn. */
  destroy(): unknown;
}
