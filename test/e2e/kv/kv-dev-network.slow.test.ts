// Partitions a real `kv dev`, with `kv` and over HTTP. The tests share it, and each heals it.
import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { eventually } from "../../support/eventually.ts";
import { needs } from "../../support/needs.ts";
import { DevCluster } from "../../support/processes/dev-cluster.ts";
import { kv } from "../../support/processes/shell.ts";

const PYTHON = process.env["PYTHON"] ?? "python3";
const [N1, N2, N3] = [0, 1, 2];

let dev: DevCluster;
let credentials: readonly string[] = [];
beforeAll(async () => {
  dev = await DevCluster.open();
});
afterEach(() => run("dev heal"));
afterAll(() => dev[Symbol.asyncDispose]());

/** Runs kv against one node. @returns stdout */
async function run(line: string, node = N1): Promise<string> {
  const { exitCode, stdout, stderr } = await kv([
    ...line.split(" "),
    "-e",
    dev.url(node),
    ...credentials,
  ]);
  expect(exitCode, stderr).toBe(0);
  return stdout.toString().trim();
}

/** Whether the node acknowledges a write that needs all three replicas. */
async function reachesAll(node: number): Promise<boolean> {
  const url = `${dev.url(node)}/v1/kv/default/all?w=3&timeout=500`;
  return (await fetch(url, { method: "PUT", body: "v" })).ok;
}

test.skipIf(!needs(PYTHON))("a Python test partitions and heals kv dev over HTTP", async () => {
  const script = join(import.meta.dirname, "../python/partition.py");
  const urls = [N1, N2, N3].map((node) => dev.url(node));
  const { stdout } = await promisify(execFile)(PYTHON, ["-B", script, ...urls]);
  expect(stdout).toBe("passed\n");
});

test("a cut in one direction fails the requests of both its ends, and no others", async () => {
  expect(await run("dev cut n1 n2")).toBe("cut: n1 → n2");
  // n2's requests arrive, but the responses do not.
  expect([await reachesAll(N2), await reachesAll(N1)]).toEqual([false, false]);
  await run("put all v -w 3 --timeout 30000", N3);
});

test("a partition outlasts a restart, and after a heal without repair only a read updates the stale replica", async () => {
  await run("put k old -w 3 --timeout 30000");
  await run("dev kill n3");
  expect(await run("dev isolate n3")).toBe("partitioned: n1 n2 | n3");
  await run("dev start n3");
  await run("put k new --timeout 30000");
  expect([await reachesAll(N1), await reachesAll(N3)]).toEqual([false, false]);
  expect(await run("dev heal --no-repair")).toBe(
    "no link is cut; hints and anti-entropy are paused",
  );
  await run("put other v -w 3 --timeout 30000");
  // Hints and anti-entropy would have run by now. On a slow machine, this only proves less.
  await new Promise((resolve) => setTimeout(resolve, 3_000));
  // A read would query another replica too if n3 were slow, and so repair it.
  await using client = new KvClient({ endpoints: dev.url(N3), timeoutMs: 30_000 });
  expect((await client.explain("k")).replicas).toContainEqual(
    expect.objectContaining({ node: "n3", relation: "behind" }),
  );
  expect(await run("get k -r all --timeout 30000")).toBe("new");
  await eventually(async () => expect(await run("get k -r 1", N3)).toBe("new"));
});

test("after a heal, background repair updates a key that nobody reads", async () => {
  await run("dev heal --no-repair");
  await run("dev partition n1,n2 n3");
  await run("put unread v --timeout 30000");
  await run("dev heal");
  await eventually(async () => expect(await run("get unread -r 1", N3)).toBe("v"));
});

test.each([
  ["dev isolate n9", 2, "kv dev runs n1, n2, n3, but not 'n9'"],
  ["dev partition n1,n2,n3", 1, "this would cut no link"],
  ["dev --port 9000 isolate n1", 2, "--port is for starting a cluster"],
])("kv %s exits with %i and names the cause", async (line, exitCode, message) => {
  const result = await kv([...line.split(" "), "-e", dev.url(N1)]);
  expect(result).toMatchObject({ exitCode, stderr: expect.stringContaining(message) });
});

// The last test, because a cluster's users are permanent.
test("with users, kv dev gets ready, and heals a partition that leaves no majority", async () => {
  const tokenFile = join(dev.home, "token");
  await writeFile(tokenFile, await run("user add op --role operator --enable"), { mode: 0o600 });
  credentials = ["--token-file", tokenFile];
  await dev.end();
  await dev.ensureServing();
  await run("dev partition n1 n2 n3");
  await eventually(async () => {
    const { stderr } = await kv([
      "get",
      "k",
      "--timeout",
      "3000",
      "-e",
      dev.url(N1),
      ...credentials,
    ]);
    expect(stderr).toContain("cannot authenticate anyone");
  });
  expect((await kv(["dev", "heal", "-e", dev.url(N1)])).exitCode).not.toBe(0);
  expect(await run("dev pause n2")).toBe("n2 is paused");
  await run("dev resume n2");
  expect(await run("dev heal")).toBe("no link is cut");
});
