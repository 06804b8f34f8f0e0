// The health assessment when one node relays the status of all others, as it does for the console.
// `statusOf(id)` is the status that a node reports in a healthy cluster of n1, n2 and n3.
import { expect, test } from "vitest";
import { assessHealth } from "../../../src/health/assess.ts";
import type { EndpointReport } from "../../../src/health/report.ts";
import type { ClusterStatus } from "../../../src/client/client.ts";
import { statusOf } from "../../support/processes/cluster-status.ts";

/** A report relayed by another node, in which the endpoint is the node id. */
function relayedReport(node: string, fields: Partial<ClusterStatus> = {}): EndpointReport {
  return { endpoint: node, state: "ready", status: statusOf(node, fields), reason: null };
}

const SILENT: EndpointReport = {
  endpoint: "n3",
  state: "silent",
  status: null,
  reason: "timeout",
};

test("the health assessment reports a node whose status request times out, even if its peers are still connected", () => {
  const { verdict, problems } = assessHealth([relayedReport("n1"), relayedReport("n2"), SILENT]);
  expect(verdict).toBe("unhealthy");
  expect(problems.map(({ what }) => what)).toEqual([
    "n3 does not respond to the other nodes: timeout",
  ]);
  // The user gave no endpoint for n3, so advice to correct the -e flag would mislead.
  expect(problems[0]?.advice).not.toContain("-e");
});

test("the health assessment reports a single problem for a node that is both unresponsive and unreachable", () => {
  const members = statusOf("n1").members.map((member) =>
    member.id === "n3" ? { ...member, state: "unreachable", reason: "refused" } : member,
  );
  const { problems } = assessHealth([
    relayedReport("n1", { members }),
    relayedReport("n2"),
    SILENT,
  ]);
  expect(problems.map(({ what }) => what)).toEqual([
    "n1 cannot reach n3 at 10.0.0.3:7180: refused",
  ]);
});

test("the message about a draining node does not repeat the node's id if another node relayed its status", () => {
  const draining = { ...relayedReport("n2", { state: "draining" }), state: "not-ready" } as const;
  expect(assessHealth([relayedReport("n1"), draining]).problems[0]?.what).toBe(
    "n2 is draining: it finishes the requests in flight and accepts no new ones",
  );
});

test("if 29 nodes cannot reach a member, the problem message names 8 and counts the rest", () => {
  const ids = Array.from({ length: 30 }, (_, at) => `n${at + 1}`);
  const reports = ids.slice(0, -1).map((node) => {
    const [member] = statusOf(node).members;
    if (member === undefined) throw new Error("expected at least one member");
    const members = ids.map((id) => ({
      ...member,
      id,
      state: id === "n30" ? "unreachable" : "connected",
    }));
    return relayedReport(node, { members });
  });
  expect(assessHealth(reports).problems[0]?.what).toContain(
    "n1, n2, n3, n4, n5, n6, n7, n8, 21 more cannot reach n30",
  );
});
