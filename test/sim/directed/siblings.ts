import { writeIdOf, type VirtualClusterOptions } from "../../support/virtual/virtual-cluster.ts";
import { metaKey } from "../../../src/node/replica/store/meta.ts";
import { storageKeyOf } from "../../support/virtual/virtual-node.ts";
import type { Schedule } from "./schedule.ts";
import { Stage, valuesIn } from "./stage.ts";

/** Rounds of clients that read, merge and write. */
const ROUNDS = 100;

function open(
  bucket: VirtualClusterOptions["bucket"] = {},
  opts: VirtualClusterOptions = {},
): Promise<Stage> {
  return Stage.open({ ...opts, bucket: { mode: "siblings", ...bucket } });
}

/** Blind writes make siblings, which shortens the scripts. */
const KEEP_BLIND_WRITES = { blindWrites: "sibling" } as const;

/** A creates a version that B and C acknowledge, and loses power before its own disk has it. */
async function writeThenLosePower(stage: Stage, value: string): Promise<void> {
  const { a, b, c, key, cluster } = stage;
  // With a fresh timestamp ceiling, A assigns timestamps without writing to disk.
  await cluster.run(stage.put(a, `${key} of another batch`, "before"));
  a.disk.pause = (work) => (work === "batch" ? new Promise(() => {}) : Promise.resolve());
  const result = await cluster.run(stage.put(a, key, value));
  stage.expect(result.outcome === "ok", "B and C acknowledge the write.");
  stage.expect(
    [b, c].every((node) => node.siblings(key)?.siblings.length === 1),
    "B and C store the version.",
  );
  a.losePower(() => 0);
  a.disk.pause = () => Promise.resolve();
  await cluster.run(a.start());
  await cluster.untilConnected();
  await cluster.untilInSync();
  stage.expect(a.siblings(key) === undefined, "A has lost the version.");
}

/** Schedules of buckets that keep siblings. */
export const SIBLINGS: readonly Schedule[] = [
  {
    // Riak's kv679_dataloss: versions that a node creates after data loss must not be mistaken for
    // the lost ones.
    name: "siblings: a replica that lost its copy of a key writes with a new actor id",
    catches: ["actor-not-renewed", "dots-reused-after-data-loss"],
    run: async () => {
      const stage = await open(KEEP_BLIND_WRITES);
      const { cluster, a, b, c, key } = stage;
      await writeThenLosePower(stage, "bob");
      await cluster.run(stage.put(a, key, "jon"));
      const own = await cluster.run(stage.get(a, key, { r: 1 }));
      stage.expect(valuesIn(own) === "jon", "A stores only its new version.");
      await cluster.run(stage.put(b, key, "phil", { context: own.context }));
      const read = await cluster.run(stage.get(c, key));
      stage.expect(valuesIn(read) === "bob,phil", "bob survives, because no writer had read it.");
      return stage.end();
    },
  },
  {
    // kv679_dataloss_fb and _fb2: others hold older and newer versions, and hand them over in a hostile order.
    name: "siblings: a delayed write from a replica that lost data supersedes no concurrent version",
    catches: ["dots-reused-after-data-loss"],
    run: async () => {
      const stage = await open(KEEP_BLIND_WRITES);
      const { cluster, a, b, c, key } = stage;
      await writeThenLosePower(stage, "bob");
      const fromB = stage.hold({ kind: "write", leg: "request", from: b.id });
      const jon = stage.put(b, key, "jon", { timeoutMs: 5_000 });
      const fromA = stage.hold({ kind: "write", leg: "request", from: a.id });
      const phil = stage.put(a, key, "phil", { timeoutMs: 5_000 });
      await stage.until(() => fromA.count === 2 && fromB.count === 2, "Both writes are in flight.");
      fromA.release();
      await cluster.run(phil);
      await stage.advance(100);
      fromB.release();
      await cluster.run(jon);
      const read = await cluster.run(stage.get(c, key));
      stage.expect(valuesIn(read) === "bob,jon,phil", "All three are concurrent.");
      return stage.end();
    },
  },
  {
    name: "siblings: a replica that failed to store a version that it sent out writes with a new actor id",
    catches: ["actor-kept-after-local-write-error"],
    run: async () => {
      const stage = await open(KEEP_BLIND_WRITES, { options: { recordCacheBytes: 0 } });
      const { cluster, a, b, c, key } = stage;
      const defaultPolicy = cluster.deliveryPolicy;
      cluster.deliveryPolicy = (message) => {
        // By then A's own copy is on its way to the disk, where the record that it supersedes is read first.
        if (cluster.requests.at(-1)?.kind === "write")
          a.disk.fail("getMany", { key: storageKeyOf(key) });
        return defaultPolicy(message);
      };
      const bob = await cluster.run(stage.put(a, key, "bob"));
      cluster.deliveryPolicy = defaultPolicy;
      stage.expect(bob.outcome === "ok", "B and C acknowledge the write.");
      await stage.advance(50);
      stage.expect(a.siblings(key) === undefined, "A has failed to store the version.");
      await cluster.run(stage.put(a, key, "jon"));
      const own = await cluster.run(stage.get(a, key, { r: 1 }));
      await cluster.run(stage.put(b, key, "phil", { context: own.context }));
      const read = await cluster.run(stage.get(c, key));
      stage.expect(valuesIn(read) === "bob,phil", "bob survives, because no writer had read it.");
      return stage.end();
    },
  },
  {
    name: "siblings: if a full disk rejects a new actor id, no write is acknowledged until the database is reopened",
    catches: ["actor-renewal-skips-commit-queue"],
    run: async () => {
      const stage = await open(KEEP_BLIND_WRITES, { options: { recordCacheBytes: 0 } });
      const { cluster, a, b, c, key } = stage;
      const full = { kind: "no-space" } as const;
      for (const node of [a, b]) {
        const first = `${key} first through ${node.id}`;
        node.disk.fail("batch", { ...full, key: storageKeyOf(first) });
        await cluster.run(stage.put(node, first, `${node.id} sequenced it`));
        await stage.advance(2_000);
      }
      for (const { disk } of [a, b]) disk.fail("batch", { ...full, key: metaKey("identity") });
      await cluster.run(stage.put(a, `${key} next`, "neither A nor B can sequence it"));
      c.kill();
      await cluster.run(stage.put(a, key, "bob"));
      for (const node of [a, b]) node.kill();
      for (const node of [a, b, c]) await cluster.run(node.start());
      await cluster.untilConnected();
      return stage.end();
    },
  },
  {
    name: "siblings: a replica that missed a version receives it with the same actor's next write",
    catches: ["version-replicated-without-siblings"],
    run: async () => {
      const stage = await open(KEEP_BLIND_WRITES);
      const { cluster, a, b, c, key } = stage;
      const toB = stage.hold({ kind: "write", leg: "request", from: a.id, to: b.id });
      await cluster.run(stage.put(a, key, "1"));
      toB.drop();
      await stage.advance(100);
      toB.release();
      await cluster.run(stage.put(a, key, "2", { w: 3 }));
      const read = await cluster.run(stage.get(b, key, { r: 1 }));
      stage.expect(valuesIn(read) === "1,2", "B has received both versions.");
      await cluster.run(stage.put(c, key, "3", { context: read.context }));
      return stage.end();
    },
  },
  {
    name: "siblings: a write and its retry that were stored as two versions are read as one, and supersede no other sibling",
    catches: ["deduplication-drops-siblings"],
    run: async () => {
      const stage = await open(KEEP_BLIND_WRITES);
      const { cluster, a, b, c, key } = stage;
      const writes = stage.hold({ kind: "write", leg: "request", from: a.id });
      await cluster.run(stage.put(a, key, "other", { w: 1 }));
      const writeId = writeIdOf("tried-twice");
      const first = await cluster.run(stage.put(a, key, "twice", { writeId, timeoutMs: 300 }));
      stage.expect(first.outcome === "unknown", "A alone holds the first attempt.");
      // A knows the first attempt, so it must not be queried.
      const queriesToA = stage.hold({ kind: "timestamp", to: a.id });
      const again = await cluster.run(stage.put(b, key, "twice", { writeId, attempt: 2 }));
      stage.expect(again.outcome === "ok", "The retry succeeds through B.");
      queriesToA.release();
      writes.release();
      const read = await cluster.run(stage.get(c, key, { r: 3 }));
      stage.expect(
        a.siblings(key)?.siblings.length === 3,
        "A stores both attempts and the other write.",
      );
      stage.expect(
        valuesIn(read) === "other,twice",
        "A read returns the two attempts as one version.",
      );
      return stage.end();
    },
  },
  {
    name: "siblings: an undetected reuse of a write id with other content keeps both versions",
    catches: ["siblings-merged-by-write-id"],
    run: async () => {
      const stage = await open(KEEP_BLIND_WRITES);
      const { cluster, a, b, c, key } = stage;
      const writes = stage.hold({ kind: "write", leg: "request", from: a.id });
      const writeId = writeIdOf("used-twice");
      await cluster.run(stage.put(a, key, "one", { writeId, w: 1 }));
      // A knows the write id, so it must not be queried.
      const queriesToA = stage.hold({ kind: "timestamp", to: a.id });
      const again = await cluster.run(stage.put(b, key, "another", { writeId }));
      stage.expect(
        again.outcome === "ok",
        "The write succeeds, because no queried replica knows its id.",
      );
      queriesToA.release();
      writes.release();
      const read = await cluster.run(stage.get(c, key, { r: 3 }));
      stage.expect(valuesIn(read) === "another,one", "A read returns both versions.");
      return stage.end();
    },
  },
  {
    name: "siblings: a retry of an acknowledged write does not overwrite a later write",
    catches: ["sequencer-ignores-write-id"],
    run: async () => {
      const stage = await open();
      const { cluster, a, b, c, key } = stage;
      const first = await cluster.run(stage.put(a, key, "first"));
      await cluster.run(stage.put(b, key, "second"));
      const again = await cluster.run(stage.put(c, key, "first", { attempt: 2 }));
      stage.expect(
        again.timestamp === first.timestamp,
        "The retry returns the timestamp of the first attempt.",
      );
      const read = await cluster.run(stage.get(b, key));
      stage.expect(valuesIn(read) === "second", "The later write is kept.");
      return stage.end();
    },
  },
  {
    name: "siblings: a blind write supersedes an acknowledged version that its coordinator missed",
    catches: ["blind-write-uses-local-context"],
    run: async () => {
      const stage = await open();
      const { cluster, a, b, c, key } = stage;
      const toC = stage.hold({ kind: "write", leg: "request", from: a.id, to: c.id });
      await cluster.run(stage.put(a, key, "first"));
      toC.drop();
      await stage.advance(100);
      await cluster.run(stage.put(c, key, "second"));
      const read = await cluster.run(stage.get(b, key));
      stage.expect(valuesIn(read) === "second", "The second write supersedes the first.");
      return stage.end();
    },
  },
  {
    name: "siblings: a context of another key is refused, and supersedes nothing",
    catches: ["context-of-other-key-accepted"],
    run: async () => {
      const stage = await open();
      const { cluster, a, b, key } = stage;
      await cluster.run(stage.put(a, key, "here"));
      const there = await cluster.run(stage.put(a, `${key} another`, "there"));
      const result = await cluster.run(stage.put(b, key, "mixed up", { context: there.context }));
      stage.expect(result.code === "context-invalid", "The write fails with context-invalid.");
      return stage.end();
    },
  },
  {
    name: "siblings: the context of a write covers nothing that its writer has not seen",
    catches: ["context-of-a-write-covers-too-much"],
    run: async () => {
      const stage = await open(KEEP_BLIND_WRITES);
      const { cluster, a, c, key } = stage;
      await cluster.run(stage.put(a, key, "theirs"));
      const mine = await cluster.run(stage.put(a, key, "mine"));
      await cluster.run(stage.put(a, key, "again", { context: mine.context }));
      const read = await cluster.run(stage.get(c, key));
      stage.expect(
        valuesIn(read).includes("theirs"),
        "The sibling that no writer had read survives.",
      );
      return stage.end();
    },
  },
  {
    name: "siblings: at the sibling limit, another sibling is rejected and a merging write is accepted",
    catches: ["siblings-max-ignored"],
    run: async () => {
      const stage = await open({ ...KEEP_BLIND_WRITES, siblingsMax: 2 });
      const { cluster, a, b, key } = stage;
      for (const value of ["1", "2"]) await cluster.run(stage.put(a, key, value, { w: 3 }));
      const over = await cluster.run(stage.put(b, key, "3"));
      stage.expect(over.code === "too-many-siblings", "A third sibling is rejected.");
      const { context } = await cluster.run(stage.get(b, key));
      const merged = await cluster.run(stage.put(b, key, "all", { context }));
      stage.expect(merged.outcome === "ok", "A write that merges the siblings succeeds.");
      return stage.end();
    },
  },
  {
    name: "siblings: a delete removes only the versions in its context",
    catches: ["delete-keeps-seen-siblings"],
    run: async () => {
      const stage = await open(KEEP_BLIND_WRITES);
      const { cluster, a, b, c, key } = stage;
      const { context } = await cluster.run(stage.put(a, key, "1"));
      await cluster.run(stage.put(b, key, "2"));
      await cluster.run(stage.delete(c, key, { context }));
      const left = await cluster.run(stage.get(a, key));
      stage.expect(valuesIn(left) === "2", "The delete removes only the first version.");
      await cluster.run(stage.delete(b, key, { context: left.context }));
      stage.expect(
        valuesIn(await cluster.run(stage.get(c, key))) === "",
        "The second delete removes the rest.",
      );
      return stage.end();
    },
  },
  {
    // Riak's sibling_explosion: without dots, every round would add a sibling.
    name: "siblings: two clients that are always one write behind make two siblings and no more",
    catches: ["contexts-cover-all-or-nothing"],
    run: async () => {
      const stage = await open();
      const { cluster, a, key } = stage;
      const contexts: (string | undefined)[] = [undefined, undefined];
      let most = 0;
      for (let round = 0; round < ROUNDS; round++) {
        const client = round % 2;
        const value = `${round}`;
        await cluster.run(stage.put(a, key, value, { context: contexts[client] }));
        const read = await cluster.run(stage.get(a, key));
        contexts[client] = read.context;
        most = Math.max(most, read.siblings?.length ?? 0);
        stage.expect(valuesIn(read).split(",").includes(value), "A client reads what it wrote.");
      }
      stage.expect(most <= 2, `There are at most 2 siblings (found ${most}).`);
      return stage.end();
    },
  },
  {
    name: "siblings: ten clients that read, merge and write a set lose no element across a network partition",
    catches: ["context-ignored"],
    run: async () => {
      const stage = await open();
      const { cluster, a, b, c, key } = stage;
      const clients = Array.from({ length: 10 }, (_, number) => number);
      const acknowledged: string[] = [];
      const add = async (client: number, round: number): Promise<void> => {
        const node = cluster.node((client % 3) + 1);
        const read = await stage.get(node, key, { timeoutMs: 200 });
        if (read.outcome !== "ok") return;
        const element = `${client}-${round}`;
        const known = new Set(
          valuesIn(read)
            .split(/[, ]/)
            .filter((it) => it !== ""),
        );
        const value = [element, ...known].join(" ");
        const request = { writeId: writeIdOf(element), context: read.context, timeoutMs: 200 };
        const result = await stage.put(node, key, value, request);
        if (result.outcome === "ok") acknowledged.push(element);
      };
      for (let round = 0; round < 12; round++) {
        if (round === 4) cluster.cut([c], [a, b]);
        if (round === 8) {
          cluster.heal([c], [a, b]);
          await cluster.untilConnected();
        }
        await cluster.run(Promise.all(clients.map((client) => add(client, round))));
      }
      const last = await cluster.run(stage.get(b, key, { r: 3 }));
      const kept = new Set(valuesIn(last).split(/[, ]/));
      const lost = acknowledged.filter((element) => !kept.has(element));
      stage.expect(
        acknowledged.length > 80,
        `Over 80 writes succeed (found ${acknowledged.length}).`,
      );
      stage.expect(lost.length === 0, `No element is lost (lost: ${lost.join()}).`);
      return stage.end();
    },
  },
];
