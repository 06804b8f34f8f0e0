import { spawn, type ChildProcess } from "node:child_process";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync } from "node:fs";
import { join, resolve as absolute } from "node:path";
import process from "node:process";
import { OWNER_VARIABLE } from "../processes/cluster-node.ts";
import { folderPrefix, removeFolder } from "../processes/leftovers.ts";
import { waitFor } from "../processes/real-kv.ts";

const LOG_TAIL = 2_000;

interface Server {
  readonly name: string;
  readonly child: ChildProcess;
  readonly exited: Promise<unknown>;
}

/** Both default to a temporary directory, which `stop` removes. */
interface Directories {
  /** For each server's `NAME.log`. */
  readonly logs?: string;
  /** For each server's working directory, `NAME`. */
  readonly data?: string | undefined;
}

/** The processes of another store's cluster. */
export class Servers {
  readonly #logs: string;
  readonly #data: string;
  readonly #temporary = mkdtempSync(folderPrefix("test"));
  readonly #servers: Server[] = [];
  readonly #kill = (): void => {
    for (const { child } of this.#servers) child.kill("SIGKILL");
  };

  private constructor({ logs, data }: Directories) {
    this.#logs = logs ?? this.#temporary;
    this.#data = absolute(data ?? this.#temporary);
    process.once("exit", this.#kill);
  }

  /** Runs `start`. If it fails, the servers that it has started are stopped. */
  static async launch<T>(
    directories: Directories,
    start: (servers: Servers) => Promise<T>,
  ): Promise<T & { stop(): Promise<void> }> {
    const servers = new Servers(directories);
    try {
      return { ...(await start(servers)), stop: () => servers.#stop() };
    } catch (error) {
      await servers.#stop();
      throw error;
    }
  }

  get pids(): readonly number[] {
    return this.#servers.flatMap(({ child }) => child.pid ?? []);
  }

  /** Creates the server's working directory. */
  directory(name: string): string {
    const path = join(this.#data, name);
    mkdirSync(path, { recursive: true, mode: 0o700 });
    return path;
  }

  start(name: string, [program = "", ...args]: readonly string[]): void {
    const log = openSync(this.#logFile(name), "a");
    const child = spawn(program, args, {
      cwd: this.directory(name),
      stdio: ["ignore", log, log],
      // The developer's ETCD_ and proxy variables must not change what is tested.
      env: { PATH: process.env["PATH"], [OWNER_VARIABLE]: String(process.pid) },
    });
    closeSync(log);
    const exited = new Promise((resolve) => child.once("exit", resolve).once("error", resolve));
    this.#servers.push({ name, child, exited });
  }

  /** Polls until `isMet` resolves to true. @throws if a server exits first, or after a minute. */
  async until(what: string, isMet: () => Promise<boolean>): Promise<void> {
    await waitFor(what, async () => {
      const dead = this.#servers.find(({ child }) => (child.exitCode ?? child.signalCode) !== null);
      if (dead === undefined) return (await isMet().catch(() => false)) || undefined;
      const log = readFileSync(this.#logFile(dead.name), "utf8");
      throw new Error(`${dead.name} has exited:\n${log.slice(-LOG_TAIL)}`);
    });
  }

  async #stop(): Promise<void> {
    process.off("exit", this.#kill);
    this.#kill();
    await Promise.all(this.#servers.map(({ exited }) => exited));
    removeFolder(this.#temporary);
  }

  #logFile(name: string): string {
    return join(this.#logs, `${name}.log`);
  }
}
