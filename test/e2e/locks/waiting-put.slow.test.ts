// A put with `ifAbsent` and `wait` blocks until the key has no value. This is how a lock is acquired.
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { untilFinalised } from "../backup/until-final.ts";

const bucket = "locks";
const WAIT_UNTIL_ABSENT = { bucket, ifAbsent: true, wait: true, timeoutMs: 60_000 };

let cluster: Cluster;
let client: KvClient;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
  client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
  // A new cluster enables its release's features shortly after its start.
  await untilFinalised(cluster, client);
  await client.admin.putBucket(bucket, { mode: "strong" });
});

afterAll(async () => {
  await client.close();
  await cluster.stop();
});

test("a put with ifAbsent and wait succeeds when the old value expires, and gets a higher fencing token", async () => {
  const held = await client.put("expiring", "old", { ...WAIT_UNTIL_ABSENT, ttlSeconds: 1 });
  const calledAt = performance.now();
  const { fencingToken, waitedMs } = await client.put("expiring", "new", WAIT_UNTIL_ABSENT);
  expect(fencingToken).toBeGreaterThan(held.fencingToken ?? Infinity);
  expect(waitedMs).toBeLessThanOrEqual(performance.now() - calledAt);
});

test("a put with ifAbsent and wait fails only after its full timeout if the key keeps its value", async () => {
  await client.put("held", "old", WAIT_UNTIL_ABSENT);
  const calledAt = performance.now();
  const put = client.put("held", "new", { ...WAIT_UNTIL_ABSENT, timeoutMs: 1_500 });
  await expect(put).rejects.toMatchObject({ code: "condition-unmet" });
  expect(performance.now() - calledAt).toBeGreaterThan(1_490);
});

test("a put with ifAbsent and wait is not applied after its client has disconnected", async () => {
  await client.put("abandoned", "old", WAIT_UNTIL_ABSENT);
  const signal = AbortSignal.timeout(500);
  await expect(client.put("abandoned", "gone", { ...WAIT_UNTIL_ABSENT, signal })).rejects.toThrow(
    /timeout/,
  );
  await client.get("abandoned", { bucket });
  // If the aborted put were still waiting, it would take the key after this delete and block the next put.
  await client.delete("abandoned", { bucket });
  await client.put("abandoned", "next", { ...WAIT_UNTIL_ABSENT, timeoutMs: 10_000 });
  const found = await client.get("abandoned", { bucket });
  expect(found.kind === "value" && found.text()).toBe("next");
});
