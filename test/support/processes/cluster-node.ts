import { existsSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../../src/core/errors.ts";
import {
  LocalNode,
  STOP_TIMEOUT_MS,
  type ExitStatus,
  type StartOptions as LocalStartOptions,
} from "../../../src/test-bench/nemesis/local-node.ts";

const READY_TIMEOUT_MS = 30_000;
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
export interface StartOptions extends LocalStartOptions {
  /** Replaces the node's default wrapper command. */
  readonly wrap?: readonly string[];
  /** Replaces the client address. The node's `url` stays as it was. */
  readonly listen?: string;
  /** These follow the node's own flags, and so override them. */
  readonly flags?: readonly string[];
}

/** A node of a test. It may run under a wrapper, and as any release. */
export class ClusterNode extends LocalNode<StartOptions> {
  readonly data: string;
  readonly #options: ClusterNodeOptions;
  #isExitExpected = false;
  /** Called when the node's process exits, with whether the exit was expected. */
  onExit: (status: ExitStatus, how: { readonly expected: boolean }) => void = () => undefined;

  constructor(options: ClusterNodeOptions) {
    super(options);
    this.data = options.data;
    this.#options = options;
  }

  override get pid(): number {
    const pid = super.pid;
    if (pid === undefined) throw new Error(`${this.id} was never started`);
    return pid;
  }

  get peerAddress(): string | undefined {
    return this.#options.flags.find((_, at, flags) => flags[at - 1] === "--peer-listen");
  }

  start({
    env = {},
    wrap = this.#options.wrap,
    listen,
    flags: extra = [],
  }: StartOptions = {}): void {
    const { execArgv, flags } = this.#options;
    const main = this.#options.main();
    if (!existsSync(main)) throw new Error(`${main} is missing: npm run setup`);
    const [program = process.execPath, ...args] = [
      ...wrap,
      process.execPath,
      ...execArgv,
      main,
      "serve",
      ...flags.map((flag, at) => (flags[at - 1] === "--listen" ? (listen ?? flag) : flag)),
      ...extra,
    ];
    const { pid } = this.spawn({
      program,
      args,
      env: {
        ...withoutKvVariables(process.env),
        [OWNER_VARIABLE]: String(process.pid),
        ...this.#options.env,
        ...env,
      },
      cleanUp: async (group, status) => {
        if (group === undefined) return;
        await groupEnded(group);
        groups.delete(group);
        this.onExit(status, { expected: this.#isExitExpected || this.mayExit });
      },
    });
    this.#isExitExpected = false;
    if (pid !== undefined) groups.add(pid);
  }

  /** Signals the whole process group, because the node may run under a wrapper. */
  override signal(signal: NodeJS.Signals): void {
    if (!this.running) return;
    if (signal === "SIGKILL" || signal === "SIGTERM") this.expectExit();
    signalGroup(this.pid, signal);
  }

  override expectExit(): void {
    this.#isExitExpected = true;
  }

  /** A failure shows the end of the log. */
  override waitReady(timeoutMs = READY_TIMEOUT_MS): Promise<void> {
    return super.waitReady(timeoutMs).catch((cause: unknown) => {
      throw new Error(`${messageOf(cause)}\n${this.log().slice(-LOG_TAIL)}`, { cause });
    });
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
async function groupEnded(group: number): Promise<void> {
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

/** A KV_ variable of the developer's shell must not change what is tested. */
function withoutKvVariables(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith("KV_")));
}
