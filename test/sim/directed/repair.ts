import { copyTrees, inconsistentTrees } from "../../support/virtual/stored-trees.ts";
import type { Schedule } from "./schedule.ts";
import { Stage, valueIn } from "./stage.ts";
import { expectGone, FAST_GC } from "./tombstone-gc.ts";

/** Schedules in which replicas disagree, and a read must repair them before it returns. */
export const REPAIR: readonly Schedule[] = [
  {
    // A has 2, B and C have 1; a read of {A, B} may return 2 only when a read of {B, C} will too.
    name: "a read does not return a version held by one replica until read repair has copied it",
    catches: ["no-write-back", "write-back-waits-for-one"],
    run: async () => {
      const stage = await Stage.open();
      const { cluster, a, c, key } = stage;
      await cluster.run(stage.put(a, key, "1"));
      await stage.advance(100);
      const writes = stage.hold({ kind: "write", leg: "request", from: a.id });
      const partial = stage.put(a, key, "2", { timeoutMs: 200 });
      await cluster.run(partial);
      writes.drop();
      const repairs = stage.hold({ kind: "repair", leg: "request", from: a.id });
      const first = stage.get(a, key, { timeoutMs: 1_000 });
      await stage.advance(100);
      stage.hold({ kind: ["read", "digest"], leg: "request", from: c.id, to: a.id });
      const second = await cluster.run(stage.get(c, key));
      stage.expect(valueIn(second) === "1", "The second get asks B and C, which hold 1.");
      repairs.release();
      await cluster.run(first);
      return stage.end();
    },
  },
  {
    // B has applied the write-back, but its acknowledgement is still in flight. A read must wait
    // for it.
    name: "a read waits for the acknowledgement of its read repair",
    catches: ["no-write-back", "write-back-waits-for-one"],
    run: async () => {
      const stage = await Stage.open();
      const { cluster, a, b, c, key } = stage;
      await cluster.run(stage.put(a, key, "1"));
      await stage.advance(100);
      const writes = stage.hold({ kind: "write", leg: "request", from: a.id });
      await cluster.run(stage.put(a, key, "2", { timeoutMs: 200 }));
      writes.drop();
      const acks = stage.hold({ kind: "repair", leg: "response", from: [b.id, c.id], to: a.id });
      writes.release();
      const first = stage.get(a, key, { timeoutMs: 1_000 });
      await stage.until(() => acks.count === 2, "The read writes back to B and C.");
      let hasReturned = false;
      void first.then(() => (hasReturned = true));
      await stage.advance(100);
      stage.expect(!hasReturned, "A read waits for the acknowledgement of its write-back.");
      acks.release();
      stage.expect(
        valueIn(await cluster.run(first)) === "2",
        "The read returns the repaired value.",
      );
      return stage.end();
    },
  },
  {
    // A has a tombstone, B has nothing, and C has an older value. The outcome of both writes is
    // unknown.
    name: "a read distinguishes a tombstone from a missing record, and repairs it",
    catches: ["digest-ignores-tombstones"],
    run: async () => {
      const stage = await Stage.open();
      const { cluster, a, c, key } = stage;
      const writesFromC = stage.hold({ kind: "write", leg: "request", from: c.id });
      await cluster.run(stage.put(c, key, "older", { timeoutMs: 200 }));
      writesFromC.drop();
      const writesFromA = stage.hold({ kind: "write", leg: "request", from: a.id });
      await cluster.run(stage.delete(a, key, { timeoutMs: 200 }));
      writesFromA.drop();
      stage.hold({ kind: ["read", "digest"], leg: "request", from: a.id, to: c.id });
      stage.hold({ kind: ["read", "digest"], leg: "request", from: c.id, to: a.id });
      stage.hold({ kind: "repair", leg: "request", from: a.id, to: c.id });
      const first = await cluster.run(stage.get(a, key));
      stage.expect(first.timestamp !== undefined, "The first get finds the tombstone.");
      const second = await cluster.run(stage.get(c, key));
      stage.expect(
        second.timestamp === first.timestamp,
        "The second get, through C, also finds the tombstone.",
      );
      return stage.end();
    },
  },
];

/** Schedules in which a Merkle tree does not match its records. */
export const TREES: readonly Schedule[] = [
  {
    name: "trees are rebuilt after a power loss that undid a write but kept a later one",
    catches: ["stale-tree-trusted"],
    run: async () => {
      const stage = await Stage.open();
      const { cluster, a, b, key } = stage;
      await cluster.run(stage.put(b, key, "lost", { w: 3, durability: "async" }));
      a.disk.rotateLog();
      await cluster.run(stage.put(b, key, "kept", { w: 3 }));
      a.losePower();
      await cluster.run(a.start());
      await stage.advance(5_000);
      stage.expect((await inconsistentTrees(a.disk)).length === 0, "A's trees match its records.");
      return stage.end();
    },
  },
  {
    name: "a replica whose tree wrongly includes a tombstone gets it before it is collected",
    catches: ["tombstone-collected-on-equal-trees"],
    run: async () => {
      const stage = await Stage.open({ options: FAST_GC });
      const { cluster, a, b, c, key } = stage;
      await cluster.run(stage.put(b, key, "value", { w: 3 }));
      a.kill();
      await cluster.run(stage.delete(b, key));
      // The restart discards B's hint.
      b.kill();
      copyTrees({ from: c.disk, to: a.disk });
      await cluster.run(Promise.all([a.start(), b.start()]));
      const isCollected = (): boolean => [b, c].every((node) => node.record(key) === undefined);
      await stage.until(isCollected, "B and C collect the tombstone.");
      stage.expect(a.record(key)?.version.content === undefined, "A no longer has the value.");
      await expectGone(stage);
      return stage.end();
    },
  },
];
