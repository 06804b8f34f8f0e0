import { writeIdOf } from "../../support/virtual/virtual-cluster.ts";
import type { Schedule } from "./schedule.ts";
import { Stage, valueIn } from "./stage.ts";

const HEARTBEAT_MS = 200;
/** After this time the newly measured offsets outvote the earlier ones. */
const MEASURED_MS = 5 * HEARTBEAT_MS;

/** Schedules in which wall clocks are wrong. */
export const CLOCKS: readonly Schedule[] = [
  {
    name: "a coordinator whose clock is behind does not return an expired value",
    catches: ["expiry-by-local-clock"],
    run: async () => {
      const stage = await Stage.open({ wallOffsetsMs: [-10_000, 0, 0] });
      const { cluster, a, b, key } = stage;
      await cluster.run(stage.put(b, key, "for a second", { ttlSeconds: 1, w: 3 }));
      const early = await cluster.run(stage.get(a, key));
      stage.expect(
        !early.expired && valueIn(early) !== undefined,
        "The value is readable before it expires.",
      );
      await stage.advance(2_000);
      const late = await cluster.run(stage.get(a, key));
      stage.expect(late.expired, "A sees from another replica's clock that the value has expired.");
      return stage.end();
    },
  },
  {
    // D is not a replica of the key, so it learns A's clock only from A's response.
    name: "a read that fetches records in a second round still honours expiry by the first replica's clock",
    catches: ["expiry-ignores-first-replica-clock"],
    run: async () => {
      const stage = await Stage.open({ nodes: 4, wallOffsetsMs: [10_000, 0, 0, 0] });
      const { cluster, a, b, c, key } = stage;
      const missed = stage.hold({ kind: "write", leg: "request", to: b.id });
      // The second round asks A again only for a small record.
      const large = "for a second".padEnd(20_000, ".");
      await cluster.run(stage.put(c, key, large, { ttlSeconds: 1, writeId: writeIdOf("large") }));
      missed.drop();
      stage.expect(a.record(key) !== undefined, "A stores the record.");
      stage.expect(b.record(key) === undefined, "B missed the write, so D needs a second round.");
      const read = await cluster.run(stage.get(cluster.node(4), key));
      stage.expect(read.expired, "The value has expired by A's clock.");
      return stage.end();
    },
  },
  {
    name: "a node whose clock jumped stops coordinating until it is corrected, but still serves as a replica",
    catches: ["clock-guard-off"],
    run: async () => {
      const stage = await Stage.open({
        options: { clockOffsetMaxMs: 500, heartbeatEveryMs: HEARTBEAT_MS },
      });
      const { cluster, a, b, key } = stage;
      await stage.advance(MEASURED_MS);
      a.clock.wallOffsetMs = 400;
      const near = await cluster.run(stage.put(a, key, "by a clock that is nearly right"));
      stage.expect(near.outcome === "ok", "A accepts writes with a clock offset of 400 ms.");
      a.clock.wallOffsetMs = 60_000;
      const refused = await cluster.run(stage.put(a, key, "by a wrong clock"));
      stage.expect(refused.code === "clock-unsafe", "A rejects the write with clock-unsafe.");
      stage.expect(refused.outcome === "not-applied", "The rejected write is not applied.");
      const taken = await cluster.run(stage.put(b, key, "by a right clock", { w: 3 }));
      stage.expect(taken.outcome === "ok", "A still acknowledges writes as a replica.");
      a.clock.wallOffsetMs = 0;
      const again = await cluster.run(stage.put(a, key, "by a clock that was set right"));
      stage.expect(again.outcome === "ok", "A coordinates again once its clock is corrected.");
      return stage.end();
    },
  },
];
