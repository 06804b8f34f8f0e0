import type { ChildProcess } from "node:child_process";
import { readFile } from "node:fs/promises";
import type { DevNode } from "./dev-node.ts";
import type { FromNode, ToNode } from "./messages.ts";

const LAST_LINES = 5;

/** How a process ended, in words. */
export type Ending = string;

/** One process of a node of `kv dev`: its messages, and its part of the log. */
export class NodeProcess {
  readonly about: DevNode;
  readonly ended: Promise<Ending>;
  /** Resolves when the node accepts requests, including control requests for `kv dev`. */
  readonly serving: Promise<void>;
  readonly #child: ChildProcess;
  readonly #logBegin: number;
  #isServing = false;
  #hasJoined = false;

  constructor(about: DevNode, child: ChildProcess, ended: Promise<Ending>, logBegin: number) {
    this.about = about;
    this.#child = child;
    this.#logBegin = logBegin;
    this.ended = ended;
    this.serving = new Promise((resolve) => {
      this.onMessage(({ kind }) => {
        if (kind === "joined") this.#hasJoined = true;
        if (kind !== "serving") return;
        this.#isServing = true;
        resolve();
      });
    });
  }

  get isServing(): boolean {
    return this.#isServing;
  }

  /** Whether the node has responded to a `probe` message. */
  get hasJoined(): boolean {
    return this.#hasJoined;
  }

  onMessage(listener: (message: FromNode) => void): void {
    this.#child.on("message", (message) => listener(message as FromNode));
  }

  send(message: ToNode): void {
    // The child may be exiting, so send errors are ignored.
    this.#child.send(message, () => undefined);
  }

  lastLines(): Promise<readonly string[]> {
    return lastLinesOf(this.about.logFile, this.#logBegin);
  }
}

export async function lastLinesOf(logFile: string, fromByte: number): Promise<readonly string[]> {
  const log = await readFile(logFile).catch(() => Buffer.alloc(0));
  const lines = log.subarray(fromByte).toString("utf8").trimEnd().split("\n");
  return lines.slice(-LAST_LINES).filter((line) => line !== "");
}
