import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import { valueOf } from "../../../support/virtual/virtual-cluster.ts";
import type { Schedule } from "../schedule.ts";
import { Stage } from "../stage.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { recordKey } from "../../../../src/core/record-key.ts";

const bucket = parseBucketName("reused");

/** Schedules in which a record of a removed bucket could reach a new bucket of the same name. */
export const REUSED_NAMES: readonly Schedule[] = [
  {
    name: "a write message that is delayed until its bucket's name is reused is refused",
    catches: ["generation-check-off"],
    run: async () => {
      const stage = await openWithBucket();
      const { cluster, a, b, c } = stage;
      const late = stage.hold({ kind: "write", leg: "request", from: a.id, to: [b.id, c.id] });
      await cluster.errorOf(a.put("k", "old", { bucket, timeoutMs: 200 }));
      await recreate(stage);
      late.release();
      return expectEmpty(stage);
    },
  },
  {
    name: "a read repair that began before its bucket was removed writes nothing into the new bucket",
    catches: ["removal-stamp-ignores-operations"],
    run: async () => {
      const stage = await openWithBucket();
      const { cluster, a, c } = stage;
      const coordinator = await cluster.coordinator();
      stage.hold({ kind: ["write", "repair"], leg: "request", from: a.id, to: c.id }).drop();
      // The read keeps a large record from its first round, but would fetch a small one again.
      await cluster.run(a.put("k", "old".padEnd(20_000, "."), { bucket }));
      await stage.advance(50);
      // No member waits for the operations of a coordinator-only node before it releases a name.
      const late = stage.hold({ kind: ["read", "digest"], leg: "response", to: coordinator.id });
      const read = coordinator
        .get("k", { bucket, r: "all", timeoutMs: 10_000 })
        .catch(() => undefined);
      await stage.until(() => late.count >= 3, "The old value is on its way to the coordinator.");
      const { version } = await recreate(stage);
      await stage.until(
        () => coordinator.clusterConfig.version === version,
        "It knows the new bucket.",
      );
      late.release();
      await cluster.run(read);
      return expectEmpty(stage);
    },
  },
  {
    name: "a data directory that is rolled back to before a removal brings nothing into the new bucket",
    catches: ["reused-name-not-purged"],
    run: async () => {
      const stage = await openWithBucket();
      const { cluster, a, c } = stage;
      await cluster.run(a.put("k", "old", { bucket, w: 3 }));
      const snapshot = c.disk.copy();
      const { version } = await recreate(stage);
      await cluster.run(a.put("kept", "new", { bucket, w: 3 }));
      c.kill();
      c.disk = snapshot;
      await cluster.run(c.start());
      // Checked at once, because the resync that follows would also drop the record.
      await cluster.time.runUntil(() => c.clusterConfig.version >= version, { withinMs: 5_000 });
      const old = c.disk.get(recordKey(bucket, parseKey(utf8("k"))));
      stage.expect(old === undefined, "The member purges the old key before it adopts the bucket.");
      await stage.advance(5_000);
      await cluster.untilInSync();
      const kept = await cluster.run(c.get("kept", { bucket, r: "all" }));
      stage.expect(valueOf(kept) === "new", "The new bucket keeps its own key.");
      return expectEmpty(stage);
    },
  },
];

async function openWithBucket(): Promise<Stage> {
  const stage = await Stage.open();
  await stage.cluster.run(stage.put(stage.a, stage.key, "in another bucket"));
  await create(stage);
  return stage;
}

function create({ cluster, b }: Stage): Promise<{ readonly version: number }> {
  return cluster.run(b.change({ kind: "put", name: bucket, properties: {}, expect: "absent" }));
}

async function recreate(stage: Stage): Promise<{ readonly version: number }> {
  await stage.cluster.run(stage.b.change({ kind: "remove", name: bucket }));
  return create(stage);
}

async function expectEmpty(stage: Stage): ReturnType<Schedule["run"]> {
  await stage.advance(2_000);
  const read = await stage.cluster.run(stage.b.get("k", { bucket, r: "all" }));
  stage.expect(valueOf(read) === undefined, "The new bucket does not have the old key.");
  return stage.end();
}
