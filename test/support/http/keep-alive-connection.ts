import { once } from "node:events";
import { connect, type Socket } from "node:net";

/** The node sends 100 Continue when it starts to wait for the body. */
const PUT_WITHOUT_BODY =
  "PUT /v1/kv/default/k HTTP/1.1\r\nHost: kv\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n";

export interface KeepAliveResponse {
  readonly status: number;
  /** In lower case. */
  readonly head: string;
  readonly body: string;
}

/** A keep-alive client connection with byte-level control. */
export class KeepAliveConnection {
  readonly #socket: Socket;
  #received = "";
  #wake: () => void = () => undefined;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setEncoding("latin1").on("data", (text: string) => {
      this.#received += text;
      this.#wake();
    });
    // After a reset, only the data received before it matters.
    socket.on("error", () => undefined).on("close", () => this.#wake());
  }

  static async open(port: number): Promise<KeepAliveConnection> {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect");
    return new KeepAliveConnection(socket);
  }

  /** Resolves when the server, or {@link close}, has closed the connection. */
  async closed(): Promise<void> {
    while (!this.#socket.closed) await this.#nextSocketEvent();
  }

  send(bytes: string): void {
    this.#received = "";
    this.#socket.write(bytes, "latin1");
  }

  /** Starts a request and never completes it. Resolves when the node is waiting for the rest. */
  async startUnfinishedRequest(): Promise<void> {
    this.send(PUT_WITHOUT_BODY);
    while (!this.#received.includes(" 100 Continue")) {
      if (this.#socket.closed)
        throw new Error("the connection was closed before the request began");
      await this.#nextSocketEvent();
    }
  }

  /**
   * The complete response to the last request, or undefined if the connection closed before its
   * first byte.
   *
   * @throws if the connection closed in the middle of the response.
   */
  async nextResponse(): Promise<KeepAliveResponse | undefined> {
    for (;;) {
      const response = parseCompleteResponse(this.#received);
      if (response !== undefined) return response;
      if (this.#socket.closed) break;
      await this.#nextSocketEvent();
    }
    if (this.#received === "") return undefined;
    throw new Error(`the connection was closed in the middle of a response: ${this.#received}`);
  }

  request(bytes: string): Promise<KeepAliveResponse | undefined> {
    this.send(bytes);
    return this.nextResponse();
  }

  /** Stops reading, so that the server cannot finish a response larger than the socket buffers. */
  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /** Everything received since the last {@link send}. */
  get received(): string {
    return this.#received;
  }

  close(): void {
    this.#socket.destroy();
  }

  #nextSocketEvent(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }
}

function parseCompleteResponse(text: string): KeepAliveResponse | undefined {
  const end = text.indexOf("\r\n\r\n");
  if (end < 0) return undefined;
  const head = text.slice(0, end).toLowerCase();
  const body = text.slice(end + 4);
  const length = Number(/^content-length: (\d+)$/m.exec(head)?.[1] ?? 0);
  if (body.length < length) return undefined;
  return { status: Number(head.split(" ")[1]), head, body };
}
