// `kv dev`, which runs a local cluster.
// `identity(nodeCount)` creates or reads the directory's cluster.json. `nodeCount(undefined)` stands for no --nodes flag.
// `leftoverOf(node)` is the pid of that node's process from an earlier run, if it is still alive.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, stat, writeFile } from "node:fs/promises";
import { createServer, type AddressInfo } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { beforeEach, describe, expect, test } from "vitest";
import { busyAddresses } from "../../../../src/cli/dev/busy-addresses.ts";
import { DevDirectory } from "../../../../src/cli/dev/dev-directory.ts";
import { DevLock } from "../../../../src/cli/dev/lock.ts";
import {
  leftoverOf,
  planNodes,
  removePid,
  writeConfigs,
  writePid,
  type DevNode,
} from "../../../../src/cli/dev/dev-node.ts";
import { occupiedOf } from "../../../../src/cli/dev/occupied.ts";
import { commandOf } from "../../../../src/cli/dev/process-command.ts";
import { shellWord, typedPath } from "../../../../src/cli/output/quoting.ts";
import { parseConfigFile, parseServeOptions } from "../../../../src/cli/serve-options.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
});

/** The pid of a process that has exited. */
async function deadPid(): Promise<number> {
  const child = spawn(process.execPath, ["-e", ""]);
  await once(child, "exit");
  return child.pid ?? 0;
}

describe("the kv dev data directory", () => {
  test("generates the cluster id and secret once, and makes the secret readable only by its owner", async () => {
    const directory = new DevDirectory(join(folder, "new"));
    await directory.create();
    const first = await directory.identity(5);
    const secret = await readFile(directory.secretFile, "utf8");
    expect(first).toMatchObject({
      nodes: 5,
      clusterId: expect.stringMatching(/^dev-[0-9a-f]{8}$/),
    });
    expect(await directory.identity(5)).toEqual(first);
    expect(await directory.nodeCount(undefined)).toBe(5);
    expect(await readFile(directory.secretFile, "utf8")).toBe(secret);
    expect(secret.length).toBeGreaterThan(40);
    expect((await stat(directory.secretFile)).mode & 0o777).toBe(0o600);
    expect((await stat(directory.path)).mode & 0o777).toBe(0o700);
  });

  test("makes kv dev exit with 2 if it was created with a different --nodes", async () => {
    const directory = new DevDirectory(folder);
    await directory.identity(await directory.nodeCount(undefined));
    const result = await kv(["dev", "--data", folder, "--nodes", "5"]);
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain("has 3 nodes, not 5");
    expect(result.stderr).toContain("The number of nodes is fixed when the cluster is created");
  });

  test("makes kv dev exit with 2 if its cluster.json is invalid", async () => {
    await writeFile(join(folder, "cluster.json"), "{}");
    const result = await kv(["dev", "--data", folder]);
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain("cluster.json is damaged: it is not what kv dev wrote");
  });

  test("holds a complete configuration file for each node, which does not contain the secret", async () => {
    const directory = new DevDirectory(folder);
    const identity = await directory.identity(2);
    const members = planNodes(directory, { coordinators: 1, nodes: 2, port: 9000 });
    await writeConfigs(members, directory, identity);
    const text = await readFile(join(folder, "n2.json"), "utf8");
    const file = parseConfigFile(text, "n2.json");
    expect(parseServeOptions({ flags: new Map(), env: {}, file })).toMatchObject({
      id: "n2",
      listen: { host: "127.0.0.1", port: 9001 },
      peerListen: { host: "127.0.0.1", port: 9101 },
      clusterId: identity.clusterId,
      data: join(folder, "n2"),
      secretFile: join(folder, "secret"),
    });
    expect(text).not.toContain(await readFile(directory.secretFile, "utf8"));
    const coordinatorFile = parseConfigFile(
      await readFile(join(folder, "c1.json"), "utf8"),
      "c1.json",
    );
    expect(parseServeOptions({ flags: new Map(), env: {}, file: coordinatorFile })).toMatchObject({
      id: "c1",
      role: "coordinator",
      listen: { host: "127.0.0.1", port: 9002 },
      peers: [{ id: "n1" }, { id: "n2" }],
    });
  });
});

describe("the kv dev lock", () => {
  test("cannot be acquired while it is held, and the error names the holder's pid", async () => {
    const file = join(folder, "dev.lock");
    const lock = await DevLock.acquire(file, "http://h:1");
    await expect(DevLock.acquire(file, "")).rejects.toMatchObject({
      code: "directory-in-use",
      message: expect.stringContaining(`process ${process.pid} and serves http://h:1`),
    });
    await lock.release();
    await (await DevLock.acquire(file, "")).release();
  });

  test("is taken over from a crashed holder, even if its pid has been reused", async () => {
    const file = join(folder, "dev.lock");
    const serves = "";
    for (const [pid, command] of [
      [await deadPid(), "node main.js dev"],
      [process.pid, "node main.js dev"],
      // The same pid and command, as in a restarted container.
      [process.pid, commandOf(process.pid)],
    ] as const) {
      await writeFile(file, JSON.stringify({ pid, command, serves }));
      await (await DevLock.acquire(file, "")).release();
    }
    await writeFile(file, "a truncated lock file");
    await (await DevLock.acquire(file, "")).release();
    await expect(stat(file)).rejects.toThrow("ENOENT");
  });

  test("is granted to exactly one of ten concurrent callers", async () => {
    const file = join(folder, "dev.lock");
    const tries = await Promise.allSettled(
      Array.from({ length: 10 }, () => DevLock.acquire(file, "")),
    );
    expect(tries.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
  });
});

describe("processes left over from an earlier run", () => {
  test("a node's pid file is ignored unless that pid is running with the node's configuration file", async () => {
    const [member] = planNodes(new DevDirectory(folder), {
      coordinators: 0,
      nodes: 1,
      port: 9000,
    });
    if (member === undefined) throw new Error("expected one member");
    expect(await leftoverOf(member)).toBeUndefined();
    writePid(member, await deadPid());
    expect(await leftoverOf(member)).toBeUndefined();
    writePid(member, process.pid);
    expect(await leftoverOf(member)).toBeUndefined();
    await writeFile(member.pidFile, "not a number");
    expect(await leftoverOf(member)).toBeUndefined();
    const script = "console.log(); setInterval(() => {}, 1000)";
    const child = spawn(process.execPath, ["-e", script, member.configFile]);
    // At "spawn" the kernel may not have given the process its command line yet.
    await once(child.stdout, "data");
    writePid(member, child.pid ?? 0);
    expect(await leftoverOf(member)).toBe(child.pid);
    // Cleaning up after another process of the same node must not remove this pid file.
    await removePid(member, process.pid);
    expect(await leftoverOf(member)).toBe(child.pid);
    child.kill();
    await once(child, "exit");
    expect(await leftoverOf(member)).toBeUndefined();
  });

  test("commandOf returns a live process's command line, and undefined for a dead or invalid pid", async () => {
    expect(commandOf(process.pid)).toContain("node");
    expect(commandOf(await deadPid())).toBeUndefined();
    for (const nonsense of [0, -1, Number.NaN, 1.5]) expect(commandOf(nonsense)).toBeUndefined();
  });

  test("an address that cannot be bound is reported with the system's error, not as in use", async () => {
    // A link-local address without an interface fails for every user. A port below 1024 would not for root.
    const node = { listen: { host: "fe80::1", port: 7101 }, member: undefined } as DevNode;
    expect(await occupiedOf([node])).toMatch(/: listen E[A-Z]+/);
  });

  test("kv dev exits with 1 and names the port if it is already in use", async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    const busy = { host: "127.0.0.1", port };
    expect(await busyAddresses([busy])).toEqual([busy]);
    const result = await kv(["dev", "--data", folder, "--port", String(port), "--nodes", "1"]);
    expect(result.exitCode).toBe(1);
    expect(result.stderr).toContain(`127.0.0.1:${port}: another process listens there`);
    await expect(stat(join(folder, "dev.lock"))).rejects.toThrow("ENOENT");
    // The next run may have another number of nodes.
    expect(await new DevDirectory(folder).nodeCount(5)).toBe(5);
    server.close();
    await once(server, "close");
    expect(await busyAddresses([busy])).toEqual([]);
  });
});

describe("printed commands can be pasted into a shell", () => {
  test("words are quoted for a shell only if they must be", () => {
    expect(shellWord("data/n1.json")).toBe("data/n1.json");
    expect(shellWord("a b")).toBe("'a b'");
    expect(shellWord("it's")).toBe(`'it'\\''s'`);
    expect(shellWord("")).toBe("''");
  });

  test("paths are relative inside the current folder and absolute elsewhere", () => {
    expect(typedPath("/a/b/c", "/a")).toBe("b/c");
    expect(typedPath("/a/b", "/a/x")).toBe("/a/b");
  });
});

test.for([
  [["--port", "70000"], "It must be at most 65535"],
  [["--port", "65500"], "is too high: the peer ports"],
  [["--nodes", "51"], "It must be at most 50"],
  [["--nodes", "0"], "whole number, 1 or more"],
] as const)("kv dev %j is a usage error", async ([flags, message]) => {
  const result = await kv(["dev", "--data", join(folder, "x"), ...flags]);
  expect(result.exitCode).toBe(2);
  expect(result.stderr).toContain(message);
});
