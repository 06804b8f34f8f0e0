import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { OWNER_VARIABLE } from "../../support/processes/cluster-node.ts";
import { folderPrefix, removeFolder } from "../../support/processes/leftovers.ts";
import { waitFor } from "../../support/processes/real-kv.ts";

const LOG_TAIL = 2_000;

interface Server {
  readonly name: string;
  readonly child: ChildProcess;
  readonly exited: Promise<unknown>;
}

/** The processes of another store's cluster, and their temporary data. */
export class Servers {
  readonly #logs: string;
  readonly #data = mkdtempSync(folderPrefix("test"));
  readonly #servers: Server[] = [];
  readonly #kill = (): void => {
    for (const { child } of this.#servers) child.kill("SIGKILL");
  };

  /** @param logs the directory for each server's `NAME.log` */
  constructor(logs: string) {
    this.#logs = logs;
    process.once("exit", this.#kill);
  }

  /** Creates the server's working directory. */
  directory(name: string): string {
    const path = join(this.#data, name);
    mkdirSync(path, { recursive: true });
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

  async stop(): Promise<void> {
    process.off("exit", this.#kill);
    this.#kill();
    await Promise.all(this.#servers.map(({ exited }) => exited));
    removeFolder(this.#data);
  }

  #logFile(name: string): string {
    return join(this.#logs, `${name}.log`);
  }
}
