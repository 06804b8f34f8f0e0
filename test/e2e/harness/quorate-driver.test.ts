// A driver connects the consistency tester, `kv test run`, to a store. This one must never touch a user's data.
import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import type { Target } from "../../../src/harness/driver/driver.ts";
import { quorateDriver } from "../../../src/harness/drivers/quorate.ts";
import { startCluster } from "../../support/processes/cluster.ts";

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
