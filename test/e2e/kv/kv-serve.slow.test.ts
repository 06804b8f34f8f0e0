import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir, readFile, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { beforeEach, describe, expect, test } from "vitest";
import { commandOf } from "../../../src/cli/dev/process-command.ts";
import { withLocalKv } from "../../support/manual.ts";
import { kvMain } from "../../support/build-of.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { killIfCommandMatches } from "../../support/processes/dev-cluster.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { KV_PATH, Subprocess, waitFor } from "../../support/processes/real-kv.ts";
import { KeepAliveConnection } from "../../support/http/keep-alive-connection.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const ROOT = join(import.meta.dirname, "../../..");
const MAIN = kvMain(undefined);

let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
});

describe("kv serve", () => {
  test("stops cleanly and exits with 0 on SIGTERM or SIGINT", async () => {
    await using cluster = await startCluster({ nodes: 2 });
    const [n1, n2] = Object.values(cluster.nodes);
    n1?.signal("SIGTERM");
    n2?.signal("SIGINT");
    expect(await n1?.ended()).toEqual({ code: 0, signal: null });
    expect(await n2?.ended()).toEqual({ code: 0, signal: null });
    expect(n1?.log()).toContain("node has stopped");
  });

  test("exits immediately with 130 on a second signal during the drain", async () => {
    await using cluster = await startCluster({ nodes: 1 });
    const [n1] = Object.values(cluster.nodes);
    const client = await KeepAliveConnection.open(Number(new URL(n1?.url ?? "").port));
    // Keeps the drain from finishing.
    await client.startUnfinishedRequest();
    n1?.signal("SIGTERM");
    await waitFor("the drain", () => n1?.log().includes("draining") || undefined);
    n1?.signal("SIGTERM");
    expect(await n1?.ended()).toEqual({ code: 130, signal: null });
    client.close();
  });

  test("the restart script of docs/operate/upgrade.md waits for the old process to drain", async () => {
    const upgradePage = await readFile(join(ROOT, "docs/operate/upgrade.md"), "utf8");
    const [, restart = ""] =
      /^```sh\n([^`]*serve --config data\/n3\.json)$/m.exec(upgradePage) ?? [];
    const [port, peerPort] = await freePorts(2);
    const config = {
      id: "n3",
      listen: `127.0.0.1:${port}`,
      peerListen: `127.0.0.1:${peerPort}`,
      peers: `n3=127.0.0.1:${peerPort}`,
      data: join(folder, "data/n3"),
      pidFile: join(folder, "data/n3.pid"),
      drainTimeoutMs: 3_000,
    };
    await mkdir(join(folder, "data"));
    await writeFile(join(folder, "data/n3.json"), JSON.stringify(config));
    await symlink(KV_PATH, join(folder, "kv"));
    const oldProcess = new Subprocess(["serve", "--config", "data/n3.json"], { cwd: folder });
    await oldProcess.waitForOutput(/node is ready/);
    await waitFor("the pid file", () => existsSync(config.pidFile) || undefined);
    const client = await KeepAliveConnection.open(Number(port));
    await client.startUnfinishedRequest();
    // Stopping the only node means downtime, which the script's `kv member ok-to-stop` would otherwise refuse.
    const script = withLocalKv(restart).replace("--wait", "--wait --accept-downtime");
    const newProcess = new Subprocess(["-c", script.replace("./kv serve", "exec ./kv serve")], {
      env: { KV_ENDPOINTS: config.listen },
      cwd: folder,
      command: "sh",
    });
    await newProcess.waitForOutput(/node is ready/);
    expect(await oldProcess.ended).toMatchObject({ exitCode: 0 });
    newProcess.child.kill();
    expect(await newProcess.ended).toMatchObject({ exitCode: 0 });
    client.close();
  });

  // The file size limit in 512-byte blocks. Startup needs more than one; writes from the peer exceed the larger limits.
  test.each([1, 4, 8])(
    "exits with 1 and the OS error when a disk write fails, during or after startup (ulimit -f %i)",
    async (blocks) => {
      const [port, peerPort, otherPort, otherPeerPort] = await freePorts(4);
      const peers = `n1=127.0.0.1:${peerPort},n2=127.0.0.1:${otherPeerPort}`;
      const argv = (id: string, own: number | undefined, peer: number | undefined) =>
        `serve --id ${id} --listen 127.0.0.1:${own} --peer-listen 127.0.0.1:${peer} --data ${join(folder, id)} --peers ${peers}`;
      const n2 = new Subprocess(argv("n2", otherPort, otherPeerPort).split(" "));
      const limited = `ulimit -f ${blocks}; exec ${KV_PATH} ${argv("n1", port, peerPort)}`;
      const n1 = new Subprocess(["-c", limited], { command: "sh" });
      let hasEnded = false;
      void n1.ended.then(() => (hasEnded = true));
      await waitFor("n1 to end", async () => {
        if (hasEnded) return true;
        await kv(["put", "k", "x".repeat(5_000), "-e", `http://127.0.0.1:${otherPort}`]);
        return undefined;
      });
      const { exitCode, stderr } = await n1.ended;
      expect(stderr).toMatch(/^kv: .*File too large.* \[directory-unusable\]$/m);
      expect(exitCode).toBe(1);
      n2.child.kill();
      await n2.ended;
    },
  );

  test("stops when its supervising process dies", async () => {
    const [port, peerPort] = await freePorts(2);
    const argv = ["serve", "--id", "n1", "--listen", `127.0.0.1:${port}`, "--data", folder];
    argv.push("--peer-listen", `127.0.0.1:${peerPort}`, "--peers", `n1=127.0.0.1:${peerPort}`);
    // Like `kv dev`, this supervisor keeps an IPC channel to the node, which closes when the supervisor dies.
    const script = `
      const child = require("node:child_process").spawn(process.execPath, ${JSON.stringify([MAIN, ...argv])},
        { detached: true, stdio: ["ignore", "ignore", "inherit", "ipc"] });
      console.log(child.pid);`;
    const supervisor = spawn(process.execPath, ["-e", script], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const [line] = (await once(supervisor.stdout, "data")) as [Buffer];
    const pid = Number(line.toString());
    await waitFor("the node", () =>
      fetch(`http://127.0.0.1:${port}/readyz`).then(
        ({ ok }) => ok || undefined,
        () => undefined,
      ),
    );
    supervisor.kill("SIGKILL");
    try {
      // `commandOf` returns undefined once the process has exited.
      await waitFor("the node's end", () => (commandOf(pid) === undefined ? true : undefined));
      expect(commandOf(pid)).toBeUndefined();
    } finally {
      killIfCommandMatches(pid, folder);
    }
  });

  test("exits with 1 and directory-in-use if another node has the data directory", async () => {
    await using cluster = await startCluster({ nodes: 1 });
    const [port, peerPort] = await freePorts(2);
    const peer = `127.0.0.1:${peerPort}`;
    const flags = ["--id", "n1", "--listen", `127.0.0.1:${port}`, "--peer-listen", peer];
    const data = join(cluster.folder, "n1");
    const argv = ["serve", ...flags, "--peers", `n1=${peer}`, "--data", data];
    const result = await new Subprocess(argv).ended;
    expect(result).toMatchObject({ exitCode: 1 });
    expect(result.stderr).toContain("[directory-in-use]");
  });
});
