import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { NO_PLAN } from "../../../src/core/layout/plan.ts";
import type { PlanChange } from "../../../src/core/layout/plan.ts";
import type { VirtualNode } from "../../support/virtual/virtual-node.ts";
import { openWithVoters } from "./cluster-config.ts";
import type { Schedule } from "./schedule.ts";
import type { Stage } from "./stage.ts";

const TRANSFER_MS_MAX = 60_000;
const LOOK_MS = 1_000;

/** Schedules in which a rebalance moves data that only some replicas store. */
export const PLANS: readonly Schedule[] = [
  {
    name: "where N falls the replicas that stay copy what the others alone have acknowledged",
    catches: ["n-falls-without-a-copy"],
    play: async () => {
      const stage = await openWithVoters({ bucket: { r: 3, w: 1 } });
      const { cluster, a, b, c } = stage;
      const key = cluster.keyOf(b, c, a);
      const writes = stage.hold({ kind: "write", leg: "request", from: a.id });
      await cluster.run(stage.put(a, key, "1"));
      writes.drop();
      await make(stage, a, { sizes: new Map([[DEFAULT_BUCKET, { n: 2 }]]) });
      stage.expect(cluster.holders(key).join() === [b.id, c.id].join(), "A has left the replicas.");
      await cluster.run(stage.get(b, key));
      return stage.end();
    },
  },
  {
    name: "a dead member is removed, and nobody waits for it",
    catches: ["dead-members-copied-from"],
    play: async () => {
      const stage = await openWithVoters({ nodes: 4 });
      const { cluster, a, b, c, key } = stage;
      await cluster.run(stage.put(a, key, "1"));
      c.kill();
      await make(stage, a, { dead: [c.id] });
      await cluster.run(stage.get(b, key));
      stage.expect(!cluster.holders(key).includes(c.id), "Another member holds it now.");
      return stage.end();
    },
  },
];

/** Submits the plan and waits for the rebalance to complete. */
async function make(stage: Stage, node: VirtualNode, plan: Partial<PlanChange>): Promise<void> {
  const { cluster } = stage;
  await cluster.run(node.change({ ...NO_PLAN, ...plan }));
  for (let ms = 0; ms < TRANSFER_MS_MAX && node.clusterConfig.layout.transfer; ms += LOOK_MS) {
    await stage.advance(LOOK_MS);
  }
  stage.expect(node.clusterConfig.layout.transfer === undefined, "The transfer comes to its end.");
}
