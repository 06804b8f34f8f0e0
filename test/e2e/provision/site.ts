// Follows the manual on machines, under load. They have no systemd, so `kv install` runs against a `FakeMachine`, and
// each node is served from the /etc/quorate that it writes there.
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { vi } from "vitest";
import { documentedScripts } from "../../support/manual.ts";
import { PROJECT } from "../../support/project.ts";
import { FakeMachine } from "../../unit/cli/install/fake-machine.ts";
import type { Machines } from "./machines.ts";

export const WAIT = { timeout: 120_000, interval: 500 };
const ROUNDS_MAX = 200;

/** An application with the client's defaults. It loads app-ca.pem again when the file `reload` appears. */
const LOAD = `import { existsSync, readFileSync, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { KvClient } from "${PROJECT}/dist/client/client.mjs";
const endpoints = process.argv.slice(2).map((n) => "https://10.0.0." + n + ":7080");
const open = () => new KvClient({ endpoints, ca: readFileSync("app-ca.pem", "utf8"), token: readFileSync("shop.token", "utf8").trim() });
const [clients, failures] = [[open()], []];
let calls = 0;
await Promise.all(["lww", "siblings", "strong"].map(async (bucket) => {
  for (let n = 0; !existsSync("stop"); n += 1, calls += 2) {
    if (existsSync("reload")) { clients.unshift(open()); rmSync("reload"); }
    const [client] = clients;
    try {
      await client.put("k" + n, "v" + n, { bucket });
      if ((await client.get("k" + n, { bucket }))?.text() !== "v" + n) failures.push("lost k" + n);
    } catch (error) { failures.push(String(error)); }
    await sleep(50);
  }
}));
console.log(JSON.stringify({ calls, failures }));
await Promise.all(clients.map((client) => client.close()));`;

export class Site {
  /** The ids of the nodes, in the order of their restarts. */
  readonly restarts: string[] = [];
  readonly #machines: Machines;
  /** By host. */
  readonly #systems = new Map<string, { readonly id: string; readonly system: FakeMachine }>();

  constructor(machines: Machines) {
    this.#machines = machines;
  }

  /** Installs three nodes, and creates the application's buckets and user. */
  async install(initFlags = ""): Promise<void> {
    const [init = "", ...others] = documentedScripts("operate/install.md", "Three machines");
    await this.follow(`${init.trim()} ${initFlags}\n${others.join("")}`);
    await this.#machines
      .run(`for mode in lww siblings strong; do kv bucket create $mode --mode $mode --blind-writes overwrite; done
      kv user add shop --role writer --all-buckets > shop.token; cp prod/ca.pem app-ca.pem`);
  }

  /** Calls the machines with these numbers until the file `stop` appears. @returns the calls and failures, as JSON */
  load(numbers: readonly number[]): Promise<string> {
    writeFileSync(join(this.#machines.home, "load.mjs"), LOAD);
    return this.#machines.run(`node load.mjs ${numbers.join(" ")}`).catch(String);
  }

  /**
   * Runs the first command, and then only what it prints.
   * @param proceeds is called with each output before its steps run
   * @returns the kinds of command that it took
   */
  async rotate(
    first: string,
    proceeds: (printed: string) => Promise<boolean> | boolean = () => true,
  ): Promise<ReadonlySet<string>> {
    const commands = new Set(["kv rotate"]);
    let command = first.replace(/#.*/, "").trim();
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const printed = await this.#machines.run(`${command} || [ $? = 9 ]`);
      if (!(await proceeds(printed))) return commands;
      if (printed.includes("--clients-ready")) await this.giveCaToClients();
      command = /kv rotate prod.*/.exec(printed)?.[0] ?? command;
      for (const line of printed.split("\n").slice(1)) {
        if (/^\s*(#|kv rotate|$)/.test(line)) continue;
        commands.add(/kv install|systemctl restart|kv user rm/.exec(line)?.[0] ?? line);
        await this.follow(line);
      }
      if (printed.startsWith("done")) return commands;
    }
    throw new Error("the rotation does not end");
  }

  async giveCaToClients(): Promise<void> {
    await this.#machines.run("cp prod/ca.pem app-ca.pem; touch reload");
    await vi.waitUntil(() => !existsSync(join(this.#machines.home, "reload")), WAIT);
  }

  async follow(script: string): Promise<void> {
    for (const command of script.trim().split(/\n| && /)) {
      const [host = ""] = /10\.0\.0\.\d/.exec(command) ?? [];
      const id = /kv install (\w+)/.exec(command)?.[1];
      if (id !== undefined) await this.#install(host, id);
      else if (command.includes("systemctl restart")) await this.#restart(host);
      else if (command.includes("# repeat until"))
        await vi.waitFor(() => this.#machines.run(command), WAIT);
      else await this.#machines.run(command.replace("/etc/quorate", () => this.folder(host)));
    }
  }

  /** The secrets, keys and CAs on the machines. */
  installed(): readonly string[] {
    const names = ["secret", "secret-former", "node.key", "ca.pem"];
    return [...this.#systems.keys()]
      .flatMap((host) => names.map((name) => join(this.folder(host), name)))
      .filter(existsSync)
      .map((file) => readFileSync(file, "utf8").trim());
  }

  /** The machine's /etc/quorate. */
  folder(host: string): string {
    return join(this.#systems.get(host)?.system.root ?? "/nowhere", "etc/quorate");
  }

  async #install(host: string, id: string): Promise<void> {
    const isNew = !this.#systems.has(host);
    const system = this.#systems.get(host)?.system ?? new FakeMachine();
    this.#systems.set(host, { id, system });
    // The checks of addresses and ports would run outside the machine's namespace.
    system.service.ActiveState = "active";
    const source = join(this.#machines.home, "..", host, id);
    await system.install({ source, skipCheck: "address" });
    rmSync(source, { recursive: true });
    if (isNew) await this.#start(host);
  }

  async #start(host: string): Promise<void> {
    const serve = `kv serve ${this.folder(host)} --data data >> log 2>&1 & echo $! > pid`;
    await this.#machines.run(`ssh ${host} '${serve}'`);
  }

  async #restart(host: string): Promise<void> {
    const id = this.#systems.get(host)?.id ?? host;
    const verdict = await this.#machines.run(`kv member ok-to-stop ${id}`);
    if (verdict !== `ok to stop ${id}\n`) throw new Error(`unexpected advice: ${verdict}`);
    this.restarts.push(id);
    const stop =
      "kill $(cat pid); while grep -qs serve /proc/$(cat pid)/cmdline; do sleep 0.1; done";
    await this.#machines.run(`ssh ${host} '${stop}'`);
    await this.#start(host);
  }
}
