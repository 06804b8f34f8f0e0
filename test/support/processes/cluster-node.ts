import { spawn, type ChildProcess } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const READY_TIMEOUT_MS = 30_000;
/** Longer than a node takes to drain. */
const STOP_TIMEOUT_MS = 15_000;
const POLL_MS = 25;
const LOG_TAIL = 4_000;

/**
 * Marks a node's processes as owned by this process. `setup` in leftovers.ts kills those whose
 * owner is dead.
 */
export const OWNER_VARIABLE = "QUORATE_TEST_OWNER";

/** Process groups to kill when this process exits, for whatever reason. */
const groups = new Set<number>();
process.on("exit", () => {
  for (const group of groups) signalGroup(group, "SIGKILL");
});

export interface ClusterNodeOptions {
  readonly id: string;
  readonly url: string;
  /** The data directory. */
  readonly data: string;
  /** The arguments after `kv serve`. */
  readonly flags: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Command before `node`, e.g. `faketime("+60s")`. */
  readonly wrap: readonly string[];
  /** Returns the script that `node` runs. Called at each start. */
  readonly main: () => string;
  /** Additional flags for `node` itself. */
  readonly execArgv: readonly string[];
  readonly logFile: string;
}

/** Overrides for a single start. */
export interface StartOptions {
  /** A variable set to undefined is removed, even if the node's defaults include it. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Replaces the node's default wrapper command. */
  readonly wrap?: readonly string[];
  /** Replaces the client address. The node's `url` stays as it was. */
  readonly listen?: string;
  /** These follow the node's own flags, and so override them. */
  readonly flags?: readonly string[];
}

export interface ExitStatus {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** One node, run in its own process group. It can be restarted after its process exits. */
export class ClusterNode {
  readonly id: string;
  readonly url: string;
  readonly data: string;
  readonly #options: ClusterNodeOptions;
  #child: ChildProcess | undefined;
  #ended: Promise<ExitStatus> = Promise.resolve({ code: null, signal: null });
  #isExitExpected = false;
  /** Whether the process may exit at any time, because its database is corrupt. */
  mayExit = false;
  /** Called when the node's process exits, with whether the exit was expected. */
  onExit: (status: ExitStatus, how: { readonly expected: boolean }) => void = () => undefined;

  constructor(options: ClusterNodeOptions) {
    this.id = options.id;
    this.url = options.url;
    this.data = options.data;
    this.#options = options;
  }

  get pid(): number {
    const pid = this.#child?.pid;
    if (pid === undefined) throw new Error(`${this.id} was never started`);
    return pid;
  }

  get peerAddress(): string | undefined {
    return this.#options.flags.find((_, at, flags) => flags[at - 1] === "--peer-listen");
  }

  get running(): boolean {
    const child = this.#child;
    return child !== undefined && child.exitCode === null && child.signalCode === null;
  }

  /** Resolves when the most recently started process has exited. */
  ended(): Promise<ExitStatus> {
    return this.#ended;
  }

  start({
    env = {},
    wrap = this.#options.wrap,
    listen,
    flags: extra = [],
  }: StartOptions = {}): void {
    const { execArgv, flags, logFile } = this.#options;
    const main = this.#options.main();
    if (!existsSync(main)) throw new Error(`${main} is missing: npm run setup`);
    const [command = process.execPath, ...args] = [
      ...wrap,
      process.execPath,
      ...execArgv,
      main,
      "serve",
      ...flags.map((flag, at) => (flags[at - 1] === "--listen" ? (listen ?? flag) : flag)),
      ...extra,
    ];
    const log = openSync(logFile, "a");
    // Nothing is sent over the IPC channel. It lets the node shut down when this process dies.
    const child = spawn(command, args, {
      detached: true,
      stdio: ["ignore", log, log, "ipc"],
      env: {
        ...withoutKvVariables(process.env),
        [OWNER_VARIABLE]: String(process.pid),
        ...this.#options.env,
        ...env,
      },
    });
    closeSync(log);
    this.#child = child;
    this.#isExitExpected = false;
    const group = child.pid;
    if (group !== undefined) groups.add(group);
    this.#ended = new Promise((resolve) => {
      child.once("error", () => resolve({ code: null, signal: null }));
      child.once("exit", (code, signal) => {
        void groupEnded(group).then(() => {
          if (group !== undefined) groups.delete(group);
          this.onExit({ code, signal }, { expected: this.#isExitExpected || this.mayExit });
          resolve({ code, signal });
        });
      });
    });
  }

  /** Signals the whole process group, because the node may run under a wrapper. */
  signal(signal: NodeJS.Signals): void {
    if (!this.running) return;
    if (signal === "SIGKILL" || signal === "SIGTERM") this.expectExit();
    signalGroup(this.pid, signal);
  }

  /** Marks the exit of the current process as expected. */
  expectExit(): void {
    this.#isExitExpected = true;
  }

  /** Sends SIGKILL and waits for the exit. */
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

  /** Sends SIGTERM, then SIGKILL. @returns how the process exited. */
  async stop(): Promise<ExitStatus> {
    this.resume();
    this.signal("SIGTERM");
    const timer = new AbortController();
    const timeout = sleep(STOP_TIMEOUT_MS, undefined, { signal: timer.signal }).catch(
      () => undefined,
    );
    await Promise.race([this.#ended, timeout]);
    timer.abort();
    await this.kill();
    return this.#ended;
  }

  /**
   * Stops the node if it is running, starts it on the same data directory and ports, and waits
   * until it is ready.
   */
  async restart(options: StartOptions = {}): Promise<void> {
    // Wait for a process that was just killed, or stop one that is still running.
    await this.stop();
    this.start(options);
    await this.waitReady();
  }

  /** Polls /readyz. */
  async waitReady(timeoutMs = READY_TIMEOUT_MS): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    while (!(await isReady(this.url))) {
      if (!this.running)
        throw new Error(`${this.id} ended before it was ready\n${this.#logTail()}`);
      if (performance.now() > deadline) {
        throw new Error(`${this.id} is not ready after ${timeoutMs} ms\n${this.#logTail()}`);
      }
      await sleep(POLL_MS);
    }
  }

  /** The output of all of the node's processes so far. */
  log(): string {
    return existsSync(this.#options.logFile) ? readFileSync(this.#options.logFile, "utf8") : "";
  }

  #logTail(): string {
    return this.log().slice(-LOG_TAIL);
  }
}

function signalGroup(group: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-group, signal);
  } catch {
    // The process has already exited.
  }
}

/**
 * A wrapper such as faketime exits immediately on a signal, while the node is still shutting down.
 */
async function groupEnded(group: number | undefined): Promise<void> {
  if (group === undefined) return;
  const deadline = performance.now() + STOP_TIMEOUT_MS;
  while (groupExists(group)) {
    if (performance.now() > deadline) signalGroup(group, "SIGKILL");
    await sleep(POLL_MS);
  }
}

function groupExists(group: number): boolean {
  try {
    return process.kill(-group, 0);
  } catch {
    return false;
  }
}

async function isReady(url: string): Promise<boolean> {
  try {
    const response = await fetch(`${url}/readyz`, {
      headers: { connection: "close" },
      signal: AbortSignal.timeout(1_000),
    });
    await response.arrayBuffer();
    return response.ok;
  } catch {
    return false;
  }
}

/** A KV_ variable of the developer's shell must not change what is tested. */
function withoutKvVariables(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith("KV_")));
}
