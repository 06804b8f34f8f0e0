// Real nodes that run from their bundles, and require client certificates.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { promisify } from "node:util";
import { expect, onTestFinished, test, vi } from "vitest";
import { needs } from "../../support/needs.ts";
import { OWNER_VARIABLE } from "../../support/processes/cluster-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { PROJECT } from "../../support/project.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const WAIT = { timeout: 100_000, interval: 1_000 };
const ROTATE = "kv rotate prod --cert ada.pem --key ada.key";

test.skipIf(!needs("openssl"))(
  "a rotation does not lock out an operator who needs a certificate",
  async () => {
    const { sh, issue, rotateUntil } = await startNodes(1);
    expect(await sh("KV_CERT=ada.pem KV_KEY=ada.key kv rotate prod")).toMatch(/^done/);
    expect(await sh("KV_CERT=gone.pem KV_KEY=gone.key kv init prod --update")).toMatch(/^Updated/);
    for (const command of ["rotate prod", "cert show prod", "init prod --update"])
      expect(await sh(`kv ${command} --cert ada.pem --key ada.key`)).not.toContain("no effect");

    expect(await sh(`${ROTATE} --start ca || [ $? = 9 ]`)).toContain(`${ROTATE}\n`);
    await rotateUntil("", `${ROTATE} --clients-ready`);
    await rotateUntil("--clients-ready", "ada.pem is from the old CA");
    await issue("ca-next");
    await rotateUntil("--clients-ready --accept-downtime", "safe to restart n1");
    await sh("test ! -e prod/ca-next.pem");
  },
);

test.skipIf(!needs("openssl"))(
  "a rotation without one of three members advises replacing it",
  async () => {
    const { sh, kills, rotateUntil } = await startNodes(3);
    await kills[2]?.();
    expect(await sh(`${ROTATE} --start secret --without n3 || [ $? = 9 ]`)).toContain(
      "Install the bundles",
    );
    await rotateUntil("--without n3", "replace-a-dead-node");
  },
);

async function startNodes(count: number) {
  const cwd = temporaryFolder();
  const PATH = `${PROJECT}:${process.env["PATH"]}`;
  const env = { HOME: cwd, PATH, [OWNER_VARIABLE]: String(process.pid) };
  const sh = async (script: string): Promise<string> => {
    const { stdout, stderr } = await promisify(execFile)("sh", ["-ec", script], { cwd, env });
    return stdout + stderr;
  };
  const issue = (ca: string): Promise<string> =>
    sh(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -CA prod/${ca}.pem -CAkey prod/${ca}.key \
      -subj /CN=ada -addext basicConstraints=CA:FALSE -keyout ada.key -out ada.pem`);
  const ports = await freePorts(2 * count);
  const nodes = ports.slice(count).map((port, at) => `127.0.0.1:${port}:${ports[at]}`);
  await sh(`kv init prod ${nodes.join(" ")}`);
  await issue("ca");
  const kills = nodes.map((_, at) => {
    const args = ["serve", `prod/n${at + 1}`, "--tls-clients", "verified"];
    const child = spawn(`${PROJECT}/kv`, args, { cwd, env, stdio: "ignore" });
    const exit = once(child, "exit");
    const kill = async (): Promise<void> => {
      child.kill("SIGKILL");
      await exit;
    };
    onTestFinished(kill);
    return kill;
  });
  await vi.waitFor(() => sh("kv status --cert ada.pem --key ada.key"), WAIT);
  const rotateUntil = (flags: string, text: string): Promise<void> =>
    vi.waitFor(async () => {
      expect(await sh(`${ROTATE} ${flags} || [ $? = 9 ]`)).toContain(text);
    }, WAIT);
  return { sh, issue, kills, rotateUntil };
}
