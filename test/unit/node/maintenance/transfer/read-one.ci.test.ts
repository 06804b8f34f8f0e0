import { expect, test } from "vitest";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

const KEYS = Array.from({ length: 40 }, (_, i) => `key-${i}`);

test.each([false, true])(
  "a bucket with R=1 W=3 stays readable while a replica is down (rebalancing: %s)",
  async (isRebalancing) => {
    const cluster = await VirtualCluster.open({
      bucket: { r: 1, w: 3 },
      options: { requestTimeoutMs: 500 },
    });
    const n1 = cluster.node(1);
    let coordinator = n1;
    await cluster.run(Promise.all(KEYS.map((key) => n1.put(key, "v"))));
    if (isRebalancing) {
      const n4 = await cluster.join();
      coordinator = n4;
      await cluster.time.runUntil(() =>
        cluster.nodes.every((it) => it.clusterConfig.layout.transfer?.stage === "moving"),
      );
    }
    cluster.node(3).kill();
    await cluster.time.advance(1_000);
    const found = await cluster.run(
      Promise.all(KEYS.map((key) => coordinator.get(key).then(valueOf, ({ code }) => code))),
    );
    expect(found).toEqual(KEYS.map(() => "v"));
  },
);
