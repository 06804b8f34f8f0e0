import type { Finding } from "../../../src/test-bench/checker/history.ts";
import { REPAIR } from "../../../src/core/version/strong/condition.ts";
import type { Schedule } from "./schedule.ts";
import { Stage } from "./stage.ts";
import { expectGone, FAST_GC } from "./tombstone-gc.ts";

function open(nodes = 3): Promise<Stage> {
  const options = { ...FAST_GC, recordCacheBytes: 0 };
  return Stage.open({ nodes, bucket: { mode: "strong", r: 2, w: 2 }, options });
}

function untilCollected(stage: Stage): Promise<void> {
  const { cluster, key } = stage;
  const isCollected = (): boolean => cluster.nodes.every((node) => !node.register(key));
  return stage.until(isCollected, "Every replica garbage-collects the register.");
}

/** A restarts on a disk from before the delete, after all replicas have collected the register. */
async function runRollback(
  between: (stage: Stage) => Promise<void> = () => Promise.resolve(),
): Promise<readonly Finding[]> {
  const stage = await open();
  const { cluster, a, key } = stage;
  await cluster.run(stage.put(a, key, "value"));
  await stage.advance(100);
  const older = a.disk.copy();
  await cluster.run(stage.delete(a, key));
  await untilCollected(stage);
  // By then the peers have received the data directory's position.
  await stage.advance(10_000);
  a.kill();
  await between(stage);
  a.disk = older;
  await cluster.run(a.start());
  await stage.until(() => !a.isInSync, "The rollback is detected.");
  await stage.until(() => a.isInSync, "A resyncs from the others.");
  await stage.advance(5_000);
  await expectGone(stage);
  return stage.end();
}

/** Schedules in which a strong key could fork or be resurrected after its register was garbage-collected. */
export const REGISTER_GC: readonly Schedule[] = [
  {
    name: "a ballot that was promised before a register was collected is rejected afterwards",
    catches: ["ballots-not-fenced"],
    run: async () => {
      const stage = await open(4);
      const { cluster, a, key } = stage;
      const d = cluster.node(4);
      const { timestamp } = await cluster.run(stage.put(a, key, "value"));
      // D forwards the delete to B, so A still has the value and its next ballot in memory.
      cluster.cut([d], [a]);
      await stage.advance(100);
      stage.expect(
        (await cluster.run(stage.delete(d, key))).outcome === "ok",
        "The delete succeeds through B.",
      );
      cluster.heal([d], [a]);
      await cluster.untilConnected();
      await untilCollected(stage);
      const late = await cluster.run(
        stage.replace(a, key, { value: "value", by: "late", timestamp }),
      );
      stage.expect(
        late.code === "condition-unmet",
        "A write conditional on the deleted value fails.",
      );
      return stage.end();
    },
  },
  {
    name: "a register is kept while a replica that has the value cannot be repaired",
    catches: ["registers-not-compared"],
    run: async () => {
      const stage = await open();
      const { cluster, a, c, key } = stage;
      await cluster.run(stage.put(a, key, "value"));
      await stage.advance(100);
      // C stays responsive, but cannot read the register to vote.
      c.disk.fail("getMany", { times: Number.MAX_SAFE_INTEGER });
      await cluster.run(stage.delete(a, key));
      const deletedAt = a.clock.wallMs();
      await stage.advance(15_000);
      const watermarkMs = 1_000 * (a.telemetry.gauge("gcWatermark") ?? 0);
      stage.expect(watermarkMs < deletedAt, "The watermark stays below the tombstone.");
      c.kill();
      c.disk = c.disk.copy();
      await cluster.run(c.start());
      await cluster.untilConnected();
      await stage.advance(5_000);
      await untilCollected(stage);
      await expectGone(stage);
      return stage.end();
    },
  },
  {
    name: "the first version after a collected one has a higher timestamp, although the clock was set back",
    catches: ["first-version-below-its-ballot"],
    run: async () => {
      const stage = await open();
      const { cluster, a, b, key } = stage;
      await stage.advance(10_000);
      await cluster.run(stage.put(a, key, "value"));
      const { timestamp = Infinity } = await cluster.run(stage.delete(a, key));
      await untilCollected(stage);
      a.kill();
      b.clock.wallOffsetMs -= 3_600_000;
      await stage.advance(100);
      const next = await cluster.run(stage.put(b, key, "recreated"));
      stage.expect((next.timestamp ?? 0) > timestamp, "A fencing token only grows.");
      await cluster.run(a.start());
      return stage.end();
    },
  },
  {
    name: "a rolled-back data directory does not resurrect a strong key after tombstone GC",
    catches: ["resync-keeps-collected-register"],
    run: () => runRollback(),
  },
  {
    name: "a rolled-back data directory does not resurrect a collected strong key for which its peers hold only a Paxos promise",
    catches: ["promise-hides-collected-register"],
    run: () =>
      runRollback(async (stage) => {
        const { cluster, b, c, key } = stage;
        // Both promise, but neither proposes anything without the response of the other.
        const promises = stage.hold({ kind: "promise", leg: "response" });
        await cluster.errorOf(b.delete(key, { condition: REPAIR }));
        await stage.advance(3_000);
        promises.release();
        const hasPromised = [b, c].some((node) => node.register(key) !== undefined);
        stage.expect(hasPromised, "B or C stores a promise for the key.");
      }),
  },
];
