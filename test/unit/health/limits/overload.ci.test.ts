import { expect, test } from "vitest";
import type { ClusterStatus } from "../../../../src/client/client.ts";
import { assessHealth } from "../../../../src/health/assess.ts";
import { verdictOf } from "../../../../src/pages/console/health/verdict/verdict.ts";
import { clusterOf } from "../support.ts";

/** The loads are those of n1, n2 and so on. */
function healthWith(...loads: readonly NonNullable<ClusterStatus["load"]>[]) {
  const statuses = loads.map((load, at) => clusterOf(3, { node: `n${at + 1}`, load }));
  return assessHealth(
    statuses.map((status) => ({ endpoint: status.node, state: "ready", reason: null, status })),
  );
}

test("an overload is one problem, which names each shortage and its remedy", () => {
  const health = healthWith(
    { refusedPerSecond: 100, saturated: ["worker-cpu"] },
    { refusedPerSecond: 20, saturated: [] },
    { refusedPerSecond: 0, saturated: ["disk"] },
  );
  expect(health.problems).toEqual([
    {
      what: "the cluster is overloaded, and refuses 120 requests/s on n1, n2: CPU time is short in the workers of n1; the disk is saturated on n3",
      advice: expect.stringMatching(/raise --workers.*faster disk/),
    },
  ]);
  expect(verdictOf(health)).toEqual({ tone: "bad", text: "Overloaded" });
});

test("no resource is blamed without evidence", () => {
  const [problem] = healthWith({ refusedPerSecond: 9, saturated: [] }).problems;
  expect(problem?.what).toContain("no node reports a shortage");
});

test("a saturated cluster that refuses nothing is healthy", () => {
  expect(healthWith({ refusedPerSecond: 0, saturated: ["cpu"] }).verdict).toBe("healthy");
});
