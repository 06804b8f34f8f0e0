import { isDeepStrictEqual } from "node:util";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { kv } from "../../support/processes/shell.ts";

/** Three nodes, shared by all tests. The destructive test comes last. */
let cluster: Cluster;
beforeAll(async () => {
  // A resync starts only after the maximum request timeout, so keep that short.
  cluster = await startCluster({ nodes: 3, nodeOptions: { requestTimeoutMaxMs: "5000" } });
});
beforeEach(() => cluster.recoverNodes());
afterAll(() => cluster.stop());

/** Polls `kv status` on these endpoints until its output matches. */
async function waitForStatus(urls: readonly string[], what: RegExp): Promise<{ exitCode: number }> {
  return waitFor(String(what), async () => {
    const { stdout, exitCode } = await kv(["status", "-e", urls.join(",")]);
    return what.test(stdout.toString()) ? { exitCode } : undefined;
  });
}

describe("kv status", () => {
  test("shows the same bucket size as kv bucket, and kv ls --long shows the size of each value", async () => {
    const env = { KV_ENDPOINTS: cluster.urls.join(",") };
    const stdoutOf = async (...argv: readonly string[]): Promise<string> =>
      (await kv(argv, { env })).stdout.toString();
    await stdoutOf("bucket", "create", "sized", "--w", "3", "--ttl-seconds", "36000");
    await stdoutOf("put", "k", "12345", "-b", "sized", "--content-type", "text/csv");
    // One key of 6 bytes: 1 for its name and 5 for its value.
    await waitForStatus(cluster.urls, /^sized +1 +6 B +0$/m);
    expect(await stdoutOf("bucket", "ls")).toMatch(/^sized .* 1 +6 B$/m);
    expect(await stdoutOf("bucket", "show", "sized")).toMatch(/^1 +6 B +0$/m);
    // Columns: value size, remaining TTL (36,000 s is 10 h), content type, key.
    expect(await stdoutOf("ls", "--long", "-b", "sized")).toMatch(/^ +5 B +1\d h +text\/csv +k\n$/);
    await stdoutOf("bucket", "rm", "sized", "--yes");
    expect(await stdoutOf("status")).not.toContain("sized");
  });

  test("reports the same read and write availability that clients observe, with one and two of three nodes down", async () => {
    const all = cluster.urls.join(",");
    const env = { KV_ENDPOINTS: all, KV_TIMEOUT: "2000" };
    await kv(["bucket", "create", "read-all", "--r", "3", "--w", "1"], { env });
    await kv(["bucket", "create", "write-all", "--r", "1", "--w", "3"], { env });
    const buckets = ["default", "read-all", "write-all"];
    for (const bucket of buckets) {
      expect((await kv(["put", "k", "v", "-b", bucket], { env })).exitCode).toBe(0);
    }
    const reported = async () => {
      const { stdout } = await kv(["status", "-o", "jsonl"], { env });
      const lines = stdout.toString().trim().split("\n");
      return lines
        .map((line) => JSON.parse(line) as Record<string, unknown>)
        .filter(({ kind }) => kind === "bucket")
        .map(({ bucket, unreadable, unwritable }) => ({
          bucket,
          reads: unreadable === 0,
          writes: unwritable === 0,
        }))
        .toSorted((a, b) => buckets.indexOf(String(a.bucket)) - buckets.indexOf(String(b.bucket)));
    };
    const observed = async () => {
      const rows = [];
      for (const bucket of buckets) {
        const get = await kv(["get", "k", "-b", bucket], { env });
        const put = await kv(["put", "k", "v", "-b", bucket], { env });
        rows.push({ bucket, reads: get.exitCode === 0, writes: put.exitCode === 0 });
      }
      return rows;
    };
    for (const id of ["n3", "n2"]) {
      await cluster.node(id).kill();
      await waitForStatus([cluster.urls[0] ?? ""], new RegExp(`n1.* cannot reach ${id} `));
      // A node that has lost the majority keeps serving until its configuration lease expires.
      await expect
        .poll(async () => ({ byStatus: await reported(), byClients: await observed() }), {
          timeout: 30_000,
        })
        .toSatisfy(({ byStatus, byClients }) => isDeepStrictEqual(byStatus, byClients));
    }
  });
});
