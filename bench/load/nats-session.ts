import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { NatsReader, type NatsFrame } from "./nats-reader.ts";
import type { Session } from "./session.ts";
import type { NatsTarget } from "./template.ts";
import { Turns } from "./turns.ts";

/** Where the responses of a connection arrive. */
const INBOX = "_INBOX.bench";
const HELLO = { verbose: false, pedantic: false, headers: true, no_responders: true };

/** Sends one request at a time on each connection, as the other sessions do. */
export async function openNatsSession(target: NatsTarget, connections: number): Promise<Session> {
  const all = await Promise.all(
    Array.from({ length: connections }, (_, at) => NatsConnection.open(target.port, at)),
  );
  const turns = new Turns(all);
  return {
    async send(op, key) {
      const { subject, payload } = target[op](key);
      const answer = await turns.take((connection) => connection.ask(subject, payload));
      if (answer === undefined) return "no answer: the connection broke";
      return target.succeeded(op, answer) ? undefined : `answered ${answer.payload.toString()}`;
    },
    close: async () => all.forEach((connection) => connection.end()),
  };
}

/** One connection, on which a request is a message with an address for its response. */
export class NatsConnection {
  readonly #socket: Socket;
  readonly #reader = new NatsReader();
  readonly #inbox: string;
  #waiting: ((answer: NatsFrame | undefined) => void) | undefined;
  #isBroken = false;

  private constructor(socket: Socket, number: number) {
    this.#socket = socket;
    this.#inbox = `${INBOX}.${process.pid}.${number}.${socket.localPort}`;
    socket.setNoDelay(true);
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("error", () => this.#break());
    socket.on("close", () => this.#break());
    socket.write(`CONNECT ${JSON.stringify(HELLO)}\r\nSUB ${this.#inbox} 1\r\n`);
  }

  static async open(port: number, number = 0): Promise<NatsConnection> {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect");
    return new NatsConnection(socket, number);
  }

  /** @returns undefined when the connection broke. */
  ask(subject: string, payload: string): Promise<NatsFrame | undefined> {
    if (this.#isBroken) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      this.#waiting = resolve;
      const bytes = Buffer.byteLength(payload);
      this.#socket.write(`PUB ${subject} ${this.#inbox} ${bytes}\r\n${payload}\r\n`);
    });
  }

  end(): void {
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    for (const frame of this.#reader.push(chunk)) {
      if (frame.kind === "PING") this.#socket.write("PONG\r\n");
      if (frame.kind === "MSG" || frame.kind === "HMSG") this.#answer(frame);
      if (frame.kind === "-ERR") this.#answer({ ...frame, payload: Buffer.from(frame.line) });
    }
  }

  #answer(frame: NatsFrame | undefined): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.(frame);
  }

  #break(): void {
    this.#isBroken = true;
    this.#answer(undefined);
  }
}
