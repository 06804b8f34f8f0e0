import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import type { NodeId } from "../../../src/core/ids.ts";
import { NO_PLAN, type PlanChange } from "../../../src/core/layout/plan.ts";
import { partitionOfRecordKey } from "../../../src/core/record-key.ts";
import { additionOf, clusterConfigOf } from "../../../src/simulation/founders.ts";
import { storageKeyOf, type VirtualNode } from "../../support/virtual/virtual-node.ts";
import { openWithVoters } from "./cluster-config.ts";
import type { MessageFilter } from "./hold.ts";
import type { Schedule } from "./schedule.ts";
import type { Stage } from "./stage.ts";

const TRANSFER_MS_MAX = 60_000;
const POLL_MS = 1_000;

/** Schedules in which a rebalance moves data that only some replicas store. */
export const PLANS: readonly Schedule[] = [
  {
    name: "when N decreases, the remaining replicas copy the writes that only the other replicas acknowledged",
    catches: ["n-lowered-without-transfer"],
    run: async () => {
      const stage = await openWithVoters({ bucket: { r: 3, w: 1 } });
      const { cluster, a, b, c } = stage;
      const key = cluster.keyReplicatedOn(b, c, a);
      const writes = stage.hold({ kind: "write", leg: "request", from: a.id });
      await cluster.run(stage.put(a, key, "1"));
      writes.drop();
      await rebalance(stage, a, { sizes: new Map([[DEFAULT_BUCKET, { n: 2 }]]) });
      stage.expect(
        cluster.replicaIdsOf(key).join() === [b.id, c.id].join(),
        "A is no longer a replica of the key.",
      );
      await cluster.run(stage.get(b, key));
      return stage.end();
    },
  },
  {
    name: "the removal of a dead member completes without waiting for its data",
    catches: ["transfer-waits-for-dead-member"],
    run: async () => {
      const stage = await openWithVoters({ nodes: 4 });
      const { cluster, a, b, c, key } = stage;
      await cluster.run(stage.put(a, key, "1"));
      c.kill();
      await rebalance(stage, a, { dead: [c.id] });
      await cluster.run(stage.get(b, key));
      stage.expect(
        !cluster.replicaIdsOf(key).includes(c.id),
        "C is no longer a replica of the key.",
      );
      return stage.end();
    },
  },
];

/** Submits the plan and waits for the rebalance to complete. */
async function rebalance(
  stage: Stage,
  node: VirtualNode,
  plan: Partial<PlanChange>,
): Promise<void> {
  const { cluster } = stage;
  await cluster.run(node.change({ ...NO_PLAN, ...plan }));
  for (let ms = 0; ms < TRANSFER_MS_MAX && node.clusterConfig.layout.transfer; ms += POLL_MS) {
    await stage.advance(POLL_MS);
  }
  stage.expect(node.clusterConfig.layout.transfer === undefined, "The transfer completes.");
}

/** The default of `requestTimeoutMaxMs`. */
const TIMEOUT_MS = 30_000;
/** Long enough for a configuration lease to expire and for a copy to end, and within the write's timeout. */
const DELAY_MS = 22_000;
/** By then a silent member is suspect, so that the plan assigns it no partitions and proceeds without it. */
const SUSPECT_MS = 3_000;
/** Long enough for a node to renew its lease and fetch the configuration. */
const CATCH_UP_MS = 1_000;

/** Schedules in which a write with the quorum of an earlier layout is still running when a member joins. */
export const DRAINS: readonly Schedule[] = [
  {
    name: "a rebalance does not copy data while a member reports a write in flight under the old layout",
    catches: ["running-operations-ignored"],
    run: async () => {
      const stage = await openWithVoters({ nodes: 4 });
      return writeAcrossJoin(stage, { writer: stage.cluster.node(4) });
    },
  },
  {
    name: "a rebalance waits for the maximum request timeout if a member does not respond",
    catches: ["silent-member-not-waited-for"],
    run: async () => {
      const stage = await openWithVoters({ nodes: 4 });
      const writer = stage.cluster.node(4);
      const silence: MessageFilter = { kind: ["heartbeat", "document"], from: writer.id };
      return writeAcrossJoin(stage, { writer, silence });
    },
  },
  {
    name: "a transfer waits for a silent coordinator-only node, also after its lease has expired",
    catches: ["coordinator-operations-ignored"],
    run: async () => {
      const stage = await openWithVoters({ nodes: 4 });
      const writer = await stage.cluster.coordinator();
      await stage.advance(CATCH_UP_MS);
      return writeAcrossJoin(stage, {
        writer,
        silence: { kind: "coordinator-heartbeat", from: writer.id },
      });
    },
  },
  {
    name: "a write coordinated by a removed member cannot be acknowledged and then lost in the next rebalance",
    catches: ["removed-member-still-writes"],
    run: async () => {
      const stage = await openWithVoters({ nodes: 4 });
      const { cluster, a } = stage;
      const writer = cluster.node(4);
      await cluster.run(a.change({ kind: "remove-member", id: writer.id }));
      await cluster.time.runUntil(() => writer.clusterConfig.layout.transfer?.stage === "moving");
      return writeAcrossJoin(stage, { writer, isLeaving: true });
    },
  },
];

interface DelayedWriteOptions {
  /** Coordinates the write, and is no replica of its key. */
  readonly writer: VirtualNode;
  /** Held back while the write is delayed. */
  readonly silence?: MessageFilter;
  /** The writer leaves the cluster before the other node joins. */
  readonly isLeaving?: boolean;
}

/**
 * Delays a write until a joining node could have copied its key. The write then reaches the replica that hands the key
 * off and one other, and a read queries the remaining two of the new replicas.
 */
async function writeAcrossJoin(
  stage: Stage,
  { writer, silence, isLeaving = false }: DelayedWriteOptions,
): ReturnType<Stage["end"]> {
  const { cluster, a } = stage;
  const joining = cluster.machine();
  const next = cluster.nodes.filter((node) => node !== writer || !isLeaving).map(({ id }) => id);
  const { key, reached, missed } = movingKey(stage, { writer, joining, next });
  const queries = stage.hold({ kind: "timestamp", leg: "response", to: writer.id });
  stage.hold({ kind: "write", from: writer.id, to: missed }).drop();
  const put = stage.put(writer, key, "1", { timeoutMs: TIMEOUT_MS });
  const heartbeats = silence && stage.hold(silence);
  const releaseAt = cluster.time.now() + DELAY_MS;
  await cluster.time.runUntil(() => a.clusterConfig.layout.transfer === undefined);
  await cluster.run(joining.start());
  await stage.advance(SUSPECT_MS);
  await cluster.run(a.change(additionOf(joining)));
  await stage.advance(releaseAt - cluster.time.now());
  heartbeats?.release();
  await stage.advance(CATCH_UP_MS);
  queries.release();
  const { outcome } = await cluster.run(put);
  stage.expect(isLeaving || outcome === "ok", "The write is in time, and succeeds.");
  if (isLeaving) writer.kill();
  await stage.advance(1);
  await cluster.untilRebalanced();
  const reads = stage.hold({ kind: ["read", "digest"], leg: "request", to: reached });
  await cluster.run(stage.get(joining, key));
  reads.release();
  return stage.end();
}

interface Move {
  readonly writer: VirtualNode;
  readonly joining: VirtualNode;
  /** The members after the join. */
  readonly next: readonly NodeId[];
}

/** A key that moves to the joining node, and its two replicas that stay. */
function movingKey(
  { cluster }: Stage,
  { writer, joining, next }: Move,
): { readonly key: string; readonly reached: NodeId; readonly missed: NodeId } {
  const { layout } = clusterConfigOf(next);
  for (let i = 0; i < 1_000; i++) {
    const key = `key-${i}`;
    const before = cluster.preferenceList(key);
    const after = layout.preferenceList(partitionOfRecordKey(storageKeyOf(key)), before.length);
    const [reached, missed] = before.filter((id) => after.includes(id));
    const isMoving = after.includes(joining.id) && !before.includes(writer.id);
    if (isMoving && reached && missed) return { key, reached, missed };
  }
  throw new Error("no key moves to the joining node");
}
