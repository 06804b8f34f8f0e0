// Follows the manual with the packed package. The machines have no systemd, so each `kv install` is replaced as
// "Without root or systemd" says. `Machines` describes what stands in for ssh, scp and sudo.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { needsNetwork } from "../../jepsen-like/nemesis/network.ts";
import { needsConda } from "../../support/conda-tools.ts";
import { documentedScripts } from "../../support/manual.ts";
import { needs } from "../../support/needs.ts";
import { ConsumerProject } from "../../support/processes/installed.ts";
import { run } from "../../support/processes/run.ts";
import { PROJECT } from "../../support/project.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { Machines } from "./machines.ts";

const GUIDE = "operate/install.md";
const INSTALL = /ssh -t (\S+) 'sudo env PATH="\$PATH" kv install (\w+)'/g;
const WAIT = { timeout: 120_000, interval: 2_000 };
const ORIGINS = ["10.0.0.1:7080", "10.0.0.2:7080", "10.0.0.3:7080", "localhost:8443"];
const RELOAD_NGINX = 'kill -HUP "$(cat nginx/nginx.pid)"';

const GO = `package main
import ("io"; "net/http"; "os")
func main() {
  request, _ := http.NewRequest("GET", os.Args[1], nil)
  request.Header.Set("Authorization", os.Args[2])
  response, err := http.DefaultClient.Do(request)
  if err != nil { panic(err) }
  io.Copy(os.Stdout, response.Body)
}`;

const PYTHON = `import ssl, sys
from urllib.request import Request, urlopen
context = ssl.create_default_context(cafile="prod/ca.pem")
assert sys.version_info[:2] == (3, 13) and context.verify_flags & ssl.VERIFY_X509_STRICT
print(urlopen(Request(sys.argv[1], headers={"Authorization": sys.argv[2]}), context=context).read().decode(), end="")`;

/** Two writers use the nodes with the client's defaults, and two use nginx with the timeout that proxies.md recommends. */
const LOAD = `import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { KvClient } from "quorate";
const access = { ca: readFileSync("prod/ca.pem", "utf8"), token: readFileSync("prod/operator.token", "utf8").trim() };
const urls = ${JSON.stringify(ORIGINS.map((origin) => `https://${origin}`))};
const direct = new KvClient({ ...access, endpoints: urls.slice(0, 3) });
const proxied = new KvClient({ ...access, endpoints: urls.slice(3), timeoutMs: 10_000 });
const [written, failures] = [[], []];
const fail = (error) => failures.push(String(error));
const check = async (client, key) => (await client.get(key))?.text() === key || fail("lost " + key);
await Promise.all([direct, direct, proxied, proxied].map(async (client, writer) => {
  for (let n = 0; !existsSync("stop"); n += 1) {
    const key = writer + "-" + n;
    await client.put(key, key).then(() => written.push(key) && check(client, key)).catch(fail);
    await sleep(50);
  }
}));
for (let at = 0; at < written.length; at += 32)
  await Promise.all(written.slice(at, at + 32).map((key) => check(direct, key).catch(fail)));
console.log(JSON.stringify({ writes: written.length, failures }));
await Promise.all([direct.close(), proxied.close()]);`;

const canRun =
  ["nginx", "prometheus", "curl", "unshare"].map(needs).every(Boolean) &&
  needsNetwork() &&
  needsConda("go-nocgo", "python");

test.skipIf(!canRun)(
  "the manual's commands give a secure cluster, and no call fails in a join, a replacement or a renewal",
  async () => {
    const packs = temporaryFolder();
    const tarball = run(
      "npm",
      "pack",
      "--silent",
      "--ignore-scripts",
      "--pack-destination",
      packs,
      PROJECT,
    );
    await using project = await ConsumerProject.with(join(packs, tarball.trim()));
    await project.write("load.mjs", LOAD);
    await project.write("get.go", GO);
    using machines = new Machines(join(project.folder, "node_modules/.bin"));
    await project.run(
      "env",
      "CGO_ENABLED=0",
      "go",
      "build",
      "-o",
      join(machines.home, "get"),
      "get.go",
    );
    writeFileSync(join(machines.home, "get.py"), PYTHON);

    const steps = documentedScripts(GUIDE, "Three machines");
    const printed = await follow(machines, steps.join(""));
    expect(printed.replaceAll(/^ +/gm, "")).toContain(steps[1]);
    expect(printed).toContain(
      "healthy: cluster prod, 3 of 3 endpoints ready, 3 of 3 members queried",
    );
    const [nginx = "", prometheus = ""] = documentedScripts(GUIDE, "nginx and Prometheus");
    await follow(machines, nginx);
    await startPrometheus(machines, prometheus);
    await checkClients(machines);
    await vi.waitFor(async () => {
      const targets = await machines.run(
        "cat prometheus.log >&2; curl -sS http://127.0.0.1:9090/api/v1/targets",
      );
      expect(targets.match(/"health":"\w+"/g)).toEqual(Array(3).fill('"health":"up"'));
    }, WAIT);

    const load = machines.run(`node ${project.folder}/load.mjs`).catch(String);
    await follow(machines, documentedScripts("operate/membership.md", "Add a node")[0]);
    await machines.run(RELOAD_NGINX);
    await vi.waitFor(() => machines.run("kv status"), WAIT);
    machines.powerOff(2);
    const replaced = await follow(
      machines,
      documentedScripts("operate/recovery.md", "Replace a dead node")[0],
    );
    expect(replaced).toContain("healthy: cluster prod, 4 of 4 endpoints ready");
    await machines.run(`kv init prod --update --proxy localhost; ${RELOAD_NGINX}`);
    await renew(machines);
    await machines.run("touch stop");
    console.log(await load);
    expect(await load).toMatch(/^\{"writes":\d{3,},"failures":\[\]\}/);
    await checkClients(machines, ["10.0.0.4:7080", "10.0.0.5:7080", "localhost:8443"]);
  },
);

/** Runs each line of a script from the manual. @returns all that they printed */
async function follow(machines: Machines, script = ""): Promise<string> {
  const [serve = ""] = documentedScripts(GUIDE, "Without root or systemd");
  const variant = serve.trim().replace("10.0.0.1", "$$1").replaceAll("n1", "$$2");
  let printed = "";
  for (const line of script.replaceAll(INSTALL, variant).split(/(?<!\\)\n/)) {
    const step = (): Promise<string> => machines.run(line);
    printed += await (line.includes("# repeat until") ? vi.waitFor(step, WAIT) : step());
  }
  return printed;
}

/** Under its own account, with a private /etc/prometheus. */
async function startPrometheus(machines: Machines, install: string): Promise<void> {
  await machines.run(`unshare --mount sh -ec 'mount -t tmpfs none /etc/prometheus
    ${install}
    cd /etc/prometheus
    setpriv --reuid prometheus --regid prometheus --clear-groups \\
      prometheus --config.file /etc/prometheus/prometheus.yml --storage.tsdb.path data > ~/prometheus.log 2>&1 &'`);
}

async function checkClients(machines: Machines, origins = ORIGINS): Promise<void> {
  const bearer = '"Bearer $(cat prod/operator.token)"';
  const curl = "curl -s --cacert prod/ca.pem";
  const status = `${curl} -o /dev/null -w '%{http_code}'`;
  for (const origin of origins) {
    const target = `${origin}/v1/kv/default/greeting`;
    expect({
      curl: await machines.run(`${curl} -H Authorization:${bearer} https://${target}`),
      go: await machines.run(`SSL_CERT_FILE=prod/ca.pem ./get https://${target} ${bearer}`),
      python: await machines.run(`python3.13 get.py https://${target} ${bearer}`),
      anonymous: await machines.run(`${status} https://${target}`),
      plain: await machines.run(`${status} -H Authorization:${bearer} http://${target} || true`),
    }).toEqual({
      curl: "hello",
      go: "hello",
      python: "hello",
      anonymous: "401",
      plain: expect.stringMatching(/^[04]00$/),
    });
  }
}

async function renew(machines: Machines): Promise<void> {
  const [script = ""] = documentedScripts(GUIDE, "Renew the certificates");
  const [command = "", example = "", check = ""] = script.split("\n");
  const printed = await machines.run(command);
  expect(printed).toContain(example.replace(/ +#.*/, ""));
  await expect(machines.run(check)).rejects.toThrow(/(not-installed.*){4}/s);
  for (const [copy] of printed.matchAll(/scp [^&]+/g)) await machines.run(copy);
  await machines.run(RELOAD_NGINX);
  console.log(await follow(machines, check));
  await vi.waitFor(() => machines.run("kv status"), WAIT);
}
