import type { Socket } from "node:net";
import {
  SIMULATED_CONNECTOR,
  type Connector,
} from "../../../../../src/client/endpoints/simulated-connector.ts";

const globals = globalThis as { [SIMULATED_CONNECTOR]?: () => Connector };

const SLOW = { share: 0.4, responseMs: 120 };

/** A buffering gateway in a simulation. It passes a held request on later, although its client has given up. */
export class Gateway implements Disposable {
  lateRequests = 0;
  #heldUntil = 0;
  #delayMs = 0;
  readonly #original = globals[SIMULATED_CONNECTOR] as () => Connector;

  /** Call it within the simulation, before the clients are created. */
  constructor() {
    const connect = this.#original();
    globals[SIMULATED_CONNECTOR] = () => (options, done) =>
      connect(options, (...result) => {
        const forward = (bytes: Uint8Array): void =>
          connect(options, (_, upstream) => upstream?.on("error", () => {}).write(bytes));
        if (result[1] !== null) this.#intercept(result[1], forward);
        done(...result);
      });
  }

  /** Holds back each write that is sent in the next `ms`. */
  hold(ms: number, delayMs: number): void {
    this.#heldUntil = Date.now() + ms;
    this.#delayMs = delayMs;
  }

  [Symbol.dispose](): void {
    globals[SIMULATED_CONNECTOR] = this.#original;
  }

  #intercept(socket: Socket, forward: (bytes: Uint8Array) => void): void {
    // On a slow connection, other clients complete whole calls while a response is under way.
    if (Math.random() < SLOW.share) {
      const push = socket.push.bind(socket);
      socket.push = (chunk) => (setTimeout(() => push(chunk), SLOW.responseMs), true);
    }
    const send = (socket._writev as NonNullable<Socket["_writev"]>).bind(socket);
    socket._writev = (chunks, done) => {
      const bytes = Buffer.concat(
        chunks.map(({ chunk, encoding }) => Buffer.from(chunk, encoding)),
      );
      if (Date.now() >= this.#heldUntil || bytes.toString().startsWith("GET"))
        return send(chunks, done);
      this.lateRequests += 1;
      setTimeout(() => forward(bytes), this.#delayMs);
      done();
    };
  }
}
