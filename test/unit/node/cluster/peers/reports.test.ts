import { expect, test } from "vitest";
import { utf8, utf8Text } from "../../../../../src/core/encoding/bytes.ts";
import type { PeerReport } from "../../../../../src/ports/node-view.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";

/** Makes each node report "<id>'s report". */
function enableReports(...nodes: readonly VirtualNode[]): void {
  for (const { id, reports } of nodes) reports.open(() => utf8(`${id}'s report`));
}

/** For each peer of the node, the text of its report or the reason why there is none. */
async function collectReports(cluster: VirtualCluster, node: VirtualNode): Promise<object> {
  const reports = await cluster.run(node.reports.others());
  // A coordinator-only node gets a new id suffix on each start.
  const name = (id: string): string => id.replace(/-.*/, "");
  return Object.fromEntries(reports.map((report) => [name(report.node), textOf(report)]));
}

function textOf(report: PeerReport): string | undefined {
  if ("report" in report) return utf8Text(report.report);
  return `${report.state}: ${report.reason}`;
}

test("a node collects each peer's status report, or the reason why it is missing", async () => {
  const cluster = await VirtualCluster.open({ nodes: 5 });
  const [n1, n2, n3, n4] = [cluster.node(1), cluster.node(2), cluster.node(3), cluster.node(4)];
  enableReports(n1, n2, n3, n4);
  expect(await collectReports(cluster, n1)).toEqual({
    n2: "n2's report",
    n3: "n3's report",
    n4: "n4's report",
    // n5's reports were never enabled.
    n5: "not-ready: it is starting",
  });
  n2.kill();
  cluster.silence([n3]);
  await cluster.time.advance(100);
  const startedAt = cluster.time.now();
  expect(await collectReports(cluster, n1)).toMatchObject({
    n2: expect.stringMatching(/^unreachable: /),
    n3: "unreachable: silent for 1000 ms with requests unanswered",
    n4: "n4's report",
  });
  // The silent n3 delays the result by little more than 1 s.
  expect(cluster.time.now() - startedAt).toBeLessThan(1_250);
});

test("a peer older than the baseline is reported as unreachable, with the reason for its rejection", async () => {
  const cluster = VirtualCluster.stopped();
  cluster.node(2).handshakeOverrides = { release: "0.6.0" };
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await cluster.time.advance(1_000);
  expect(await collectReports(cluster, cluster.node(1))).toMatchObject({
    n2: expect.stringMatching(
      /^unreachable: 'n2' runs release 0.6.0, and 'n1' needs peers on 0.12.0/,
    ),
  });
});

test("concurrent status queries on a node share one request to each peer", async () => {
  const cluster = await VirtualCluster.open();
  enableReports(...cluster.nodes);
  const { reports } = cluster.node(1);
  await cluster.run(Promise.all(Array.from({ length: 50 }, () => reports.others())));
  await cluster.run(reports.others());
  // Two peers, queried once for the 50 concurrent calls and once for the last call.
  expect(cluster.requests.filter(({ kind }) => kind === "report")).toHaveLength(2 * 2);
});

test("coordinator-only nodes send status reports only on demand", async () => {
  const cluster = await VirtualCluster.open();
  const [c1, c2] = [await cluster.coordinator("c1"), await cluster.coordinator("c2")];
  enableReports(...cluster.nodes, c1, c2);
  await cluster.time.advance(1_000);
  expect(cluster.requests.filter(({ kind }) => kind === "peer-report")).toEqual([]);
  const members = { n2: "n2's report", n3: "n3's report" };
  expect(await collectReports(cluster, cluster.node(1))).toEqual({
    ...members,
    c1: "c1's report",
    c2: "c2's report",
  });
  expect(await collectReports(cluster, c1)).toEqual({ ...members, n1: "n1's report" });
  cluster.silence([c2]);
  expect(await collectReports(cluster, cluster.node(1))).toMatchObject({
    c1: "c1's report",
    c2: "unreachable: it did not respond in time",
  });
});
