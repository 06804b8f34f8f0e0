import { etagOf } from "../../../../src/core/version/etag.ts";
import type { TransactionOperation } from "../../../../src/ports/operations.ts";
import { writeIdOf } from "../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../support/virtual/virtual-node.ts";
import { ABSENT, add, at, put } from "../../../unit/coordinator/transactions/support.ts";
import type { Hold } from "../hold.ts";
import type { Schedule } from "../schedule.ts";
import { openScene, type Scene } from "./scene.ts";

interface HeldTransaction {
  readonly commit: Hold;
  /** Lets it commit. @returns `ok`, or the error's code */
  readonly finish: () => Promise<string>;
}

/** Runs a transaction up to its commit step. */
async function untilCommit(
  { stage, coordinator, send }: Scene,
  id: string,
  operations: readonly TransactionOperation[],
): Promise<HeldTransaction> {
  const commit = stage.hold({ kind: "forward", step: "commit", from: coordinator.id });
  const result = send(operations, { writeId: writeIdOf(id) });
  await stage.advance(50);
  const finish = (): Promise<string> => {
    commit.release();
    return stage.cluster.run(result);
  };
  return { commit, finish };
}

/** Delivers steps while the proposer of the scene's secondary key is busy, so that they share its next proposal. */
async function combine({ stage, secondary }: Scene, steps: readonly Hold[]): Promise<void> {
  const votes = stage.hold({
    kind: ["read", "digest", "promise", "accept"],
    key: storageKeyOf(secondary),
  });
  const busy = stage.c.delete(secondary, { condition: { ifMatch: ['"1-1"'] } });
  void busy.catch(() => undefined);
  for (const hold of [...steps, votes]) {
    await stage.advance(5);
    hold.release();
  }
}

/** Schedules in which several transactions check one key. */
export const SHARED_LOCKS: readonly Schedule[] = [
  {
    name: "a check stays locked when another check of its key ends",
    catches: ["release-drops-other-intents", "checks-take-turns"],
    run: async () => {
      const scene = await openScene();
      const { stage, primary, send } = scene;
      const check = { ...at(primary), condition: ABSENT };
      const slow = await untilCommit(scene, "slow", [check, put("x", "new")]);
      const fast = send([check, put("y", "new")], { via: stage.a, timeoutMs: 500 });
      stage.expect((await stage.cluster.run(fast)) === "ok", "The other does not wait.");
      await stage.cluster.run(stage.a.put(primary, "taken"));
      stage.expect((await slow.finish()) === "condition-unmet", "The write has aborted the first.");
      return stage.end();
    },
  },
  {
    name: "a check waits for a transaction that writes its key",
    catches: ["check-ignores-writer"],
    run: async () => {
      const scene = await openScene();
      const { stage, primary, send } = scene;
      const writer = await untilCommit(scene, "writer", [put(primary, "new")]);
      const reader = send([{ ...at(primary), condition: ABSENT }, put("x", "new")], {
        via: stage.a,
      });
      await stage.advance(100);
      await writer.finish();
      stage.expect((await stage.cluster.run(reader)) === "condition-unmet", "It sees the write.");
      return stage.end();
    },
  },
  {
    name: "a check does not overtake a waiting write, even while that is forwarded again",
    catches: ["checks-overtake-writer", "writer-loses-its-place"],
    run: async () => {
      const scene = await openScene();
      const { stage, primary, send } = scene;
      const check = { ...at(primary), condition: ABSENT };
      const first = await untilCommit(scene, "first", [check, put("x", "new")]);
      const write = stage.b.put(primary, "taken");
      await stage.advance(100);
      const again = stage.hold({ kind: "forward", from: stage.b.id, leg: "request" });
      const later = send([check, put("y", "new")], { via: stage.a });
      await stage.advance(200);
      again.release();
      await first.finish();
      await stage.cluster.run(write);
      stage.expect((await stage.cluster.run(later)) === "condition-unmet", "It sees the write.");
      return stage.end();
    },
  },
  {
    name: "overlapping checks do not keep a value from expiring",
    catches: ["due-value-admits-checks"],
    run: async () => {
      const scene = await openScene();
      const { stage, primary, send } = scene;
      const { version } = await stage.cluster.run(
        stage.a.put(primary, "lease", { ttlSeconds: 0.3 }),
      );
      const check = { ...at(primary), condition: { ifMatch: [etagOf(version)] } };
      const first = await untilCommit(scene, "first", [check, put("x", "new")]);
      await stage.advance(350);
      const late = send([check, put("y", "new")], { via: stage.a });
      await stage.advance(100);
      stage.expect((await first.finish()) === "ok", "The first was in time.");
      stage.expect((await stage.cluster.run(late)) === "condition-unmet", "The second is not.");
      return stage.end();
    },
  },
];

/**
 * Schedules in which a counter changes between a transaction's ticket and its commit. The counter is last in lock
 * order, so that the attempt keeps waiting for its commit step.
 */
export const TICKETS: readonly Schedule[] = [
  {
    name: "a read leaves the staged write of a transaction with the second ticket",
    catches: ["query-ignores-id", "reader-queries-any-intent"],
    run: async () => {
      const scene = await openScene();
      const { stage, secondary: counter, read } = scene;
      const first = await untilCommit(scene, "first", [add(counter, 1), put("x", "new")]);
      const second = await untilCommit(scene, "second", [add(counter, 1), put("y", "new")]);
      stage.expect((await read("y")) === undefined, "Nothing has committed yet.");
      for (const { finish } of [first, second]) await finish();
      stage.expect((await read(counter)) === "2", "Both have counted.");
      stage.expect((await read("y")) === "new", "The second has written both keys.");
      return stage.end();
    },
  },
  {
    name: "a ticket is redeemed after a transaction that has locked the counter meanwhile",
    catches: ["redeem-ignores-locks", "redeem-keeps-timestamp"],
    run: async () => {
      const scene = await openScene();
      const { stage, secondary: counter, read } = scene;
      const order = await untilCommit(scene, "order", [add(counter, 1), put("x", "new")]);
      const restock = await untilCommit(scene, "restock", [put(counter, "100"), put("y", "new")]);
      order.commit.release();
      await stage.advance(50);
      for (const { finish } of [restock, order]) await finish();
      stage.expect((await read(counter)) === "101", "The counter has both writes.");
      const [ordered = 0, restocked = 0] = ["x", "y"].map(
        (key) => stage.a.register(key)?.timestamp,
      );
      stage.expect(ordered > restocked, "The later one has the higher timestamp.");
      return stage.end();
    },
  },
  {
    name: "a ticket for the last item is rejected once that is sold, and stays so after a restock",
    catches: ["redeem-ignores-bounds", "rejected-ticket-stays"],
    run: async () => {
      const scene = await openScene();
      const { stage, secondary: counter, hold, send, read } = scene;
      const { cluster, a } = stage;
      await cluster.run(a.put(counter, "1"));
      const lock = hold("lock", "x");
      const copy = hold("commit", counter, { holdsCopy: true });
      const result = send([add(counter, -1, 0), put("x", "new")]);
      await stage.advance(50);
      await cluster.run(a.put(counter, "0"));
      lock.release();
      stage.expect((await cluster.run(result)) === "counter-limit", "It is sold out.");
      await cluster.run(a.put(counter, "5"));
      copy.release();
      await stage.advance(50);
      stage.expect((await read(counter)) === "5", "A copy of the commit takes nothing.");
      return stage.end();
    },
  },
  {
    name: "a write id with two tickets commits once, although the same proposal evicts it",
    catches: ["redeem-ignores-write-id", "combined-steps-forget-evicted-id"],
    run: async () => {
      const scene = await openScene();
      const { stage, secondary: counter, send, read } = scene;
      const other = await untilCommit(scene, "other", [add(counter, 1), put("x", "new")]);
      const repeat = await untilCommit(scene, "t", [add(counter, 10), put("y", "new")]);
      await stage.cluster.run(send([add(counter, 10), put("z", "new")], { via: stage.a }));
      for (let count = 0; count < 15; count++) await stage.cluster.run(stage.a.put(counter, "0"));
      await combine(scene, [other.commit, repeat.commit]);
      stage.expect((await repeat.finish()) === "write-id-reused", "The repeat is refused.");
      stage.expect((await read(counter)) === "1", "Only the other one has counted.");
      return stage.end();
    },
  },
  {
    name: "a ticket is not redeemed on an expired counter whose last lock the same proposal releases",
    catches: ["combined-steps-ignore-expiry"],
    run: async () => {
      const scene = await openScene();
      const { stage, secondary: counter, hold, read } = scene;
      await stage.cluster.run(stage.a.put(counter, "7", { ttlSeconds: 0.3 }));
      const order = await untilCommit(scene, "order", [add(counter, 1), put("x", "new")]);
      const check = { ...at(counter), condition: { ifMatch: ["*"] } };
      const reader = await untilCommit(scene, "reader", [check, put("y", "new")]);
      const release = hold("release", counter);
      // Only steps with similar deadlines are combined, so the release is sent now.
      reader.commit.release();
      await stage.advance(300);
      await combine(scene, [release, order.commit]);
      stage.expect((await order.finish()) === "ok", "The increment commits.");
      stage.expect((await read(counter)) === "1", "It has begun a new counter.");
      return stage.end();
    },
  },
];
