import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import { parseKey } from "../../../src/core/ids.ts";
import type { BatchItem } from "../../../src/ports/operations.ts";
import { valueOf, writeIdOf } from "../../support/virtual/virtual-cluster.ts";
import type { Schedule } from "./schedule.ts";
import { Stage, valueIn } from "./stage.ts";

/** Schedules of one write that is attempted twice. */
export const RETRIES: readonly Schedule[] = [
  {
    // No replica in the query quorum has seen the first attempt, so the second may become a new
    // version.
    name: "a delayed first attempt does not overwrite a write that followed its retry",
    catches: ["merge-keeps-older-version"],
    run: async () => {
      const stage = await Stage.open();
      const { cluster, a, b, c, key } = stage;
      await cluster.run(stage.put(a, key, "before"));
      await stage.advance(100);
      const writeId = writeIdOf("tried-twice");
      const held = stage.hold({ kind: "write", leg: "request", from: a.id });
      const first = stage.put(a, key, "tried twice", { writeId, timeoutMs: 300 });
      await cluster.run(first);
      // A itself stores the first attempt; the retry queries B and C.
      const queriesToA = stage.hold({ kind: "timestamp", to: a.id });
      const retry = stage.put(b, key, "tried twice", { writeId, attempt: 2 });
      stage.expect((await cluster.run(retry)).outcome === "ok", "The retry reaches W.");
      queriesToA.release();
      await cluster.run(stage.put(c, key, "after"));
      held.release();
      await stage.advance(100);
      stage.hold({ kind: ["read", "digest"], to: a.id });
      stage.expect(
        valueIn(await cluster.run(stage.get(b, key))) === "after",
        "The later write is kept.",
      );
      return stage.end();
    },
  },
  {
    name: "a retry of an acknowledged write does not overwrite a later write",
    catches: ["write-id-ignored"],
    run: async () => {
      const stage = await Stage.open();
      const { cluster, a, b, c, key } = stage;
      const first = await cluster.run(stage.put(a, key, "first"));
      await cluster.run(stage.put(b, key, "second"));
      const retry = await cluster.run(stage.put(c, key, "first", { attempt: 2 }));
      stage.expect(
        retry.timestamp === first.timestamp,
        "The retry returns the timestamp of the first attempt.",
      );
      const read = await cluster.run(stage.get(b, key));
      stage.expect(valueIn(read) === "second", "The later write is kept.");
      return stage.end();
    },
  },
  {
    // Only A has the first attempt. B learns of it from A, and must make sure that W replicas hold it.
    name: "a retry of a write that reached one replica is acknowledged only once W replicas have it",
    catches: ["known-write-not-replicated"],
    run: async () => {
      const stage = await Stage.open();
      const { cluster, a, b, c, key } = stage;
      await cluster.run(stage.put(a, key, "before"));
      await stage.advance(100);
      const writes = stage.hold({ kind: "write", leg: "request", from: a.id });
      const first = await cluster.run(stage.put(a, key, "again", { timeoutMs: 300 }));
      stage.expect(first.outcome === "unknown", "A alone holds the first attempt.");
      writes.drop();
      const repairs = stage.hold({ kind: ["write", "repair"], leg: "request", from: b.id });
      const retry = stage.put(b, key, "again", { attempt: 2 });
      await stage.advance(100);
      stage.hold({ kind: ["read", "digest"], to: a.id });
      // This get queries B and C. Whatever it finds, the retry must not be acknowledged while only
      // A has the write.
      await cluster.run(stage.get(c, key));
      repairs.release();
      const result = await cluster.run(retry);
      stage.expect(
        result.outcome === "ok" && result.timestamp === first.timestamp,
        "The retry succeeds with the version of the first attempt.",
      );
      stage.expect(
        valueIn(await cluster.run(stage.get(c, key))) === "again",
        "A read returns the retried write.",
      );
      return stage.end();
    },
  },
  {
    name: "a write id that was used for other content is refused, and changes nothing",
    catches: ["reused-write-id-accepted"],
    run: async () => {
      const stage = await Stage.open();
      const { cluster, a, b, c, key } = stage;
      await cluster.run(stage.put(a, key, "first"));
      const writeId = writeIdOf("first");
      const other = await cluster.run(stage.put(b, key, "other content", { writeId }));
      stage.expect(other.code === "write-id-reused", "The write fails with write-id-reused.");
      stage.expect(other.outcome === "not-applied", "The write is not applied.");
      stage.expect(
        valueIn(await cluster.run(stage.get(c, key))) === "first",
        "The value is unchanged.",
      );
      return stage.end();
    },
  },
  {
    name: "if the replicas reject one key of a batch, only that key fails, and a retry of the batch writes it",
    catches: ["group-write-counts-messages"],
    run: async () => {
      // Each replica has room for the first key of the group only.
      const stage = await Stage.open({ options: { commitQueueMax: 1 } });
      const { cluster, a, b } = stage;
      const send = async (attempt: number): Promise<string> => {
        const items = ["first", "second"].map((key) => putItem(key, attempt));
        const results = await cluster.run(a.operations.batch({ items, timeoutMs: undefined }));
        await stage.advance(100);
        return results.map((it) => (it.kind === "failed" ? it.error.outcome : "ok")).join();
      };
      stage.expect((await send(1)) === "ok,not-applied", "Only the first key is acknowledged.");
      await send(2);
      const read = await cluster.run(b.get("second"));
      stage.expect(valueOf(read) === "second", "The retry writes the second key.");
      return stage.end();
    },
  },
];

/** The key is also the value and the write id. */
function putItem(key: string, attempt: number): BatchItem {
  return {
    kind: "write",
    bucket: DEFAULT_BUCKET,
    key: parseKey(utf8(key)),
    content: { value: utf8(key), contentType: undefined, contentEncoding: undefined },
    w: undefined,
    durability: undefined,
    ttlSeconds: undefined,
    writeId: writeIdOf(key),
    attempt,
  };
}
