import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const READY_TRIES_MAX = 300;
const READY_POLL_MS = 100;
/** A server that has not exited by then is killed. */
const STOP_MS = 20_000;
const OUTPUT_TAIL_MAX = 2_000;

/** A child process that this benchmark started and will stop. */
export class Started {
  readonly name: string;
  readonly #child: ChildProcess;
  #outputTail = "";

  private constructor(name: string, child: ChildProcess) {
    this.name = name;
    this.#child = child;
    // Also when a signal ends this process.
    process.once("exit", () => child.kill());
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on("data", (chunk: Buffer) => {
        this.#outputTail = (this.#outputTail + String(chunk)).slice(-OUTPUT_TAIL_MAX);
      });
    }
  }

  /** @throws when the program cannot be run at all. */
  static async spawn(program: string, args: readonly string[]): Promise<Started> {
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"] });
    await once(child, "spawn");
    return new Started(program, child);
  }

  get pid(): number {
    const { pid } = this.#child;
    if (pid === undefined) throw new Error(`${this.name} has no process id`);
    return pid;
  }

  /** @throws with the program's output if it exits before it is ready, or times out. */
  async ready(probe: () => Promise<boolean>): Promise<void> {
    for (let tries = 0; tries < READY_TRIES_MAX; tries += 1) {
      if (this.#hasEnded) throw new Error(`${this.name} has ended: ${this.#outputTail}`);
      if (await probe().catch(() => false)) return;
      await sleep(READY_POLL_MS);
    }
    throw new Error(`${this.name} is not ready: ${this.#outputTail}`);
  }

  async stop(): Promise<void> {
    if (this.#hasEnded) return;
    const killer = setTimeout(() => this.#child.kill("SIGKILL"), STOP_MS);
    this.#child.kill("SIGTERM");
    await once(this.#child, "exit");
    clearTimeout(killer);
  }

  get #hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }
}

export async function isOk(url: string): Promise<boolean> {
  const response = await fetch(url, { headers: { connection: "close" } });
  await response.arrayBuffer();
  return response.ok;
}
