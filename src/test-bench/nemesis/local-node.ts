import { spawn, type ChildProcess } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** Longer than a node takes to drain. */
export const STOP_TIMEOUT_MS = 15_000;
const READY_TIMEOUT_MS = 60_000;
const POLL_MS = 25;
const POLL_TIMEOUT_MS = 1_000;

export interface ExitStatus {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** Why the process could not be started. */
  readonly error?: Error;
}

export interface StartOptions {
  /** They apply to this start alone. A variable set to undefined is removed. */
  readonly env?: Readonly<Record<string, string | undefined>>;
}

interface Launch {
  readonly program: string;
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** The output goes to stderr instead of the log file. */
  readonly verbose?: boolean;
  /** Runs after the exit, and before `ended` resolves. */
  readonly cleanUp: (pid: number | undefined, status: ExitStatus) => Promise<void>;
}

/** A node in a child process, across restarts: one of `kv dev`, or of a test. It stops when this process exits. */
export abstract class LocalNode<Options extends StartOptions = StartOptions> {
  readonly id: string;
  readonly url: string;
  /** The data directory. */
  abstract readonly data: string;
  /** Whether the process may exit at any time, because its database is corrupt. */
  mayExit = false;
  readonly #logFile: string;
  #child: ChildProcess | undefined;
  #ended: Promise<ExitStatus> = Promise.resolve({ code: null, signal: null });

  constructor({ id, url, logFile }: Readonly<Record<"id" | "url" | "logFile", string>>) {
    this.id = id;
    this.url = url;
    this.#logFile = logFile;
  }

  /** Only after its process has exited. It calls `spawn`. */
  abstract start(options?: Options): void;

  /** Marks the exit of the current process as expected. */
  expectExit?(): void;

  protected spawn({ program, args, env, verbose, cleanUp }: Launch): ChildProcess {
    const log = openSync(this.#logFile, "a");
    try {
      const out = verbose === true ? 2 : log;
      // The IPC channel closes when this process exits, which tells the child to stop. It is detached, so that Ctrl-C
      // reaches it once, through this process, and not also from the terminal.
      const child = spawn(program, args, {
        env,
        detached: true,
        stdio: ["ignore", out, out, "ipc"],
      });
      this.#ended = exitOf(child).then((status) => cleanUp(child.pid, status).then(() => status));
      return (this.#child = child);
    } finally {
      closeSync(log);
    }
  }

  /** That of the most recent process; undefined if none could be started. */
  get pid(): number | undefined {
    return this.#child?.pid;
  }

  get running(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }

  /** Resolves when the most recently started process has exited. */
  ended(): Promise<ExitStatus> {
    return this.#ended;
  }

  signal(signal: NodeJS.Signals): void {
    this.#child?.kill(signal);
  }

  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.#ended;
  }

  pause(): void {
    this.signal("SIGSTOP");
  }

  resume(): void {
    this.signal("SIGCONT");
  }

  /** Shuts the process down, if it runs, and kills it if that takes too long. */
  async stop(): Promise<ExitStatus> {
    this.signal("SIGTERM");
    // A paused process handles SIGTERM only after SIGCONT.
    this.resume();
    using _ = setTimeout(() => this.signal("SIGKILL"), STOP_TIMEOUT_MS);
    return await this.#ended;
  }

  /** Stops it, starts it on the same data directory and ports, and waits until it is ready. */
  async restart(options?: Options): Promise<void> {
    await this.stop();
    this.start(options);
    await this.waitReady();
  }

  /** @throws if the process exits first, or the time is up */
  async waitReady(timeoutMs = READY_TIMEOUT_MS): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    while (!(await isReady(this.url))) {
      if (!this.running)
        throw new Error(`${this.id} ${exitText(await this.#ended)} before it was ready`);
      if (performance.now() > deadline)
        throw new Error(`${this.id} was not ready within ${timeoutMs / 1_000} s`);
      await sleep(POLL_MS);
    }
  }

  /** The output of all its processes so far. */
  log(): string {
    return existsSync(this.#logFile) ? readFileSync(this.#logFile, "utf8") : "";
  }
}

export function exitOf(child: ChildProcess): Promise<ExitStatus> {
  return new Promise((resolve) => {
    child.once("error", (error) => resolve({ code: null, signal: null, error }));
    child.once("exit", (code, signal) => resolve({ code, signal }));
  });
}

export function exitText({ code, signal, error }: ExitStatus): string {
  if (error !== undefined) return `could not be started: ${error.message}`;
  return signal === null ? `exited with code ${code}` : `was terminated by ${signal}`;
}

function isReady(url: string): Promise<boolean> {
  const signal = AbortSignal.timeout(POLL_TIMEOUT_MS);
  return fetch(`${url}/readyz`, { headers: { connection: "close" }, signal })
    .then((response) => response.arrayBuffer().then(() => response.ok))
    .catch(() => false);
}
