import { retryBucketChange, openWithVoters } from "./cluster-config.ts";
import { deleteAndCollect, expectGone, FAST_GC } from "./tombstone-gc.ts";
import type { Schedule } from "./schedule.ts";
import { Stage } from "./stage.ts";

/** Longer than a member assumes that it is in sync when no peer reports otherwise. */
const ASSUMED_IN_SYNC_MS = 3_000;

/**
 * Schedules with D, a coordinator-only node: no member waits for it, and it must not mislead any.
 */
export const COORDINATORS: readonly Schedule[] = [
  {
    name: "a delayed read repair from a coordinator-only node does not resurrect a key after tombstone GC",
    catches: ["coordinator-resurrects-deleted-key"],
    run: async () => {
      const stage = await Stage.open({ options: FAST_GC });
      const { cluster, b, c, key } = stage;
      const d = await cluster.coordinator();
      cluster.cut([b], [c]);
      await cluster.run(stage.put(b, key, "value"));
      const late = stage.hold({ kind: "repair", from: d.id, to: c.id });
      const read = stage.get(d, key, { r: 3, timeoutMs: 2_000 });
      await stage.until(() => late.count > 0, "D has read the value, and C lacks it.");
      cluster.heal([b], [c]);
      await deleteAndCollect(stage);
      await cluster.run(read);
      late.release();
      await stage.advance(1_000);
      await expectGone(stage);
      return stage.end();
    },
  },
  {
    name: "a coordinator-only node that missed a change of R and W does not read with the old quorum",
    catches: ["coordinators-not-waited-for"],
    run: async () => {
      const stage = await openWithVoters({ bucket: { r: 1, w: 3 } });
      const { cluster, a, b, key } = stage;
      const d = await cluster.coordinator();
      await cluster.run(stage.put(b, key, "old"));
      stage.hold({ kind: ["coordinator-heartbeat", "document"], from: d.id });
      await retryBucketChange(stage, b, { r: 2 });
      await retryBucketChange(stage, b, { w: 2 });
      stage.hold({ kind: "write", from: b.id, to: a.id }).drop();
      const written = await cluster.run(stage.put(b, key, "new"));
      stage.expect(written.outcome === "ok", "The write succeeds with W=2.");
      await stage.advance(1);
      await cluster.run(stage.get(d, key, { timeoutMs: 500 }));
      return stage.end();
    },
  },
  {
    name: "a coordinator-only node does not count a rolled-back member that no peer has verified",
    catches: ["coordinator-trusts-unverified-disk"],
    run: async () => {
      const stage = await openWithVoters();
      const { cluster, a, b, c, key } = stage;
      const d = await cluster.coordinator();
      const older = a.disk.copy();
      stage.hold({ kind: "write", to: c.id }).drop();
      await cluster.run(stage.put(b, key, "value"));
      await stage.advance(1_000);
      a.kill();
      b.kill();
      a.disk = older;
      cluster.cut([a], [b, c]);
      await cluster.run(a.start());
      await stage.advance(ASSUMED_IN_SYNC_MS);
      stage.expect(d.isConnectedTo(a) && d.isConnectedTo(c), "D reaches two of three members.");
      await cluster.run(stage.get(d, key, { timeoutMs: 500 }));
      cluster.heal([a], [b, c]);
      await cluster.run(b.start());
      await cluster.untilConnected();
      await cluster.untilInSync();
      return stage.end();
    },
  },
];
