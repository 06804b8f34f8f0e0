import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { commandOf } from "../../../src/cli/dev/process-command.ts";
import { freeBasePort } from "./free-ports.ts";
import { Subprocess } from "./real-kv.ts";

export const DEV_IDS = ["n1", "n2", "n3"];

/** A real three-node `kv dev`, with its own directory and ports. */
export class DevCluster implements AsyncDisposable {
  /** The working directory. The data is in its subdirectory `data`. */
  readonly home: string;
  readonly port: number;
  kv: Subprocess;
  /** The pids of the nodes, which a failed test must not leave running. */
  nodes: readonly number[] = [];

  private constructor(home: string, port: number) {
    this.home = home;
    this.port = port;
    this.kv = this.start();
  }

  static async open(): Promise<DevCluster> {
    const home = await mkdtemp(join(tmpdir(), "quorate-dev-"));
    const run = new DevCluster(home, await freeDevPort());
    await run.#ready();
    return run;
  }

  /** Starts another `kv dev` in the same directory. */
  start(...flags: string[]): Subprocess {
    const argv = ["dev", "--port", String(this.port), "--data", "data", ...flags];
    return new Subprocess(argv, { cwd: this.home });
  }

  /** Restarts the cluster unless all of its nodes are serving. */
  async ensureServing(): Promise<void> {
    if (!(await this.areServing()).includes(false)) return;
    await this.end();
    this.kv = this.start();
    await this.#ready();
  }

  async #ready(): Promise<void> {
    await this.kv.waitForOutput(/is ready[^]*Ctrl-C/);
    this.nodes = await Promise.all(DEV_IDS.map((id) => this.pidOf(id)));
  }

  async pidOf(id: string): Promise<number> {
    return Number(await readFile(join(this.home, "data", `${id}.pid`), "utf8"));
  }

  url(index: number): string {
    return `http://127.0.0.1:${this.port + index}`;
  }

  isServing(index: number): Promise<boolean> {
    return fetch(`${this.url(index)}/readyz`, { signal: AbortSignal.timeout(5_000) }).then(
      ({ ok }) => ok,
      () => false,
    );
  }

  areServing(): Promise<readonly boolean[]> {
    return Promise.all([0, 1, 2].map((index) => this.isServing(index)));
  }

  async end(): Promise<void> {
    this.kv.child.kill("SIGTERM");
    await this.kv.ended;
    for (const pid of this.nodes) killIfCommandMatches(pid, this.home);
    // Any node that still has a pid file was started by hand.
    for (const id of DEV_IDS)
      killIfCommandMatches(await this.pidOf(id).catch(() => 0), `${id}.json`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.end();
    await rm(this.home, { recursive: true, force: true });
  }
}

/** A `--port` for `kv dev` at which the client and peer ports of three nodes per site are free. */
export function freeDevPort(sites = 1): Promise<number> {
  const offsets = Array.from({ length: 2 * sites }, (_, range) =>
    [0, 1, 2].map((n) => 100 * range + n),
  ).flat();
  return freeBasePort(offsets);
}

/** @param mark text that the process's command line must contain, which guards against pid reuse */
export function killIfCommandMatches(pid: number, mark: string): void {
  if (commandOf(pid)?.includes(mark) === true) process.kill(pid, "SIGKILL");
}
