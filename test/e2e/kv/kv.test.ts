// Exit codes of kv: 9 = check failed.
import { randomBytes } from "node:crypto";
import { readFile, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { startCluster, waitConnected, type Cluster } from "../../support/processes/cluster.ts";
import { waitUntilHealthy } from "../../support/processes/healthy.ts";
import { KV_PATH, Subprocess, waitFor } from "../../support/processes/real-kv.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const ROWS = 4_000;

let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
});

describe("kv against three nodes (N=3 R=W=2)", () => {
  let cluster: Cluster;
  let endpoints = "";
  beforeAll(async () => {
    // Anti-entropy is off, so a stale replica stays stale until the test repairs it.
    cluster = await startCluster({ nodes: 3, nodeOptions: { antiEntropyKeysPerSecond: "0" } });
    endpoints = cluster.urls.join(",");
  });
  afterAll(() => cluster.stop());

  test("a 1 MiB binary value written through one node is read back unchanged through the others", async () => {
    const value = randomBytes(1024 * 1024);
    // The launcher must pass this key on as a single argument.
    const key = 'all  bytes * "ü 🙂"';
    const put = await new Subprocess(["put", key, "-", "-e", cluster.node("n1").url], {
      stdin: value,
    }).ended;
    expect(put).toMatchObject({ exitCode: 0, stdout: Buffer.alloc(0) });
    for (const id of ["n2", "n3"]) {
      const get = await new Subprocess(["get", key, "-e", cluster.node(id).url]).ended;
      expect(get.exitCode).toBe(0);
      expect(get.stdout.equals(value)).toBe(true);
    }
  });

  test("with one endpoint dead, put and get succeed and kv status reports it as unreachable", async () => {
    await waitUntilHealthy({ KV_ENDPOINTS: endpoints });
    await cluster.node("n3").kill();
    for (let n = 0; n < 6; n += 1) {
      expect((await kv(["put", "k", String(n), "-e", endpoints])).exitCode).toBe(0);
      expect((await kv(["get", "k", "-e", endpoints])).stdout.toString()).toBe(String(n));
    }
    const status = await kv(["status", "-e", endpoints]);
    expect(status.exitCode).toBe(9);
    expect(status.stdout.toString()).toContain(`! ${cluster.node("n3").url} cannot be reached: `);
    await cluster.node("n3").restart();
    expect((await kv(["get", "k", "-e", cluster.node("n3").url])).stdout.toString()).toBe("5");
  });

  test("kv key inspect shows a replica that missed a write as behind, and kv key repair fixes it", async () => {
    interface Inspection {
      readonly replicas: readonly { readonly node: string; readonly relation: string | null }[];
      readonly reads: readonly { readonly results: readonly { readonly outcome: string }[] }[];
    }
    const inspect = async (): Promise<Inspection> => {
      const result = await kv([
        "key",
        "inspect",
        "away",
        "-o",
        "json",
        "-e",
        cluster.node("n1").url,
      ]);
      expect(result.exitCode).toBe(0);
      return JSON.parse(result.stdout.toString()) as Inspection;
    };
    const relations = ({ replicas }: Inspection): Readonly<Record<string, string | null>> =>
      Object.fromEntries(replicas.map((replica) => [replica.node, replica.relation]));

    await kv(["put", "away", "old", "-w", "all", "-e", endpoints]);
    await cluster.node("n3").kill();
    await kv(["put", "away", "new", "-e", endpoints]);
    expect(relations(await inspect())).toEqual({ n1: "equal", n2: "equal", n3: null });
    const located = await kv(["key", "locate", "away", "-e", cluster.node("n1").url]);
    expect(located.stdout.toString()).toMatch(/ n3 .* unreachable: /);
    const partialRepair = await kv(["key", "repair", "away", "-e", cluster.node("n1").url]);
    expect(partialRepair.exitCode).toBe(9);

    await cluster.node("n3").restart();
    await waitConnected(cluster.node("n1"));
    const behind = await inspect();
    expect(relations(behind)).toEqual({ n1: "equal", n2: "equal", n3: "behind" });
    // One row each for R=1, 2 and 3, with the possible results of a read, depending on which replicas respond.
    expect(behind.reads.map(({ results }) => results.map(({ outcome }) => outcome))).toEqual([
      ["found", "found"],
      ["found", "found"],
      ["found"],
    ]);
    const repaired = await kv(["key", "repair", "away", "-e", cluster.node("n1").url]);
    expect(repaired.exitCode).toBe(0);
    // Letters label versions: n3 had B before the repair, and has A after it.
    expect(repaired.stdout.toString()).toMatch(/^n3 +B +A +equal, repaired$/m);
    expect(relations(await inspect())).toEqual({ n1: "equal", n2: "equal", n3: "equal" });
    const localRead = await kv(["get", "away", "-r", "1", "-e", cluster.node("n3").url]);
    expect(localRead.stdout.toString()).toBe("new");
  });

  test(`kv import loads all ${ROWS} rows while a node is killed, and kv export reproduces the file`, async () => {
    const file = join(folder, "rows.jsonl");
    const rows = Array.from(
      { length: ROWS },
      (_, n) =>
        `${JSON.stringify({ bucket: "default", key: `row/${n}`, value: `value ${n}`, ttl: null })}\n`,
    );
    await writeFile(file, rows.join(""));
    const stdin = new PassThrough();
    const importing = new Subprocess(["import", "-", "-e", endpoints, "-o", "json"], { stdin });
    stdin.write(rows.slice(0, ROWS / 2).join(""));
    await waitFor("rows to arrive", async () => {
      const { status } = await fetch(`${cluster.node("n1").url}/v1/kv/default/row/0`);
      return status === 200 || undefined;
    });
    await cluster.node("n2").kill();
    stdin.end(rows.slice(ROWS / 2).join(""));
    await cluster.node("n2").restart();
    const imported = await importing.ended;
    expect(imported).toMatchObject({ exitCode: 0 });
    expect(JSON.parse(imported.stdout.toString())).toMatchObject({ imported: ROWS, refused: 0 });
    const copy = join(folder, "copy.jsonl");
    const exported = await kv(["export", copy, "--keys", file, "-e", cluster.node("n2").url]);
    expect(exported).toMatchObject({ exitCode: 0 });
    expect(await readFile(copy, "utf8")).toBe(rows.join(""));
  });
});

describe("the ./kv launcher script", () => {
  test("runs through symbolic links, from any folder", async () => {
    await symlink(KV_PATH, join(folder, "one"));
    await symlink("one", join(folder, "two"));
    const result = await new Subprocess(["version"], { command: join(folder, "two"), cwd: "/" })
      .ended;
    expect(result.exitCode).toBe(0);
    expect(result.stdout.toString()).toMatch(/^kv \d+\.\d+\.\d+ /);
  });

  test.for([
    ["get k", false],
    ["--version", false],
    ["serve n1", true],
    ["-q --profile none dev", true],
    ["test run", true],
  ] as const)("kv %s gets V8 flags: %s", async ([line, hasFlags]) => {
    await writeFile(join(folder, "node"), '#!/bin/sh\necho "$@"', { mode: 0o755 });
    const env = { PATH: `${folder}:${process.env["PATH"]}` };
    const { stdout } = await new Subprocess(line.split(" "), { env }).ended;
    expect(stdout.toString()).toContain(`/dist/kv/main.js ${line}\n`);
    expect(stdout.toString().startsWith("--max-semi-space-size")).toBe(hasFlags);
  });

  test("prints no error when its output pipe is closed early", async () => {
    const script = `"${KV_PATH}" help | head -1; "${KV_PATH}" serve --help | true`;
    const result = await new Subprocess(["-c", script], { command: "sh" }).ended;
    expect(result).toMatchObject({ exitCode: 0, stderr: "" });
  });
});
