// Follows the manual on machines without systemd, so each `kv install` becomes `kv serve`, with a worker as in the unit.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test, vi } from "vitest";
import { needsNetwork } from "../../jepsen-like/nemesis/network.ts";
import { documentedScripts } from "../../support/manual.ts";
import { PROJECT } from "../../support/project.ts";
import { Machines } from "./machines.ts";

const WAIT = { timeout: 180_000, interval: 1_000 };
const INSTALL = /ssh -t (\S+) 'sudo env PATH="\$PATH" kv install (\w+)'/g;
const MODES = "lww siblings strong";

/** An application with the client's defaults, which is never told the replacement's address. */
const LOAD = `import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { KvClient } from "${PROJECT}/dist/client/client.mjs";
const endpoints = [1, 2, 3].map((n) => "https://10.0.0." + n + ":7080");
const client = new KvClient({ endpoints, ca: readFileSync("prod/ca.pem", "utf8"), token: readFileSync("prod/operator.token", "utf8").trim() });
const failures = [];
const fail = (error) => failures.push(String(error));
let writes = 0;
await Promise.all("${MODES}".split(" ").map(async (bucket) => {
  const check = async (key) => (await client.get(key, { bucket }))?.text() === key || fail("lost " + key);
  const keys = [];
  for (; !existsSync("stop"); await sleep(50)) {
    const key = "k" + writes++;
    await client.put(key, key, { bucket }).then(() => keys.push(key) && check(key)).catch(fail);
  }
  for (const key of keys) await check(key).catch(fail);
}));
console.log(JSON.stringify({ writes, failures }));
await client.close();`;

describe.skipIf(!needsNetwork())("by the manual", { timeout: 900_000 }, () => {
  test("no call fails when a replaced machine boots again, and every other node is restarted", async () => {
    using machines = new Machines(PROJECT);
    await install(machines);
    await machines.run(`for mode in ${MODES}; do kv bucket create $mode --mode $mode; done`);
    writeFileSync(join(machines.home, "load.mjs"), LOAD);
    const load = machines.run("node load.mjs").catch(String);

    machines.powerOff(2);
    await follow(machines, documentedScripts("operate/recovery.md", "Replace a dead node")[0]);
    machines.powerOn(2);
    await machines.run(`ssh 10.0.0.2 'rm log'; ${serve("10.0.0.2", "n2")}`);
    const refusal = "'n2' was replaced by the node at 10.0.0.5:7180";
    await vi.waitFor(() => machines.run(`grep "${refusal}" ../10.0.0.2/log`), WAIT);
    // The bundles of n1 and n3 still have the old address.
    for (const [id, host] of Object.entries({ n1: "10.0.0.1", n3: "10.0.0.3", n2: "10.0.0.5" }))
      await machines.run(`kv member ok-to-stop ${id} --wait; ${stop(host)}; ${serve(host, id)}`);
    await vi.waitFor(() => machines.run("kv status"), WAIT);
    await machines.run("touch stop");
    console.log(await load);
    expect(await load).toMatch(/^\{"writes":\d{3,},"failures":\[\]\}/);
    await expect(
      machines.run("kv put k v -w 1 --profile prod -e https://10.0.0.2:7080"),
    ).rejects.toThrow(refusal);

    // The refusal's advice for a replacement that is lost in turn.
    machines.powerOff(5);
    await machines.run(`${stop("10.0.0.2")}; ${serve("10.0.0.2", "n2 --accept-data-loss true")}`);
    await machines.run("kv init prod --replace n2=10.0.0.2");
    await vi.waitFor(() => machines.run("kv status"), WAIT);
  });

  test("after the loss of all machines, one backup brings back keys, buckets and users, but no revoked token", async () => {
    using machines = new Machines(PROJECT);
    await install(machines);
    await machines.run(`for mode in ${MODES}; do kv bucket create $mode --mode $mode; kv put k $mode -b $mode; done
      kv user add shop --role writer --buckets strong > replaced.token; kv user set shop --new-token > shop.token
      kv user add gone --role writer --all-buckets > removed.token; kv user rm gone
      cp prod/operator.token first.token; kv user set operator --new-token > new.token && mv -f new.token prod/operator.token`);
    const state = `kv bucket ls -o json | grep -v ersion; kv user ls; for mode in ${MODES}; do kv get k -b $mode; done`;
    const before = await machines.run(state);
    await follow(machines, documentedScripts("operate/backup.md", "Create a backup")[0]);

    for (const number of [1, 2, 3]) machines.powerOff(number);
    await machines.run("rm -r prod ../10.0.0.[123]/*");
    for (const number of [1, 2, 3]) machines.powerOn(number);
    await install(machines);
    await follow(
      machines,
      documentedScripts("operate/disaster-recovery.md", "The whole cluster is lost")[0],
    );

    expect(await machines.run(state)).toBe(before);
    expect(await machines.run("kv get k -b strong --token-file shop.token")).toMatch(/^strong/);
    for (const name of ["replaced", "removed", "first"])
      await expect(machines.run(`kv bucket ls --token-file ${name}.token`)).rejects.toThrow(
        /unauthenticated/,
      );
  });
});

function install(machines: Machines): Promise<void> {
  return follow(machines, documentedScripts("operate/install.md", "Three machines").join(""));
}

async function follow(machines: Machines, script = ""): Promise<void> {
  const served = script.replaceAll(INSTALL, (_, host: string, id: string) => serve(host, id));
  for (const line of served.trim().split("\n")) {
    const step = (): Promise<string> => machines.run(line);
    await (line.includes("# repeat until") ? vi.waitFor(step, WAIT) : step());
  }
}

function serve(host: string, args: string): string {
  return `ssh ${host} 'kv serve ${args} --workers 1 >> log 2>&1 & echo $! > pid'`;
}

function stop(host: string): string {
  return `ssh ${host} 'kill $(cat pid); while grep -qs serve /proc/$(cat pid)/cmdline; do sleep 0.1; done'`;
}
