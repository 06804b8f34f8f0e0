// Follows the manual on three machines, under load. They have no systemd, so `kv install` runs against a `FakeMachine`,
// and each node is served from the /etc/quorate that it writes there.
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { needsNetwork } from "../../jepsen-like/nemesis/network.ts";
import { documentedScripts } from "../../support/manual.ts";
import { needs } from "../../support/needs.ts";
import { PROJECT } from "../../support/project.ts";
import { FakeMachine } from "../../unit/cli/install/fake-machine.ts";
import { Machines } from "./machines.ts";

const WAIT = { timeout: 120_000, interval: 500 };
const IDS = ["n1", "n2", "n3"];
const ROUNDS_MAX = 200;

/** An application with the client's defaults. It loads app-ca.pem again when the file `reload` appears. */
const LOAD = `import { existsSync, readFileSync, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { KvClient } from "${PROJECT}/dist/client/client.mjs";
const endpoints = [1, 2, 3].map((n) => "https://10.0.0." + n + ":7080");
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

test.skipIf(!needs("openssl") || !needsNetwork())(
  "no call fails while a deleted directory is rebuilt, and the secret and the CA are rotated",
  { timeout: 900_000 },
  async () => {
    using machines = new Machines(PROJECT);
    const site = new Site(machines);
    const [init = "", installs = ""] = documentedScripts("operate/install.md", "Three machines");
    await site.follow(`${init.trim()} --names kv.test\n${installs}`);
    for (const id of IDS) await site.start(id);
    await vi.waitFor(() => machines.run("kv status"), WAIT);
    await machines.run(`for mode in lww siblings strong; do kv bucket create $mode --mode $mode; done
      kv user add shop --role writer > shop.token; cp prod/ca.pem app-ca.pem; cp -r prod first`);
    writeFileSync(join(machines.home, "load.mjs"), LOAD);
    const load = machines.run("node load.mjs").catch(String);

    rmSync(join(machines.home, "prod"), { recursive: true });
    const [rebuild = "", adopt = "", revoke = ""] = documentedScripts(
      "operate/disaster-recovery.md",
      "The directory is lost",
    );
    await site.follow(rebuild);
    await site.rotate(adopt);
    await site.follow(revoke);
    await machines.run("kv cert show prod; kv status");
    expect(await machines.run("openssl x509 -in prod/n2/node.pem -noout -text")).toContain(
      "DNS:kv.test",
    );
    expect(site.restarts).toEqual(IDS);

    const before = site.installed();
    const [start = ""] = documentedScripts("operate/security.md", "Rotate the secret or the CA");
    const commands = await site.rotate(start);
    expect([...commands]).toEqual(["kv rotate", "kv install", "systemctl restart"]);
    expect(site.restarts).toEqual([...IDS, ...IDS, ...IDS]);
    const after = site.installed().join("\n");
    expect(before.filter((text) => after.includes(text))).toEqual([]);

    await machines.run("kv cert show prod; kv status; touch stop");
    console.log(await load);
    expect(await load).toMatch(/^\{"calls":\d{3,},"failures":\[\]\}/);
    await expect(machines.run("kv cert renew first")).rejects.toThrow(/from a CA that first lacks/);
  },
);

class Site {
  readonly restarts: string[] = [];
  readonly #machines: Machines;
  readonly #systems = new Map(IDS.map((id) => [id, new FakeMachine()]));

  constructor(machines: Machines) {
    this.#machines = machines;
  }

  /** Runs the first command, and then only what it prints. @returns the kinds of command that it took */
  async rotate(first: string): Promise<ReadonlySet<string>> {
    const commands = new Set(["kv rotate"]);
    let command = first.replace(/#.*/, "").trim();
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const printed = await this.#machines.run(`${command} || [ $? = 9 ]`);
      if (printed.startsWith("done")) return commands;
      if (printed.includes("--clients-ready")) {
        await this.#machines.run("cp prod/ca.pem app-ca.pem; touch reload");
        await vi.waitUntil(() => !existsSync(join(this.#machines.home, "reload")), WAIT);
      }
      command = /kv rotate prod.*/.exec(printed)?.[0] ?? "kv rotate prod";
      for (const line of printed.split("\n").slice(1)) {
        if (/^\s*(#|kv rotate|$)/.test(line)) continue;
        commands.add(/kv install|systemctl restart/.exec(line)?.[0] ?? line);
        await this.follow(line);
      }
    }
    throw new Error("the rotation does not end");
  }

  async follow(script: string): Promise<void> {
    for (const command of script.trim().split(/\n| && /)) {
      const number = /10\.0\.0\.(\d)/.exec(command)?.[1];
      const id = `n${number}`;
      if (command.includes("kv install")) await this.#install(id);
      else if (command.includes("systemctl restart")) await this.#restart(id);
      else await this.#machines.run(command.replace("/etc/quorate", () => this.#folder(id)));
    }
  }

  async start(id: string): Promise<void> {
    const serve = `kv serve ${this.#folder(id)} --data data >> log 2>&1 & echo $! > pid`;
    await this.#machines.run(`ssh 10.0.0.${id.slice(1)} '${serve}'`);
  }

  /** The secrets, keys and CAs on the machines. */
  installed(): readonly string[] {
    const files = IDS.flatMap((id) =>
      ["secret", "secret-former", "node.key", "ca.pem"].map((name) => join(this.#folder(id), name)),
    );
    return files.filter(existsSync).map((file) => readFileSync(file, "utf8").trim());
  }

  async #install(id: string): Promise<void> {
    const system = this.#system(id);
    // The checks of addresses and ports would run outside the machine's namespace.
    system.service.ActiveState = "active";
    const source = join(this.#machines.home, `../10.0.0.${id.slice(1)}`, id);
    await system.install({ source, skipCheck: "address" });
    rmSync(source, { recursive: true });
  }

  async #restart(id: string): Promise<void> {
    const verdict = await this.#machines.run(`kv member ok-to-stop ${id}`);
    if (verdict !== `ok to stop ${id}\n`) throw new Error(`unexpected advice: ${verdict}`);
    this.restarts.push(id);
    const stop =
      "kill $(cat pid); while grep -qs serve /proc/$(cat pid)/cmdline; do sleep 0.1; done";
    await this.#machines.run(`ssh 10.0.0.${id.slice(1)} '${stop}'`);
    await this.start(id);
  }

  #folder(id: string): string {
    return join(this.#system(id).root, "etc/quorate");
  }

  #system(id: string): FakeMachine {
    const system = this.#systems.get(id);
    if (system === undefined) throw new Error(`there is no machine for ${id}`);
    return system;
  }
}
