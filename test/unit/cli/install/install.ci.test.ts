import { once } from "node:events";
import { chmodSync, cpSync, readFileSync, rmSync, statSync, symlinkSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { ROTATION_COMPLETE } from "../../../../src/core/config/config.ts";
import type { InstallOptions } from "../../../../src/cli/install/install.ts";
import { UNIT_FILE } from "../../../../src/cli/install/unit.ts";
import { needs } from "../../../support/needs.ts";
import {
  CertificateAuthority,
  type IssuedCertificate,
} from "../../../support/processes/certificate-authority.ts";
import { freePorts } from "../../../support/processes/free-ports.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { FakeMachine } from "./fake-machine.ts";

let machine: FakeMachine;
let authority: CertificateAuthority;
let ports: readonly number[];

describe.skipIf(!needs("openssl"))("kv install", () => {
  beforeEach(async () => {
    machine = new FakeMachine();
    authority = CertificateAuthority.create(temporaryFolder(), "ca");
    ports = await freePorts(2);
    setOptions({});
    setCertificate();
    machine.write("bundle/secret", "first");
    machine.write("bundle/initial-users.json", "{}");
  });

  test("sets up the account, the files and the sandboxed unit, as a dry run without root predicts", async () => {
    const before = machine.snapshot();
    machine.isSuperuser = false;
    await expectRefusal(/needs root/);
    const predicted = await machine.install({ dryRun: true });
    expect([machine.snapshot(), machine.changes]).toEqual([before, []]);

    machine.isSuperuser = true;
    const [steps = "", next] = (await machine.install()).split("kv: ");
    expect(predicted).toContain(steps);
    expect(next).toContain("kv status");
    expect(machine.changes.join()).toMatch(/^useradd.*daemon-reload.*enable.*start quorate$/);
    expect(["", "node.key", "secret", "quorate.env"].map(modeOf)).toEqual([
      0o750, 0o640, 0o640, 0o600,
    ]);
    const unit = machine.read(UNIT_FILE);
    expect(unit).toContain('ExecStart="/opt/my quorate/kv" serve /etc/quorate\n');
    expect(unit).toMatch(/PATH=\/opt\/node\/bin:[^]+ProtectSystem=strict/);
    expect(unit).not.toMatch(/Credential|%d/);
  });

  test("uses the system's link to Node.js, which outlasts an upgrade", async () => {
    machine.write(machine.nodeProgram, "");
    machine.write("usr/bin/sh", "");
    symlinkSync(join(machine.root, machine.nodeProgram), join(machine.root, "usr/bin/node"));
    await machine.install();
    expect(machine.read(UNIT_FILE)).not.toContain("/opt/node");
  });

  test.each(["/snap/node", "/var/lib/snapd/snap/node"])(
    "follows the current revision of %s",
    async (snap) => {
      machine.nodeProgram = `${snap}/11560/bin/node`;
      await machine.install();
      expect(machine.read(UNIT_FILE)).toContain(`PATH=${snap}/current/bin:`);
    },
  );

  test("grants a capability only for a port below 1024", async () => {
    await machine.install();
    const privileges = (): unknown => machine.read(UNIT_FILE).match(/^(\w*Capab|PrivateUsers).*/gm);
    expect(privileges()).toEqual(["CapabilityBoundingSet=", "PrivateUsers=yes"]);
    machine.write("etc/quorate/quorate.env", "KV_LISTEN=127.0.0.1:443\n");
    await machine.install();
    expect(privileges()).toEqual([
      "CapabilityBoundingSet=CAP_NET_BIND_SERVICE",
      "AmbientCapabilities=CAP_NET_BIND_SERVICE",
    ]);
  });

  test("when repeated, keeps the operator's options and --data, and repairs a file's mode", async () => {
    await machine.install({ data: "/mnt/disk 2/kv" });
    expect(machine.read(UNIT_FILE)).toMatch(
      /RequiresMountsFor=("\/mnt\/disk 2\/kv")[^]+ReadWritePaths=\1/,
    );
    machine.write("etc/quorate/quorate.env", "KV_WORKERS=2\n");
    const before = machine.snapshot();
    expect(await machine.install()).toMatch(/^kv: n1 is running/);
    chmodSync(join(machine.root, "etc/quorate/secret"), 0o644);
    expect(await machine.install()).toContain("no restart");
    expect([machine.snapshot(), machine.changes, modeOf("secret")]).toEqual([before, [], 0o640]);
  });

  test("installs a renewed certificate without a restart, and then refuses the older one", async () => {
    const old = setCertificate();
    await machine.install();
    // A certificate's times are whole seconds.
    await sleep(1_100);
    const renewed = setCertificate();
    expect(await machine.install()).toContain("no restart");
    expect(machine.changes).toEqual([]);
    expect(machine.read("etc/quorate/node.pem")).toBe(readFileSync(renewed.cert, "utf8"));
    setCertificate({ cert: renewed.cert, key: old.key });
    await expectRefusal(/node.key is not the key of node.pem/);
    setCertificate(old);
    await expectRefusal(/older than the installed one/);
    expect(await machine.install({ skipCheck: "certificate" })).toContain("node.pem");
  });

  test("refuses an earlier revision of the bundle, and names the options that it replaces", async () => {
    machine.write("bundle/revision", "2027-02-01T00:00:00.000Z b\n");
    setOptions({ logLevel: "debug" });
    await machine.install();
    setOptions({});
    machine.write("bundle/revision", "2027-01-01T00:00:00.000Z a\n");
    await expectRefusal(/older than the installed one. Use the cluster's current directory/);
    rmSync(join(machine.root, "bundle/revision"));
    await expectRefusal(/bundle is older than the installed one/);
    expect(await machine.install({ skipCheck: "certificate" })).toContain(
      "replaces logLevel=debug",
    );
  });

  test("keeps the installed key pair for a bundle without one", async () => {
    const { key } = setCertificate();
    await machine.install();
    for (const name of ["node.pem", "node.key"]) rmSync(join(machine.root, "bundle", name));
    expect(await machine.install()).toContain("no restart");
    expect(machine.read("etc/quorate/node.key")).toBe(readFileSync(key, "utf8"));
  });

  test("refuses a certificate that peers would reject", async () => {
    setOptions({ peers: `n1=127.0.0.1:${ports[1]},n2=127.0.0.1:1` });
    setCertificate(authority.issue("IP:127.0.0.2"));
    await expectRefusal(/is not for 127.0.0.1.*kv cert renew/);
    setCertificate(CertificateAuthority.create(temporaryFolder(), "other").issue("IP:127.0.0.1"));
    await expectRefusal(/fails a TLS handshake/);
    setCertificate();
    const now = vi.spyOn(Date, "now").mockReturnValue(Date.now() - 86_400_000);
    await expectRefusal(/is not valid before/).finally(() => now.mockRestore());
  });

  test("never advises moving the data of a running node", async () => {
    await machine.install();
    machine.write("var/lib/quorate/db/OWNER", "prod/n1\n");
    authority = CertificateAuthority.create(temporaryFolder(), "ca");
    setCertificate();
    for (const clusterId of ["prod", "prod2"]) {
      setOptions({ clusterId });
      await expectRefusal(/--recover/);
      await expect(machine.install()).rejects.not.toThrow(/away/);
    }
  });

  test("leaves the restart for new options to the operator, and asks until it has happened", async () => {
    await machine.install();
    setOptions({ logLevel: "debug" });
    expect(await machine.install()).toMatch(/ok-to-stop n1.*systemctl restart/);
    expect(machine.changes).toEqual([]);
    expect(await machine.install()).toContain("systemctl restart");
    machine.service.InvocationID = "second";
    expect(await machine.install()).toContain("no restart");
  });

  test("follows a rotation of the secret, and refuses the bundles of its earlier steps", async () => {
    await machine.install();
    setSecrets("second", "first");
    expect(await machine.install()).toContain("systemctl restart");
    setSecrets("first");
    await expectRefusal(/secrets are not those/);
    setSecrets("second");
    expect(await machine.install()).toContain("systemctl stop");
    expect(machine.read("etc/quorate/secret-former")).toBe("first");
    machine.service.ActiveState = "inactive";
    expect(await machine.install()).toContain("remove /etc/quorate/secret-former");
    setSecrets("second", "first");
    await expectRefusal(/secrets are not those/);
  });

  test("keeps nginx's address for `kv init --recover`, without a restart", async () => {
    await machine.install();
    machine.write("bundle/proxy.json", '{"hosts":[],"port":443}');
    expect(await machine.install()).toContain("no restart");
    expect(machine.read("etc/quorate/proxy.json")).toContain("443");
  });

  test("ends a rotation with an overwritten former secret", async () => {
    setSecrets("second", "first");
    await machine.install();
    setSecrets("second", ROTATION_COMPLETE);
    expect(await machine.install()).toContain("systemctl restart");
    expect(machine.read("etc/quorate/secret-former")).toBe(ROTATION_COMPLETE);
  });

  test("reports all of a machine's problems at once", async () => {
    // The address is only bound, never contacted.
    setOptions({ peers: `n1=192.0.2.1:${ports[1]}`, peerListen: `0.0.0.0:${ports[1]}` });
    const server = createServer((socket) => socket.destroy()).listen(ports[0], "127.0.0.1");
    onTestFinished(() => void server.close());
    await once(server, "listening");
    machine.responses.set("timedatectl", { ok: true, text: "no" });
    machine.responses.set("kv --version", { ok: false, text: "EACCES" });
    await expectRefusal(
      /192.0.2.1, which is not[^]+not synchronised[^]+port is taken[^]+cannot run kv/,
    );
    await expectRefusal(/changed\n {2}- A port is taken/, { skipCheck: "address,clock" });
    await expectRefusal(/not 'ports'/, { skipCheck: "ports" });
  });

  test("refuses an old systemd, and paths that the service cannot use", async () => {
    machine.responses.set("Version", { ok: true, text: "239" });
    machine.nodeProgram = "/home/ada/.nvm/bin/node";
    await expectRefusal(/systemd 239[^]+node is in \/home[^]+contains "%"/, { data: "/mnt/50%" });
  });

  test.each([
    [UNIT_FILE, "[Service]", /not written by kv install/],
    ["etc/quorate/quorate.env", 'KV_CLUSTER_ID="test"', /is for test\/n1/],
    ["etc/quorate/node.json", '{"id":"n2","clusterId":"prod"}', /already has the node prod\/n2/],
    ["var/lib/quorate/db/OWNER", "test/n1\n", /has the data of test\/n1/],
    ["var/lib/quorate/photo.jpg", "", /no node's data/],
    ["bundle/data/db/OWNER", "prod/n1\n", /has data in .*bundle\/data/],
  ])("refuses a machine whose %s has %j", async (path, text, problem) => {
    machine.write(path, text);
    await expectRefusal(problem);
  });

  test("adopts the node's own data, but refuses to leave it behind or to give it to a namesake", async () => {
    machine.write("var/lib/quorate/db/OWNER", "prod/n1\n");
    await machine.install();
    await expectRefusal(/is running on[^]+has data in .*var\/lib\/quorate/, { data: "/mnt/kv" });
    authority = CertificateAuthority.create(temporaryFolder(), "ca");
    setCertificate();
    await expectRefusal(/another cluster/);
  });

  test("finds the data of a bundle that names its own data directory", async () => {
    machine.write("srv/kv/db/OWNER", "prod/n1\n");
    setOptions({ data: join(machine.root, "srv/kv") });
    await expectRefusal(/has data in .*srv\/kv/);
  });

  test("does not share the secrets with a common group", async () => {
    machine.responses.set("id -gn", { ok: true, text: "nogroup" });
    await expectRefusal(/has the group nogroup/);
  });

  test("succeeds behind NAT once its advice is followed", async () => {
    const peerListen = `192.0.2.1:${ports[1]}`;
    setOptions({ peers: `n1=${peerListen}`, peerListen });
    await expectRefusal(/--skip-check address[^]+set KV_PEER_LISTEN=0.0.0.0/);
    machine.write("etc/quorate/quorate.env", `KV_PEER_LISTEN=0.0.0.0:${ports[1]}\n`);
    expect(await machine.install({ skipCheck: "address" })).toContain("n1 is running");
  });

  test("gives a coordinator-only node neither data nor workers", async () => {
    setOptions({ id: "c1", role: "coordinator", peerListen: undefined });
    await expectRefusal(/--data does not apply/, { data: "/mnt/kv" });
    await machine.install();
    expect(machine.read(UNIT_FILE)).not.toMatch(/KV_DATA|KV_WORKERS|StateDirectory/);
  });

  test("shows the log of a node that exits", async () => {
    machine.exitsAtStart = true;
    await expect(machine.install()).rejects.toThrow(/has exited[^]+the disk is on fire/);
  });
});

async function expectRefusal(
  problem: RegExp,
  options: Partial<InstallOptions> = {},
): Promise<void> {
  const before = machine.snapshot();
  await expect(machine.install(options)).rejects.toThrow(problem);
  expect([machine.snapshot(), machine.changes]).toEqual([before, []]);
}

function setOptions(changes: object): void {
  const [listen, peerListen] = ports.map((port) => `127.0.0.1:${port}`);
  const options = { id: "n1", clusterId: "prod", listen, peerListen, peers: `n1=${peerListen}` };
  machine.write("bundle/node.json", JSON.stringify({ ...options, tlsClients: "any", ...changes }));
}

function setCertificate(
  issued: IssuedCertificate = authority.issue("IP:127.0.0.1"),
): IssuedCertificate {
  const files = { "node.pem": issued.cert, "node.key": issued.key, "ca.pem": authority.ca };
  for (const [name, path] of Object.entries(files))
    cpSync(path, join(machine.root, "bundle", name));
  return issued;
}

function setSecrets(secret: string, former?: string): void {
  machine.write("bundle/secret", secret);
  if (former === undefined) rmSync(join(machine.root, "bundle/secret-former"), { force: true });
  else machine.write("bundle/secret-former", former);
}

function modeOf(name: string): number {
  return statSync(join(machine.root, "etc/quorate", name)).mode & 0o777;
}
