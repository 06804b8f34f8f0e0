import { execFile, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { OWNER_VARIABLE } from "../processes/cluster-node.ts";
import { folderPrefix } from "../processes/leftovers.ts";
import { attempt } from "../processes/run.ts";
import { PROJECT } from "../project.ts";
import { NGINX } from "./proxy-programs.ts";
import { applyEdit, proxyConfig, type Edit, type ProxyOptions } from "./proxy.ts";

/** The port in nginx.conf and keepalived.conf. Each machine has its own network namespace, so it is free. */
export const PROXY_PORT = 8080;

export interface ProxyMachineOptions {
  /** The command prefix that runs a program in the machine's network namespace. */
  readonly wrap: readonly string[];
  /** The address of the other machine. */
  readonly peer: string;
  readonly virtualAddress: string;
  readonly upstreams: ProxyOptions["upstreams"];
}

/** nginx and keepalived with the shipped configurations, in a network namespace. */
export class ProxyMachine implements AsyncDisposable {
  readonly #options: ProxyMachineOptions;
  readonly #folder = mkdtempSync(folderPrefix("test"));
  readonly #exits: Promise<unknown>[] = [];
  readonly #keepalived: ChildProcess;
  #proxy: ChildProcess;
  /** The output of both programs. */
  log = "";

  constructor(options: ProxyMachineOptions) {
    this.#options = options;
    chmodSync(this.#folder, 0o755); // nginx's workers run as nobody
    writeFileSync(
      join(this.#folder, "nginx.conf"),
      proxyConfig(NGINX, { upstreams: options.upstreams }),
    );
    const conf = this.#install("deploy/keepalived/keepalived.conf", "keepalived.conf", [
      ["192.0.2.12 ", 1, `${options.peer} `],
      ["192.0.2.10/", 1, `${options.virtualAddress}/`],
    ]);
    this.#proxy = this.#spawnProxy();
    this.#keepalived = this.#spawn("keepalived", [
      "--dont-fork",
      "--log-console",
      "--no-syslog",
      "--vrrp",
      `--use-file=${conf}`,
      `--pid=${join(this.#folder, "keepalived.pid")}`,
      `--vrrp_pid=${join(this.#folder, "vrrp.pid")}`,
    ]);
  }

  async hasVirtualAddress(): Promise<boolean> {
    const addresses = await this.#run("ip", "-brief", "address", "show", "eth0");
    return addresses.includes(` ${this.#options.virtualAddress}/`);
  }

  /** Signals nginx's master and its workers. */
  signalProxy(signal: NodeJS.Signals): void {
    signalGroup(this.#proxy, signal);
  }

  restartProxy(): void {
    this.signalProxy("SIGKILL");
    this.#proxy = this.#spawnProxy();
  }

  /** Takes the link down first, so that neither a TCP reset nor a last advertisement leaves the machine. */
  async powerOff(): Promise<void> {
    await this.#run("ip", "link", "set", "eth0", "down");
    this.#killAll();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#killAll();
    await Promise.all(this.#exits);
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #killAll(): void {
    signalGroup(this.#keepalived, "SIGKILL");
    signalGroup(this.#proxy, "SIGKILL");
  }

  #install(shipped: string, name: string, edits: readonly Edit[]): string {
    const file = join(this.#folder, name);
    writeFileSync(file, edits.reduce(applyEdit, readFileSync(join(PROJECT, shipped), "utf8")));
    return file;
  }

  #spawnProxy(): ChildProcess {
    return this.#spawn(NGINX.program, NGINX.args(this.#folder, "nginx.conf"));
  }

  #spawn(program: string, args: readonly string[]): ChildProcess {
    const [command = program, ...rest] = [...this.#options.wrap, program, ...args];
    const child = spawn(command, rest, {
      detached: true,
      stdio: ["ignore", "ignore", "pipe"],
      env: { ...process.env, [OWNER_VARIABLE]: String(process.pid) },
    });
    child.stderr.setEncoding("utf8").on("data", (text: string) => (this.log += text));
    this.#exits.push(once(child, "close"));
    return child;
  }

  /** Asynchronous, so that a load in this process keeps running. */
  async #run(program: string, ...args: readonly string[]): Promise<string> {
    const [command = program, ...rest] = [...this.#options.wrap, program, ...args];
    return (await promisify(execFile)(command, rest)).stdout;
  }
}

function signalGroup({ pid, exitCode, signalCode }: ChildProcess, signal: NodeJS.Signals): void {
  if (pid === undefined || exitCode !== null || signalCode !== null) return;
  attempt(() => process.kill(-pid, signal));
}
