import { expect, test } from "vitest";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import type { PeerReport } from "../../../../src/ports/node-view.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

/** Each says that it is itself. */
function speaking(...nodes: readonly VirtualNode[]): void {
  for (const { id, reports } of nodes) reports.open(() => utf8(`${id} itself`));
}

/** What the node hears of the others: the text of a report, or why there is none. */
async function heard(cluster: VirtualCluster, node: VirtualNode): Promise<object> {
  const reports = await cluster.run(node.reports.others());
  // Each run of a node without data has a name of its own.
  const name = (id: string): string => id.replace(/-.*/, "");
  return Object.fromEntries(reports.map((report) => [name(report.node), wordsOf(report)]));
}

function wordsOf(report: PeerReport): string | undefined {
  if ("report" in report) return utf8Text(report.report);
  return `${report.state}: ${report.reason}`;
}

test("a node hears from all others how they are, or why it hears nothing", async () => {
  const cluster = await VirtualCluster.open({ nodes: 5 });
  const [n1, n2, n3, n4] = [cluster.node(1), cluster.node(2), cluster.node(3), cluster.node(4)];
  speaking(n1, n2, n3, n4);
  expect(await heard(cluster, n1)).toEqual({
    n2: "n2 itself",
    n3: "n3 itself",
    n4: "n4 itself",
    n5: "not-ready: it is resynchronising",
  });
  n2.kill();
  cluster.silence([n3]);
  await cluster.time.advance(100);
  const begun = cluster.time.now();
  expect(await heard(cluster, n1)).toMatchObject({
    n2: expect.stringMatching(/^unreachable: /),
    n3: "unreachable: silent for 1000 ms with requests unanswered",
    n4: "n4 itself",
  });
  expect(cluster.time.now() - begun).toBeLessThan(1_250);
});

test("a node of the former release is asked nothing that it does not know", async () => {
  const cluster = VirtualCluster.stopped();
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  n2.pretence = { release: "0.4.0", features: ["live-lists", "newer-formats", "usual-w"] };
  n3.isSilent = true;
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await cluster.connected();
  expect(await heard(cluster, n1)).toEqual({
    n2: "ready: it runs release 0.4.0, which does not send status reports",
    n3: "ready: it runs release 0.1.0, which does not send status reports",
  });
  expect(cluster.requests.filter(({ kind }) => kind === "report")).toEqual([]);
});

test("many who ask at once cost one question to each node", async () => {
  const cluster = await VirtualCluster.open();
  speaking(...cluster.nodes);
  const { reports } = cluster.node(1);
  await cluster.run(Promise.all(Array.from({ length: 50 }, () => reports.others())));
  await cluster.run(reports.others());
  expect(cluster.requests.filter(({ kind }) => kind === "report")).toHaveLength(2 * 2);
});

test("nodes that coordinate only tell how they are while somebody wants to know", async () => {
  const cluster = await VirtualCluster.open();
  const [c1, c2] = [await cluster.coordinator("c1"), await cluster.coordinator("c2")];
  speaking(...cluster.nodes, c1, c2);
  await cluster.time.advance(1_000);
  expect(cluster.requests.filter(({ kind }) => kind === "tell")).toEqual([]);
  const members = { n2: "n2 itself", n3: "n3 itself" };
  expect(await heard(cluster, cluster.node(1))).toEqual({
    ...members,
    c1: "c1 itself",
    c2: "c2 itself",
  });
  expect(await heard(cluster, c1)).toEqual({ ...members, n1: "n1 itself" });
  cluster.silence([c2]);
  expect(await heard(cluster, cluster.node(1))).toMatchObject({
    c1: "c1 itself",
    c2: "unreachable: it did not respond in time",
  });
});
