import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { openWithVoters, retryBucketChange } from "../cluster-config.ts";
import type { Schedule } from "../schedule.ts";
import { valueIn, type Stage } from "../stage.ts";

/** Only the repair that a change of W starts may copy a write. */
const options = { antiEntropyKeysPerSecond: 0 };

/** Schedules in which a bucket goes from R=2 W=2 to R=1 W=3, and C misses a write. */
export const QUORUM_CHANGES: readonly Schedule[] = [
  {
    name: "a lower R takes effect only when the earlier writes are on the new W replicas",
    catches: ["quorums-switch-at-once", "quorum-repair-skips-keys"],
    run: async () => {
      const stage = await openWithVoters({ options });
      const { cluster, a, c, key } = stage;
      c.kill();
      await cluster.run(stage.put(a, key, "value"));
      await retryBucketChange(stage, a, { r: 1, w: 3 });
      await cluster.run(c.start());
      return expectValueAfterSwitch(stage);
    },
  },
  ...(["member", "coordinator-only node"] as const).map((role): Schedule => ({
    name: `the repair for a higher W waits for a write that a ${role} began with the old W`,
    catches: ["quorum-repair-skips-drain"],
    run: async () => {
      const stage = await openWithVoters({ options });
      const { cluster, a, b, c, key } = stage;
      const node = role === "member" ? b : await cluster.coordinator();
      const queries = stage.hold({ kind: "timestamp", from: node.id });
      stage.hold({ kind: "write", to: c.id }).drop();
      const write = stage.put(node, key, "value", { timeoutMs: 5_000 });
      await stage.until(() => queries.count > 0, "The write has begun.");
      await retryBucketChange(stage, a, { r: 1, w: 3 });
      await stage.advance(3_000);
      queries.release();
      stage.expect((await cluster.run(write)).outcome === "ok", "The write succeeds with W=2.");
      return expectValueAfterSwitch(stage);
    },
  })),
];

async function expectValueAfterSwitch(stage: Stage): ReturnType<Schedule["run"]> {
  const { cluster, c, key } = stage;
  await stage.until(() => {
    const bucket = c.clusterConfig.buckets.get(DEFAULT_BUCKET);
    return bucket?.r === 1 && bucket.transition === undefined;
  }, "The cluster switches by itself.");
  await stage.advance(3_000);
  stage.expect(valueIn(await cluster.run(stage.get(c, key))) === "value", "C alone has the value.");
  return stage.end();
}
