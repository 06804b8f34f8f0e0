// A node is isolated (`cutOff`) if it is partitioned from most members. `cluster.cut` breaks
// connections; `cluster.silence` leaves them open but drops every message.

import { describe, expect, test } from "vitest";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

/** The numbers of the nodes that report being isolated. */
function isolatedNodes(cluster: VirtualCluster): readonly number[] {
  return cluster.nodes.flatMap((node, i) => (node.isMember && node.cutOff ? [i + 1] : []));
}

describe("isolation from the majority", () => {
  test.each(["cut", "silence"] as const)(
    "is reported by the one partitioned node of three until the network heals (%s)",
    async (fault) => {
      const cluster = await VirtualCluster.open();
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      if (fault === "cut") cluster.cut([n3], [n1, n2]);
      else cluster.silence([n3]);
      // A node reports isolation only after 2 s in a minority.
      await cluster.time.advance(1_500);
      expect(isolatedNodes(cluster)).toEqual([]);
      await cluster.time.advance(2_500);
      expect(isolatedNodes(cluster)).toEqual([3]);
      expect(n3.cutOff).toMatch(
        /^it reaches 1 of 3 members, including itself; unreachable: n1, n2 \(.+\)$/,
      );
      cluster.heal([n3], [n1, n2]);
      cluster.unsilence([n3]);
      await cluster.time.advance(2_000);
      expect(isolatedNodes(cluster)).toEqual([]);
      const logged = n3.telemetry.lines.filter(({ message }) =>
        /is partitioned|members again/.test(message),
      );
      expect(logged.map(({ level }) => level)).toEqual(["warn", "info"]);
    },
  );

  test("is reported without a break by a busy node, whose timers keep running late", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    const reports: string[] = [];
    for (let second = 1; second <= 10; second++) {
      await cluster.time.advance(700);
      n3.clock.pause();
      await cluster.time.advance(200);
      n3.clock.resume();
      await cluster.time.advance(100);
      reports.push(isolatedNodes(cluster).join());
    }
    expect(new Set(reports.slice(3))).toEqual(new Set(["3"]));
  });

  test("is reported by a node that can dial its peers but cannot be dialled", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    n3.kill();
    for (const { id } of [n1, n2]) cluster.network.cut(id, n3.id);
    await cluster.run(n3.start());
    await cluster.time.advance(5_000);
    expect(isolatedNodes(cluster)).toEqual([3]);
    expect(n3.cutOff).toContain("it has not yet sent a heartbeat to this node's address, n3:1");
  });

  test("is not reported by the last running node, or during a full restart", async () => {
    const cluster = await VirtualCluster.open();
    for (const node of cluster.nodes.slice(1)) node.kill();
    await cluster.time.advance(10_000);
    expect(isolatedNodes(cluster)).toEqual([]);
    cluster.node(1).kill();
    for (const node of cluster.nodes) {
      await cluster.run(node.start());
      await cluster.time.advance(4_000);
      expect(isolatedNodes(cluster)).toEqual([]);
    }
  });

  test("is not reported by a node that resumes after a process pause", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    n1.clock.pause();
    await cluster.time.advance(10_000);
    n1.clock.resume();
    for (let i = 0; i < 40; i++) {
      await cluster.time.advance(50);
      expect(isolatedNodes(cluster)).toEqual([]);
    }
  });
});
