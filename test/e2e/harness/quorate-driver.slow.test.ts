// A driver connects the consistency tester, `kv test run`, to a store. This one must never touch a user's data.
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import type { Target } from "../../../src/test-bench/workload/driver.ts";
import { quorateDriver } from "../../../src/test-bench/drivers/quorate.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

test("the Quorate driver of kv test run creates and removes its own bucket, and refuses an existing one (N=1)", async () => {
  await using cluster = await startCluster({ nodes: 1 });
  await using client = new KvClient({ endpoints: cluster.urls });
  const target: Target = {
    endpoints: cluster.urls,
    namespace: "scratch",
    workload: "lock",
    timeoutMs: 20_000,
    options: {},
  };
  const bucketNames = async (): Promise<string[]> =>
    (await client.admin.buckets()).buckets.map(({ name }) => name);

  await client.put("key", "precious");
  const existing = { ...target, namespace: "default", workload: "register" };
  await expect(quorateDriver().open(existing)).rejects.toMatchObject({ code: "bucket-exists" });
  // One node cannot hold three replicas.
  await expect(quorateDriver({ n: 3 }).open(target)).rejects.toMatchObject({
    code: "bucket-property-invalid",
  });

  const store = await quorateDriver().open(target);
  expect(store.bucket).toEqual({ mode: "strong", n: 1, r: 1, w: 1 });
  const [connection] = store.connections;
  expect(connection?.node).toBe("n1");
  // The arguments are key, owner and lease in ms.
  const { token = 0 } = (await connection?.acquire?.("lock", "a", 60_000)) ?? {};
  expect(await connection?.acquire?.("lock", "b", 60_000)).toBeUndefined();
  expect(await connection?.release?.("lock", "b", token)).toBe(false);
  expect(await connection?.release?.("lock", "a", token)).toBe(true);
  expect(await connection?.get("counter")).toBeUndefined();
  expect(await connection?.increment?.("counter")).toBe(1);
  expect(await connection?.get("counter")).toEqual({ value: "1" });

  // The cleanup is idempotent.
  await store.cleanUp();
  await store.cleanUp();
  await store.close();
  expect(await bucketNames()).toEqual(["default"]);
  expect((await client.get("key")).kind).toBe("value");
});

test.each(["bank", "unique-index"])(
  "kv test run passes %s, and kv check its history (N=1)",
  async (workload) => {
    await using cluster = await startCluster({ nodes: 1 });
    const flags = ["--workload", workload, "--time", "1", "--out", temporaryFolder(), "-o", "json"];
    const run = await kv(["test", "run", ...flags, "-e", cluster.urls.join()]);
    expect(run.exitCode, String(run.stdout) + run.stderr).toBe(0);
    const { report } = JSON.parse(String(run.stdout)) as { report: string };
    const history = join(dirname(report), "history.jsonl");
    const check = await kv(["check", history]);
    expect(String(check.stdout)).toMatch(
      /^ok .*\(strict-serializable\)[^]*^ok .*\(transaction-invariants\)/m,
    );
    expect((await kv(["check", history, "--only-key", "a"])).stderr).toContain("span keys");
  },
);
