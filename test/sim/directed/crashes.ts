import { PEER_REPORTS_MS_MAX } from "../../../src/node/cluster/resync/resync.ts";
import type { Schedule } from "./schedule.ts";
import { Stage, valueIn } from "./stage.ts";

/** Schedules in which machines crash or disks fail at a chosen moment. */
export const CRASHES: readonly Schedule[] = [
  {
    // The coordinator is not a replica, so its timestamp ceiling is its only record of the first write.
    name: "after a power loss, a coordinator writes with a new actor id and higher timestamps",
    catches: ["actor-not-renewed", "timestamp-ceiling-lost-at-restart"],
    run: async () => {
      const stage = await Stage.open({ nodes: 4 });
      const { cluster, a, b, c, key } = stage;
      const x = cluster.node(4);
      const toOthers = stage.hold({ kind: "write", leg: "request", to: [b.id, c.id] });
      const first = await cluster.run(stage.put(x, key, "first", { timeoutMs: 300 }));
      stage.expect(first.outcome === "unknown", "The first write reaches only A.");
      const createdVersion = a.record(key)?.version;
      toOthers.drop();
      x.losePower();
      x.wallOffsetMs -= 3_600_000;
      await cluster.run(x.start());
      await cluster.untilConnected();
      toOthers.release();
      const toA = stage.hold({ kind: "write", leg: "request", to: a.id });
      const fromA = stage.hold({ kind: "timestamp", to: a.id });
      const second = await cluster.run(stage.put(x, key, "second"));
      stage.expect(second.outcome === "ok", "B and C acknowledge the second write.");
      stage.expect(
        b.record(key)?.version.actor !== createdVersion?.actor,
        `${x.id} lost power, so it uses a new actor id.`,
      );
      stage.expect(
        (second.timestamp ?? 0) > (createdVersion?.timestamp ?? Infinity),
        `${x.id} assigns a higher timestamp than before the power loss.`,
      );
      toA.drop();
      fromA.release();
      return stage.end();
    },
  },
  {
    name: "a write whose fsync fails has an unknown outcome, and stays readable if it survives the restart",
    catches: ["storage-error-as-refusal"],
    run: async () => {
      const stage = await Stage.open();
      const { cluster, a, b, c, key } = stage;
      await cluster.run(stage.put(a, key, "1"));
      await stage.advance(100);
      for (const { disk } of cluster.nodes) disk.fail("batch", { applied: true });
      const result = await cluster.run(stage.put(a, key, "2", { timeoutMs: 500 }));
      stage.expect(
        result.outcome === "unknown",
        "The write whose fsync failed has an unknown outcome.",
      );
      for (const node of cluster.nodes) {
        node.kill();
        await cluster.run(node.start());
      }
      await cluster.untilConnected();
      await cluster.run(stage.get(b, key));
      stage.expect(
        valueIn(await cluster.run(stage.get(c, key))) === "2",
        "The write is readable after the restart.",
      );
      await cluster.run(stage.put(c, key, "3"));
      stage.expect(
        valueIn(await cluster.run(stage.get(a, key))) === "3",
        "A later write is readable.",
      );
      return stage.end();
    },
  },
  {
    // Random runs find this only if no peer has recorded the data directory's position. Otherwise
    // the node resyncs from the others before the loss is visible.
    name: "a write that two nodes acknowledge after recovering from full disks survives a power loss on both",
    catches: ["full-disk-not-reopened", "actor-not-renewed-after-full-disk"],
    run: async () => {
      const stage = await Stage.open({ options: { diskFreeBytesMin: 1_048_576 } });
      const { cluster, a, b, c, key } = stage;
      await cluster.run(stage.put(a, key, "1"));
      for (const { disk } of [b, c]) disk.capacityBytes -= disk.freeBytes - 10;
      const result = await cluster.run(stage.put(a, key, "2", { timeoutMs: 500 }));
      stage.expect(
        result.outcome === "unknown",
        "The write to two full disks has an unknown outcome.",
      );
      for (const { disk } of [b, c]) disk.capacityBytes += 2 ** 30;
      await stage.advance(5_000);
      const later = await cluster.run(stage.put(b, key, "3", { w: 3 }));
      stage.expect(later.outcome === "ok", "A write succeeds once space is free.");
      stage.expect(
        a.record(key)?.version.actor !== b.actor,
        `${b.id} may have lost versions that it created, so it uses a new actor id.`,
      );
      a.kill();
      for (const node of [b, c]) node.losePower();
      for (const node of [b, c]) await cluster.run(node.start());
      await stage.advance(PEER_REPORTS_MS_MAX);
      const found = await cluster.run(stage.get(b, key));
      stage.expect(valueIn(found) === "3", "The acknowledged write survives the power loss.");
      await cluster.run(a.start());
      await cluster.untilConnected();
      return stage.end();
    },
  },
];
