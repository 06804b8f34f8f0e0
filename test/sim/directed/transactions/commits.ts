import type { Finding } from "../../../../src/test-bench/checker/history.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import { REPAIR } from "../../../../src/core/version/strong/condition.ts";
import { failureOf } from "../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../support/virtual/virtual-node.ts";
import { ABSENT, at, put, transact } from "../../../unit/coordinator/transactions/support.ts";
import type { Hold } from "../hold.ts";
import type { Schedule } from "../schedule.ts";
import { FAST_GC } from "../tombstone-gc.ts";
import { openScene, type Scene } from "./scene.ts";

/** A put of the secondary key ends while the transaction is held back. So the transaction must come after it. */
async function overtake(holdsOf: (scene: Scene) => readonly Hold[]): Promise<readonly Finding[]> {
  const scene = await openScene();
  const { stage, primary, secondary, send, read } = scene;
  const holds = holdsOf(scene);
  const result = send([put(primary, "new"), put(secondary, "new")]);
  await stage.advance(50);
  // A wide transaction aborts it early, while the steps that are held back are still within their deadlines.
  const padding = Array.from({ length: 16 }, (_, i) => put(`padding-${i}`, ""));
  await stage.cluster.run(transact(stage.c, [put(secondary, "overtaking"), ...padding]));
  for (const hold of holds) {
    hold.release();
    await stage.advance(50);
  }
  stage.expect((await stage.cluster.run(result)) === "ok", "The transaction commits.");
  stage.expect((await read(secondary)) === "new", "It has written both keys.");
  return stage.end();
}

/**
 * B remembers the primary as empty. The intent is decided on A and C, and an abort removes it only from A. So A and B
 * both have empty registers, but the commit can still succeed on B and C.
 */
async function abortOnMinority(): Promise<readonly Finding[]> {
  const { stage, coordinator, primary, secondary, hold, send, read } = await openScene();
  const { cluster, a, b, c } = stage;
  const key = storageKeyOf(primary);
  const reader = await cluster.coordinator("c2");
  cluster.cut([reader], [a]);
  await stage.advance(100);
  await cluster.errorOf(reader.delete(primary, { condition: REPAIR }));
  stage.hold({ kind: ["promise", "accept"], key, from: a.id, to: b.id, leg: "request" }).drop();
  hold("commit", primary, { to: [a.id, c.id] }).drop();
  const commit = hold("commit", primary, { to: b.id });
  const result = send([put(primary, "new"), put(secondary, "new")]);
  await stage.advance(50);
  stage.hold({ kind: "accept", key, from: a.id, leg: "request" }).drop();
  void failureOf(c.delete(secondary, { condition: { ifMatch: ['"1-1"'] }, timeoutMs: 1_250 }));
  await stage.until(() => a.register(primary)?.intents[0] === undefined, "The abort reaches A.");
  const ofC = stage.hold({ kind: ["read", "digest", "promise"], key, from: b.id, to: c.id });
  stage.expect((await read(secondary, reader)) === undefined, "Nothing has committed yet.");
  ofC.release();
  stage.hold({ kind: ["read", "digest", "promise", "accept"], key, from: b.id, to: a.id }).drop();
  cluster.cut([coordinator], [a]);
  commit.release();
  stage.expect((await cluster.run(result)) === "ok", "The transaction commits.");
  stage.expect((await read(secondary, b)) === "new", "It has written both keys.");
  return stage.end();
}

/** Schedules in which a transaction could commit only in part, or on a check that no longer holds. */
export const TRANSACTION_COMMITS: readonly Schedule[] = [
  {
    name: "a transaction whose primary lock is delayed still writes all keys",
    catches: ["secondaries-locked-with-primary"],
    run: () => overtake(({ hold, primary }) => [hold("lock", primary)]),
  },
  {
    name: "a copy of the primary's lock that arrives after an abort does not let the commit succeed",
    catches: ["primary-id-without-ballot"],
    run: () =>
      overtake(({ hold, primary }) => [
        hold("lock", primary, { holdsCopy: true }),
        hold("commit", primary),
      ]),
  },
  {
    name: "an abort that only a minority has accepted drops no other intent",
    catches: ["empty-register-trusted"],
    run: abortOnMinority,
  },
  {
    name: "a transaction is rejected if a key that it only checks is written before its commit",
    catches: ["check-without-intent"],
    run: async () => {
      const { stage, primary, secondary, hold, send } = await openScene();
      const commit = hold("commit", primary);
      const result = send([put(primary, "new"), { ...at(secondary), condition: ABSENT }]);
      await stage.advance(50);
      await stage.cluster.run(stage.c.put(secondary, "taken"));
      commit.release();
      stage.expect((await stage.cluster.run(result)) === "condition-unmet", "It is rejected.");
      return stage.end();
    },
  },
  {
    name: "a value that a transaction has checked does not expire before the commit",
    catches: ["expiry-ignores-intent"],
    run: async () => {
      const { stage, primary, secondary, hold, send, read } = await openScene();
      const { version } = await stage.cluster.run(
        stage.c.put(secondary, "lease", { ttlSeconds: 0.3 }),
      );
      const commit = hold("commit", primary);
      const condition = { ifMatch: [etagOf(version)] };
      const result = send([put(primary, "new"), { ...at(secondary), condition }]);
      await stage.advance(600);
      stage.expect((await read(secondary)) === "lease", "The value is still there.");
      commit.release();
      stage.expect((await stage.cluster.run(result)) === "ok", "The transaction commits.");
      stage.expect((await read(secondary)) === undefined, "Then the value expires.");
      return stage.end();
    },
  },
  {
    name: "delayed copies of a lock and a release do not replace a later write",
    catches: ["late-intent-counts"],
    run: async () => {
      const { stage, primary, secondary, hold, send, read } = await openScene();
      const copies = (["lock", "release"] as const).map((step) =>
        hold(step, secondary, { holdsCopy: true }),
      );
      await stage.cluster.run(send([put(primary, "new"), put(secondary, "new")]));
      // Enough writes to evict the transaction's id from the key's recent writes, where the lock step would find it.
      for (let count = 0; count < 20; count++)
        await stage.cluster.run(stage.c.put(secondary, "later"));
      for (const copy of copies) {
        copy.release();
        await stage.advance(50);
      }
      stage.expect((await read(secondary)) === "later", "The later write stays.");
      return stage.end();
    },
  },
  {
    name: "a transaction writes a key that its lock step expires, although the version is ahead of the clocks",
    catches: ["intent-not-above-expiry"],
    run: async () => {
      const { stage, primary, send, read } = await openScene();
      const { cluster, a } = stage;
      for (const node of cluster.nodes) node.wallOffsetMs = 3_600_000;
      await cluster.run(a.put(primary, "ahead"));
      for (const node of cluster.nodes) node.wallOffsetMs = 0;
      await cluster.run(a.put(primary, "old", { ttlSeconds: 1 }));
      await stage.advance(1_100);
      stage.expect(
        a.register(primary)?.registerValue?.isDeleted === false,
        "Nothing has expired it yet.",
      );
      stage.expect((await cluster.run(send([put(primary, "new")]))) === "ok", "It commits.");
      stage.expect((await read(primary)) === "new", "The key has its value.");
      return stage.end();
    },
  },
  {
    name: "the GC watermark waits for a key that lacks the version of a committed transaction",
    catches: ["scrub-ignores-intents"],
    run: async () => {
      const bucket = { n: 1, r: 1, w: 1 };
      const { stage, primary, secondary, send, read } = await openScene({
        bucket,
        options: FAST_GC,
      });
      const { cluster, a } = stage;
      const releases = stage.hold({ kind: "forward", step: "release" });
      void send([put(primary, "new"), put(secondary, "new")]);
      await stage.advance(100);
      await cluster.run(a.delete("later"));
      const isCollected = (): boolean => cluster.nodes.every((node) => !node.register("later"));
      await stage.advance(10_000);
      stage.expect(!isCollected(), "A later tombstone is kept.");
      releases.release();
      await stage.until(isCollected, "It is collected once the transaction is complete.");
      stage.expect((await read(secondary)) === "new", "The key has its version.");
      return stage.end();
    },
  },
];
