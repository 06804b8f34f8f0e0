import { spawn, type ChildProcessWithoutNullStreams } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { PassThrough } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { PROJECT } from "../project.ts";

export const KV_PATH = join(PROJECT, "kv");
const WAIT_TIMEOUT_MS = 60_000;
const POLL_MS = 25;

export interface ProcessResult {
  readonly exitCode: number | null;
  readonly stdout: Buffer;
  readonly stderr: string;
}

interface StartOptions {
  /** A stream stays open until its owner ends it. */
  readonly stdin?: string | Uint8Array | PassThrough;
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** Default: the launcher `./kv`. */
  readonly command?: string;
}

const running = new Set<ChildProcessWithoutNullStreams>();
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/** Runs `kv`, or `options.command`, in a child process, whose output can be read while it runs. */
export class Subprocess {
  readonly child: ChildProcessWithoutNullStreams;
  readonly ended: Promise<ProcessResult>;
  #stdout: Buffer[] = [];
  #stderr = "";

  constructor(argv: readonly string[], options: StartOptions = {}) {
    const { stdin = "", env = {}, cwd, command = KV_PATH } = options;
    const clean = Object.entries(process.env).filter(([name]) => !name.startsWith("KV_"));
    // Also ignore the profiles of the user who runs the tests.
    this.child = spawn(command, argv, {
      cwd,
      env: { ...Object.fromEntries(clean), XDG_CONFIG_HOME: "/nowhere", ...env },
    });
    running.add(this.child);
    this.child.stdout.on("data", (chunk: Buffer) => this.#stdout.push(chunk));
    this.child.stderr.on("data", (chunk: Buffer) => (this.#stderr += chunk.toString()));
    // The process may exit, e.g. on bad arguments, before it reads stdin.
    this.child.stdin.on("error", () => undefined);
    if (stdin instanceof PassThrough) stdin.pipe(this.child.stdin);
    else this.child.stdin.end(stdin);
    this.ended = new Promise((resolve, reject) => {
      // Spawning failed, e.g. because the file does not exist. `close` is then never emitted.
      this.child.once("error", reject);
      this.child.once("close", (exitCode) => {
        running.delete(this.child);
        resolve({ exitCode, stdout: Buffer.concat(this.#stdout), stderr: this.#stderr });
      });
    });
  }

  get stdout(): string {
    return Buffer.concat(this.#stdout).toString();
  }

  get stderr(): string {
    return this.#stderr;
  }

  /** Waits until stdout or stderr matches the pattern. */
  async waitForOutput(pattern: RegExp): Promise<RegExpExecArray> {
    return waitFor(`${String(pattern)} in the output`, () => {
      const match = pattern.exec(this.stdout) ?? pattern.exec(this.stderr);
      if (match === null && this.child.exitCode !== null) {
        throw new Error(`kv ended without ${String(pattern)}:\n${this.stdout}${this.stderr}`);
      }
      return match ?? undefined;
    });
  }
}

/** Runs `kv`, or `options.command`, in a child process until it exits. */
export function kv(argv: readonly string[], options: StartOptions = {}): Promise<ProcessResult> {
  return new Subprocess(argv, options).ended;
}

/** Polls until `poll` returns anything but undefined, and returns that. @throws after a timeout */
export async function waitFor<T>(
  what: string,
  poll: () => Promise<T | undefined> | T | undefined,
): Promise<T> {
  const deadline = performance.now() + WAIT_TIMEOUT_MS;
  for (;;) {
    const value = await poll();
    if (value !== undefined) return value;
    if (performance.now() > deadline) throw new Error(`timed out waiting for ${what}`);
    await sleep(POLL_MS);
  }
}
