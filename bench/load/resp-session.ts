import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { RespReader } from "./resp-reader.ts";
import type { Session } from "./session.ts";
import type { RespTarget } from "./template.ts";
import { Turns } from "./turns.ts";

interface Waiting {
  readonly answersMax: number;
  readonly answers: unknown[];
  readonly done: (answers: readonly unknown[] | undefined) => void;
}

/** Sends one request at a time on each connection, as the other sessions do. */
export async function openRespSession(target: RespTarget, connections: number): Promise<Session> {
  const all = await Promise.all(
    Array.from({ length: connections }, () => RespConnection.open(target.port)),
  );
  const turns = new Turns(all);
  return {
    async send(op, key) {
      const answers = await turns.take((connection) => connection.ask(target[op](key)));
      if (answers === undefined) return "no answer: the connection broke";
      return target.succeeded(op, answers) ? undefined : `answered ${JSON.stringify(answers)}`;
    },
    close: async () => all.forEach((connection) => connection.end()),
  };
}

class RespConnection {
  readonly #socket: Socket;
  readonly #reader = new RespReader();
  #waiting: Waiting | undefined;
  #broken = false;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("error", () => this.#break());
    socket.on("close", () => this.#break());
  }

  static async open(port: number): Promise<RespConnection> {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect");
    return new RespConnection(socket);
  }

  /** @returns one response for each command, or undefined when the connection broke. */
  ask(commands: readonly (readonly string[])[]): Promise<readonly unknown[] | undefined> {
    if (this.#broken) return Promise.resolve(undefined);
    return new Promise((done) => {
      this.#waiting = { answersMax: commands.length, answers: [], done };
      this.#socket.write(commands.map(encodeCommand).join(""));
    });
  }

  end(): void {
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    for (const answer of this.#reader.push(chunk)) {
      const waiting = this.#waiting;
      if (waiting === undefined) return;
      waiting.answers.push(answer);
      if (waiting.answers.length < waiting.answersMax) continue;
      this.#waiting = undefined;
      waiting.done(waiting.answers);
    }
  }

  #break(): void {
    this.#broken = true;
    this.#waiting?.done(undefined);
    this.#waiting = undefined;
  }
}

function encodeCommand(words: readonly string[]): string {
  const parts = words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`);
  return `*${words.length}\r\n${parts.join("")}`;
}
