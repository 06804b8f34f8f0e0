import { put, readAll, remove } from "../../../unit/coordinator/transactions/support.ts";
import { writeIdOf } from "../../../support/virtual/virtual-cluster.ts";
import type { Hold } from "../hold.ts";
import type { Schedule } from "../schedule.ts";
import { openScene } from "./scene.ts";

/** With one replica, each key is read by one message. */
const ONE_REPLICA = { bucket: { n: 1, r: 1, w: 1 } };
const READS = ["read", "read-many", "digest", "digest-many"] as const;

/** Schedules in which a read could show a part of a transaction. */
export const TRANSACTION_READS: readonly Schedule[] = [
  {
    name: "a read finds a committed write of a new key before that key is released",
    catches: ["intent-on-absent-key-unseen", "commit-record-forgotten-early"],
    run: async () => {
      const { stage, primary, secondary, hold, send, read } = await openScene();
      hold("release", secondary);
      void send([put(primary, "new"), put(secondary, "new")]);
      await stage.advance(100);
      stage.expect((await read(primary)) === "new", "The transaction has committed.");
      stage.expect((await read(secondary)) === "new", "The other key shows it too.");
      return stage.end();
    },
  },
  {
    name: "an atomic read notices a key that is written and deleted between its passes",
    catches: ["atomic-read-reads-once", "atomic-read-ignores-tombstones"],
    run: async () => {
      const { stage, coordinator, primary, secondary, send } = await openScene(ONE_REPLICA);
      const { cluster, a, b, c } = stage;
      const holdReads = (to: typeof a): Hold =>
        stage.hold({ kind: READS, from: coordinator.id, to: to.id });
      const ofSecondary = holdReads(c);
      const found = readAll(coordinator, [primary, secondary]);
      await stage.advance(10);
      await cluster.run(send([put(primary, "1"), put(secondary, "1")], { via: b }));
      const ofPrimary = holdReads(a);
      ofSecondary.release();
      await stage.advance(10);
      const second = { via: b, writeId: writeIdOf("second") };
      await cluster.run(send([remove(primary), put(secondary, "2")], second));
      ofPrimary.release();
      const values = (await cluster.run(found)).join();
      stage.expect([",", "1,1", ",2"].includes(values), `The keys never held '${values}'.`);
      return stage.end();
    },
  },
];
