import { KvError } from "../../../../src/core/errors.ts";
import { writeIdOf } from "../../../support/virtual/virtual-cluster.ts";
import { add, put, transact } from "../../../unit/coordinator/transactions/support.ts";
import type { Schedule } from "../schedule.ts";
import { openScene } from "./scene.ts";

/**
 * Schedules in which a coordinator or a reader could misjudge a transaction that has a ticket. An attempt aborts itself
 * if its commit is held back, unless the counter is last in lock order, as the scene's `secondary` is.
 */
export const TICKET_COMMITS: readonly Schedule[] = [
  {
    name: "a read keeps the staged write of a transaction that has a ticket",
    catches: ["ticket-counts-as-ended"],
    run: async () => {
      const { stage, primary: order, secondary: counter, hold, send, read } = await openScene();
      const commit = hold("commit", counter);
      const result = send([add(counter, 1), put(order, "new")]);
      await stage.advance(50);
      stage.expect((await read(order)) === undefined, "Nothing has committed yet.");
      commit.release();
      stage.expect((await stage.cluster.run(result)) === "ok", "The transaction commits.");
      stage.expect((await read(order)) === "new", "It has written both keys.");
      return stage.end();
    },
  },
  {
    name: "a delayed copy of a blocked commit does not commit without the other keys",
    catches: ["blocked-ticket-kept"],
    run: async () => {
      const { stage, primary, secondary, hold, send, read } = await openScene();
      const other = await stage.cluster.coordinator("c2");
      const lock = hold("lock", secondary);
      const result = send([add(primary, 1), put(secondary, "new")]);
      await stage.advance(30);
      const blocker = hold("commit", primary, { from: other.id });
      void send([put(primary, "10")], { via: other, writeId: writeIdOf("other") });
      await stage.advance(30);
      const copy = hold("commit", primary, { holdsCopy: true });
      const nextAttempt = hold("lock", primary);
      lock.release();
      await stage.until(() => nextAttempt.count > 0, "The blocked attempt gives up.");
      for (const held of [blocker, copy, nextAttempt]) {
        held.release();
        await stage.advance(30);
      }
      stage.expect((await stage.cluster.run(result)) === "ok", "The transaction commits.");
      stage.expect((await read(primary)) === "11", "It has counted once.");
      stage.expect((await read(secondary)) === "new", "It has written both keys.");
      return stage.end();
    },
  },
  {
    name: "an attempt that tries to abort after its ticket has committed still writes all keys",
    catches: ["abort-assumed"],
    run: async () => {
      const { stage, primary, secondary, hold, send, read } = await openScene();
      const response = hold("commit", primary, { leg: "response", from: stage.a.id });
      const result = send([add(primary, 1), put(secondary, "new")]);
      await stage.advance(100);
      response.release();
      stage.expect((await stage.cluster.run(result)) === "ok", "The transaction commits.");
      stage.expect((await read(secondary)) === "new", "It has written both keys.");
      return stage.end();
    },
  },
  {
    name: "a transaction is rejected if its counter runs out between the ticket and the commit",
    catches: ["refused-ticket-commits"],
    run: () => sellOut("delivered"),
  },
  {
    name: "that rejection is definite even if the response to the commit is lost",
    catches: ["lost-attempt-stays-in-doubt"],
    run: () => sellOut("lost"),
  },
];

async function sellOut(response: "delivered" | "lost"): ReturnType<Schedule["run"]> {
  const { stage, coordinator, primary: order, secondary: counter, hold, read } = await openScene();
  const { cluster, a } = stage;
  await cluster.run(a.put(counter, "1"));
  const commit = hold("commit", counter);
  const operations = [add(counter, -1, 0), put(order, "new")];
  const result = transact(coordinator, operations, { timeoutMs: 10_000 }).then(
    () => "ok",
    (error: unknown) => (error instanceof KvError ? `${error.code}, ${error.outcome}` : "bug"),
  );
  await stage.advance(30);
  await cluster.run(a.put(counter, "0"));
  const responses = hold("commit", counter, { leg: "response", from: stage.c.id });
  if (response === "lost") responses.drop();
  commit.release();
  await stage.advance(30);
  responses.release();
  const end = await cluster.run(result);
  stage.expect(end === "counter-limit, not-applied", `It is rejected for certain, not ${end}.`);
  stage.expect((await read(order)) === undefined, "Nothing is written.");
  return stage.end();
}
