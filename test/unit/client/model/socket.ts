import { Duplex } from "node:stream";
import type { Reply } from "../../../support/fakes/fake-node.ts";

export interface Request {
  readonly method: string;
  readonly url: URL;
  readonly headers: ReadonlyMap<string, string>;
  readonly body: string;
}

/** An in-memory HTTP/1.1 connection for ASCII messages, with as much of `net.Socket` as undici uses. */
export class MemorySocket extends Duplex {
  readonly #onRequest: (request: Request) => void;
  #received = "";

  constructor(onRequest: (request: Request) => void) {
    super();
    this.#onRequest = onRequest;
  }

  readonly setKeepAlive = (): this => this;
  readonly setNoDelay = (): this => this;
  readonly ref = (): this => this;
  readonly unref = (): this => this;

  respond({ status, headers, body = "" }: Reply): void {
    const fields = Object.entries({ ...headers, "content-length": body.length });
    const head = fields.map(([name, value]) => `${name}: ${value}\r\n`).join("");
    if (!this.destroyed) this.push(`HTTP/1.1 ${status} -\r\n${head}\r\n${String(body)}`);
  }

  fail(code: string): void {
    this.destroy(Object.assign(new Error(code), { code }));
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#received += chunk.toString();
    const [head = "", body] = this.#received.split("\r\n\r\n");
    const [start = "", ...fields] = head.split("\r\n");
    const headers = new Map(fields.map((field) => field.split(": ") as [string, string]));
    if (body?.length === Number(headers.get("content-length") ?? 0)) {
      const [method = "", target = ""] = start.split(" ");
      this.#received = "";
      this.#onRequest({ method, url: new URL(target, "http://127.0.0.1"), headers, body });
    }
    done();
  }
}
