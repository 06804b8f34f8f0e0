import type { Socket } from "node:net";

/** Writes a response: either node:http's `ServerResponse` or a `BufferedResponse`. */
export interface HttpResponder {
  readonly headersSent: boolean;
  readonly writableFinished: boolean;
  readonly writableLength: number;
  /** Null while the response is queued behind earlier ones on the connection. */
  readonly socket: Socket | null;
  once(event: "finish", then: () => void): unknown;
  writeHead(status: number, headers: string[]): unknown;
  cork(): void;
  uncork(): void;
  write(text: string, encoding?: "latin1"): unknown;
  end(body?: Uint8Array | string): unknown;
  /** Closes the connection once all earlier responses have been sent. */
  destroy(): unknown;
}
