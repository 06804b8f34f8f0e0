import { parseZone } from "../../../src/core/ids.ts";
import { Layout } from "../../../src/core/layout/layout.ts";
import type { Member } from "../../../src/core/layout/member.ts";
import { partitionOfRecordKey } from "../../../src/core/record-key.ts";
import { additionOf } from "../../../src/simulation/founders.ts";
import { storageKeyOf, type VirtualNode } from "../../support/virtual/virtual-node.ts";
import type { Schedule } from "./schedule.ts";
import { Stage } from "./stage.ts";

/** Unanswered requests time out before any node suspects a peer. */
const SHORT_TIMEOUT_MS = 50;

/** Schedules in which the layout changes, or nodes disagree about it. */
export const LAYOUTS: readonly Schedule[] = [
  {
    name: "during a rebalance, a read returns a value only once enough replicas of the new layout have it",
    catches: ["repair-quorum-not-enlarged"],
    run: async () => {
      const stage = await Stage.open({ options: { requestTimeoutMaxMs: 1_000 } });
      const { cluster } = stage;
      const joining = await cluster.join();
      const { key, leaving, staying } = await movingKey(stage, joining);
      const [one, two] = staying;
      // No node then learns that the joining node is ready for the next stage.
      const heartbeats = stage.hold({ kind: "heartbeat", from: joining.id });
      const writes = stage.hold({ kind: "write", leg: "request", from: leaving.id });
      const put = stage.put(leaving, key, "1", { timeoutMs: SHORT_TIMEOUT_MS });
      stage.expect(
        (await cluster.run(put)).outcome !== "ok",
        "The write reaches only one replica.",
      );
      writes.drop();
      const repairs = stage.hold({ kind: "repair", leg: "request", to: [two.id, joining.id] });
      await cluster.run(stage.get(leaving, key, { timeoutMs: SHORT_TIMEOUT_MS }));
      repairs.drop();
      stage.expect(
        joining.clusterConfig.layout.transfer !== undefined,
        "The rebalance is still in progress.",
      );
      heartbeats.release();
      await cluster.untilRebalanced();
      stage.hold({ kind: ["read", "digest"], leg: "request", to: one.id }).drop();
      await cluster.run(stage.get(joining, key));
      return stage.end();
    },
  },
  {
    name: "during a rebalance, a write is acknowledged only once enough replicas of the new layout have it",
    catches: ["write-quorum-not-enlarged"],
    run: async () => {
      const stage = await Stage.open({ options: { requestTimeoutMaxMs: 1_000 } });
      const { cluster } = stage;
      const joining = await cluster.join();
      const { key, leaving, staying } = await movingKey(stage, joining);
      const [one, two] = staying;
      const heartbeats = stage.hold({ kind: "heartbeat", from: joining.id });
      const writes = stage.hold({ kind: "write", leg: "request", to: [one.id, two.id] });
      await cluster.run(stage.put(leaving, key, "1", { timeoutMs: SHORT_TIMEOUT_MS }));
      writes.drop();
      stage.expect(
        joining.clusterConfig.layout.transfer !== undefined,
        "The rebalance is still in progress.",
      );
      heartbeats.release();
      await cluster.untilRebalanced();
      stage.hold({ kind: ["read", "digest"], leg: "request", to: joining.id }).drop();
      await cluster.run(stage.get(one, key));
      return stage.end();
    },
  },
  {
    name: "during a rebalance, a stale replica and a joining replica do not form a read quorum",
    catches: ["read-quorum-not-enlarged"],
    run: async () => {
      const stage = await Stage.open({ options: { requestTimeoutMaxMs: 1_000 } });
      const { cluster } = stage;
      const joining = cluster.machine();
      await cluster.run(joining.start());
      const addition = additionOf(joining);
      const { members } = cluster.clusterConfig.layout;
      const to = addition.kind === "add-member" ? [...members, addition.member] : members;
      const { key, leaving, staying } = keyMovingTo(stage, joining, to);
      const [one, two] = staying;
      const writes = stage.hold({ kind: "write", leg: "request", to: one.id });
      await cluster.run(stage.put(two, key, "1"));
      writes.drop();
      stage.hold({ kind: "scan", from: joining.id });
      await cluster.run(cluster.node(1).change(addition));
      await cluster.time.runUntil(() => one.clusterConfig.layout.transfer?.stage === "moving");
      await stage.advance(SHORT_TIMEOUT_MS);
      const late = stage.hold({
        kind: ["read", "digest"],
        leg: "request",
        from: one.id,
        to: [leaving.id, two.id],
      });
      await cluster.run(stage.get(one, key, { timeoutMs: 500 }));
      late.release();
      return stage.end();
    },
  },
  {
    // D was started with zones that put D itself in the place of B or C, so two replicas of its layout are not always
    // two of the three.
    name: "a node with a different layout cannot reach a write quorum",
    catches: ["epoch-ignored"],
    run: async () => {
      const stage = await Stage.open({ nodes: 4, bucket: { n: 3, r: 2, w: 2 } });
      const { cluster, a, b, c, key } = stage;
      const d = cluster.node(4);
      await cluster.run(stage.put(a, key, "1", { w: 3 }));
      const { clusterConfig } = cluster;
      const zones = ["one", "two", "two", "three"].map(parseZone);
      const members = clusterConfig.layout.members.map((it, i) => ({ ...it, zone: zones[i] }));
      const { number } = clusterConfig.layout.epoch;
      d.initialConfig = { ...clusterConfig, layout: new Layout({ number, members }) };
      d.kill();
      // Otherwise its data directory would reject the different zones.
      await cluster.run(d.start({ acceptDataLoss: true }));
      await stage.advance(1_000);
      const writes = stage.hold({ kind: "write", leg: "request", from: d.id, to: [b.id, c.id] });
      const put = await cluster.run(stage.put(d, key, "2", { timeoutMs: 500 }));
      stage.expect(put.outcome !== "ok", "Replicas with a different layout reject the write.");
      writes.drop();
      await stage.advance(100);
      stage.hold({ kind: ["read", "digest"], leg: "request", from: c.id, to: a.id });
      await cluster.run(stage.get(c, key));
      return stage.end();
    },
  },
];

interface MovingKey {
  readonly key: string;
  readonly leaving: VirtualNode;
  readonly staying: readonly [VirtualNode, VirtualNode];
}

/**
 * A key that moves from one of its three replicas to the joining node, which has just finished
 * copying.
 */
async function movingKey({ cluster }: Stage, joining: VirtualNode): Promise<MovingKey> {
  const stageNow = (): string | undefined => joining.clusterConfig.layout.transfer?.stage;
  await cluster.time.runUntil(() => stageNow() === "moving" && !joining.isTransferring);
  return keyMovingTo({ cluster }, joining, joining.clusterConfig.layout.transfer?.to ?? []);
}

/** The same, before the change to these members has been requested. */
function keyMovingTo(
  { cluster }: Pick<Stage, "cluster">,
  joining: VirtualNode,
  to: readonly Member[],
): MovingKey {
  const next = new Layout({ number: 1, members: to });
  const originalNodes = cluster.nodes.filter((node) => node !== joining);
  for (let i = 0; i < 1_000; i++) {
    const key = `key-${i}`;
    const list = next.preferenceList(partitionOfRecordKey(storageKeyOf(key)), originalNodes.length);
    const [leaving, ...others] = originalNodes.filter(({ id }) => !list.includes(id));
    const [one, two] = originalNodes.filter((node) => node !== leaving);
    if (leaving !== undefined && others.length === 0 && one && two) {
      return { key, leaving, staying: [one, two] };
    }
  }
  throw new Error("no key moves to the joining node");
}
