import { CANONICAL_ID_PREFIX } from "../../../../src/core/attempts/derived-id.ts";
import { parseBucketName, parseWriteId } from "../../../../src/core/ids.ts";
import { NO_PLAN } from "../../../../src/core/layout/plan.ts";
import { storageKeyOf } from "../../../support/virtual/virtual-node.ts";
import { ABSENT, at, put } from "../../../unit/coordinator/transactions/support.ts";
import type { Schedule } from "../schedule.ts";
import { openScene } from "./scene.ts";

/** Schedules in which two attempts of a transaction could have different outcomes. */
export const TRANSACTION_RETRIES: readonly Schedule[] = [
  {
    name: "a write id does not commit again with another anchor, after many writes of the shared key",
    catches: ["only-anchor-looks-up-id"],
    run: async () => {
      const { stage, primary, secondary, send } = await openScene();
      await stage.cluster.run(send([put(secondary, "new")]));
      for (let count = 0; count < 20; count++)
        await stage.cluster.run(stage.c.put(secondary, "later"));
      const repeat = send([put(primary, "new"), put(secondary, "new")], { attempt: 2 });
      stage.expect((await stage.cluster.run(repeat)) === "write-id-reused", "It is refused.");
      return stage.end();
    },
  },
  {
    name: "a retry of a committed transaction succeeds although the check of its first key fails by now",
    catches: ["rejection-without-anchor"],
    run: async () => {
      const { stage, primary, secondary, send } = await openScene({ bucket: { n: 1, r: 1, w: 1 } });
      // With more replicas, the checked key is the primary, and so fails before the anchor is locked.
      const bucket = parseBucketName("wide");
      const properties = { mode: "strong", n: 2 } as const;
      await stage.cluster.run(
        stage.a.change({ kind: "put", name: bucket, properties, expect: "absent" }),
      );
      await stage.advance(1_000);
      const operations = [{ ...at(primary), bucket, condition: ABSENT }, put(secondary, "new")];
      await stage.cluster.run(send(operations));
      await stage.cluster.run(send([{ ...put(primary, "taken"), bucket }], { writeId: undefined }));
      const retry = await stage.cluster.run(send(operations, { attempt: 2 }));
      stage.expect(retry === "ok", "The retry reports the commit.");
      return stage.end();
    },
  },
  {
    name: "a delayed first attempt does not commit after its retry was rejected",
    catches: ["rejection-not-recorded"],
    run: () => overtakeWithRejection("t", 2),
  },
  {
    name: "a delayed attempt with a derived id does not commit after its unnumbered repeat was rejected",
    catches: ["derived-id-rejection-not-recorded"],
    run: () => overtakeWithRejection(`${CANONICAL_ID_PREFIX}t`, 1),
  },
  {
    name: "a retry with another primary key is not acknowledged while a key lacks its version",
    catches: ["replay-without-catching-up"],
    run: async () => {
      const bucket = { n: 1, r: 1, w: 1 };
      const { stage, primary: anchor, secondary, send } = await openScene({ bucket });
      const { cluster, a, c } = stage;
      const name = parseBucketName("wide");
      const properties = { mode: "strong", n: 2 } as const;
      await cluster.run(a.change({ kind: "put", name, properties, expect: "absent" }));
      await stage.advance(1_000);
      // The bucket with more replicas has the primary key, until its N is lowered.
      const isAwayFromC = (key: string): boolean =>
        a.operations.locate(name, at(key).key).preferenceList.every(({ id }) => id !== c.id);
      const away = Array.from({ length: 20 }, (_, i) => `${i}`).find(isAwayFromC) ?? "";
      const checked = { ...at(away), bucket: name, condition: ABSENT };
      const operations = [put(anchor, "new"), put(secondary, "new"), checked];
      // Nobody else may complete it, and C's own recovery cannot reach the primary key.
      const key = storageKeyOf(secondary);
      stage.hold({ kind: "forward", step: "release", key }).drop();
      stage.hold({ kind: "forward", step: "release", from: c.id }).drop();
      stage.expect((await cluster.run(send(operations))) === "write-unknown", "It is unconfirmed.");
      await cluster.run(a.change({ ...NO_PLAN, sizes: new Map([[name, { n: 1 }]]) }));
      await cluster.untilRebalanced();
      stage.expect(
        c.register(secondary)?.intents[0] !== undefined,
        "The key still has its intent.",
      );
      const retry = await cluster.run(send(operations, { attempt: 2 }));
      stage.expect(retry === "write-unknown", `The retry is unconfirmed too, not ${retry}.`);
      return stage.end();
    },
  },
];

/** @param attempt the number of the second attempt */
async function overtakeWithRejection(
  writeId: string,
  attempt: number,
): ReturnType<Schedule["run"]> {
  const id = { writeId: parseWriteId(writeId) };
  const { stage, primary, secondary, hold, send, read } = await openScene();
  const { cluster, a } = stage;
  const operations = [{ ...at(primary), condition: ABSENT }, put(secondary, "new")];
  await cluster.run(a.put(primary, "taken"));
  const lock = hold("lock", primary);
  const first = send(operations, id);
  const retry = await cluster.run(send(operations, { ...id, attempt, via: a }));
  await cluster.run(a.delete(primary));
  lock.release();
  for (const result of [retry, await cluster.run(first)])
    stage.expect(result === "condition-unmet", "Both attempts are rejected.");
  stage.expect((await read(secondary)) === undefined, "Nothing is written.");
  return stage.end();
}
