import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { beforeEach, describe, expect, test } from "vitest";
import { FakeNode, found } from "../../support/fakes/fake-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { needs } from "../../support/needs.ts";
import { KV_PATH, Subprocess, kv, waitFor } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
});

/** A node that responds to the first request and lets all later ones hang. */
function nodeThatRespondsOnce(value: string): Promise<FakeNode> {
  let count = 0;
  return FakeNode.open(() => {
    count += 1;
    return count === 1 ? found(value) : "hang";
  });
}

test("kv watch exits as soon as its pipe is closed, without waiting for the next change", async () => {
  await using node = await nodeThatRespondsOnce("ready");
  const line = `"${KV_PATH}" watch job --timeout 60000 | grep -m1 ready; echo "\${PIPESTATUS[*]}"`;
  const env = { KV_ENDPOINTS: node.url };
  const { stdout, stderr } = await kv(["-c", line], { command: "bash", env });
  // grep's match, then the exit codes of kv and grep.
  expect(stdout.toString()).toBe("ready\n0 0\n");
  expect(stderr).toBe("");
});

test("without a terminal, kv watch ignores SIGHUP but exits on SIGTERM", async () => {
  await using node = await nodeThatRespondsOnce("ready");
  const run = new Subprocess(["watch", "job"], { env: { KV_ENDPOINTS: node.url } });
  await run.waitForOutput(/ready/);
  run.child.kill("SIGHUP");
  run.child.kill("SIGTERM");
  expect(await run.ended).toMatchObject({ exitCode: 130, stderr: "kv: interrupted (SIGTERM)\n" });
});

describe.skipIf(!needs("script"))("kv serve in a terminal", () => {
  test("shuts down gracefully when the terminal is closed", async () => {
    const [port = 0, peerPort = 0] = await freePorts(2);
    const pidFile = join(folder, "pid");
    const log = join(folder, "log");
    const serve = [
      `exec "${KV_PATH}" serve --id n1 --listen 127.0.0.1:${port} --peer-listen 127.0.0.1:${peerPort}`,
      `--peers n1=127.0.0.1:${peerPort} --data "${folder}/data" --pid-file "${pidFile}" >"${log}"`,
    ].join(" ");
    // script(1) runs the command in a pseudo-terminal.
    const terminal = new Subprocess(["-qc", serve, "/dev/null"], { command: "script" });
    const pid = await waitFor("the node's pid", async () =>
      existsSync(pidFile) ? Number(await readFile(pidFile, "utf8")) || undefined : undefined,
    );
    // Killing the terminal program is like closing its window.
    terminal.child.kill("SIGKILL");
    await waitFor("the end of the node", () => (isRunning(pid) ? undefined : true));
    const last = (await readFile(log, "utf8")).trimEnd().split("\n").at(-1) ?? "";
    expect(JSON.parse(last)).toMatchObject({ msg: "node has stopped" });
    expect(existsSync(pidFile)).toBe(false);
  });
});

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
