/**
 * HTTP/1.1 over raw TLS connections that stay open between turns. wrk reconnects for each turn, and 64 handshakes cost a
 * server as much as thousands of requests. An HTTP library would take more of the cores that it shares with the servers.
 */
import { connect, type TLSSocket } from "node:tls";
import type { Session } from "./session.ts";
import { rawAround, type HttpTarget } from "./template.ts";
import { randomText } from "./values.ts";

const READ_BYTES = 16_384;
const SILENCE_MS_MAX = 30_000;

/** Opens one connection for each concurrent call. All keys must have `keyBytes` bytes. */
export function openTlsSession(target: HttpTarget, keyBytes: number): Session {
  const { host } = new URL(target.url);
  const parts = {
    get: rawAround(target.get, host, keyBytes),
    put: rawAround(target.put, host, keyBytes),
  };
  const idle: Connection[] = [];
  return {
    async send(op, key) {
      const last = idle.pop();
      const connection = last?.socket.writable === true ? last : new Connection(target);
      const [before, between, after] = parts[op];
      const failure = await connection.send(
        before + key + between + randomText(target[op].valueChars ?? 0) + after,
      );
      idle.push(connection);
      return failure;
    },
    close() {
      for (const { socket } of idle.splice(0)) socket.destroy();
      return Promise.resolve();
    },
  };
}

class Connection {
  readonly socket: TLSSocket;
  #response = "";
  #resolve: ((failure: string | undefined) => void) | undefined;

  constructor({ url, ca }: HttpTarget) {
    const { hostname, port } = new URL(url);
    const buffer = Buffer.alloc(READ_BYTES);
    const callback = (length: number): boolean => {
      this.#response += buffer.toString("latin1", 0, length);
      const verdict = verdictOf(this.#response);
      if (verdict === "ok") this.#resolve?.(undefined);
      else if (verdict === "failed") this.socket.destroy(new Error(this.#response));
      return true;
    };
    const options = { host: hostname, port: Number(port), ca, onread: { buffer, callback } };
    this.socket = connect(options)
      .setNoDelay()
      .setTimeout(SILENCE_MS_MAX, () => this.socket.destroy())
      .on("error", (error: Error) => this.#resolve?.(error.message))
      .on("close", () => this.#resolve?.("no response"));
  }

  send(request: string): Promise<string | undefined> {
    this.#response = "";
    this.socket.write(request, "latin1");
    return new Promise((resolve) => (this.#resolve = resolve));
  }
}

/** Judges the bytes of a response that have arrived. A chunked one fails. */
export function verdictOf(response: string): "pending" | "ok" | "failed" {
  const headEnd = response.indexOf("\r\n\r\n");
  if (headEnd < 0) return "pending";
  if (response.startsWith("HTTP/1.1 204")) return "ok";
  const length = /\r\ncontent-length: (\d+)/i.exec(response)?.[1];
  if (length === undefined || !response.startsWith("HTTP/1.1 2")) return "failed";
  return response.length < headEnd + 4 + Number(length) ? "pending" : "ok";
}
