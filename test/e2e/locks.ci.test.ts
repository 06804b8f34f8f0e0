// Processes compete for one lock. A tenure is the interval in which one of them held it, with its fencing token.
import { expect, test } from "vitest";
import { contend } from "../../bench/locks/contend.ts";
import { violationsOf } from "../../bench/locks/tenures.ts";
import { KvClient } from "../../src/client/client.ts";
import { startCluster } from "../support/processes/cluster.ts";

test("a lock stays exclusive and its fencing tokens increase while holders and nodes are killed and paused", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  await using client = new KvClient({ endpoints: cluster.urls });
  await client.admin.putBucket("locks", { mode: "strong" });
  // One holder and one node get a fault in every 12 handovers.
  const options = { bucket: "locks", processes: 4, handovers: 60, ttlSeconds: 2, faultEvery: 12 };
  const { tenures, counts } = await contend(cluster, options);
  expect(violationsOf(tenures)).toEqual([]);
  // The first holder, and one more per handover.
  expect(tenures).toHaveLength(61);
  expect([...counts.keys()]).toEqual(
    expect.arrayContaining(["holders killed", "holders paused", "nodes killed", "leases lost"]),
  );
});

test("the lock history checker reports overlapping holders and a fencing token that does not increase", () => {
  const tenures = [
    { token: 5, fromMs: 20, untilMs: 30 },
    { token: 4, fromMs: 0, untilMs: 21 },
    { token: 5, fromMs: 30, untilMs: 40 },
  ];
  expect(violationsOf(tenures)).toEqual(["token 5 overlaps 4 by 1.0 ms", "token 5 follows 5"]);
});
