import { expect, test } from "vitest";
import { assessHealth } from "../../../../src/health/assess.ts";
import type { ClusterStatus } from "../../../../src/client/client.ts";
import { statusOf } from "../../../support/processes/cluster-status.ts";

type Access = ClusterStatus["access"];

/** What is wrong with nodes n1, n2 and so on that let in clients like this, and what is to be done. */
function problemsOf(...accesses: readonly Access[]) {
  const { problems, verdict } = assessHealth(
    accesses.map((access, index) => {
      const node = `n${index + 1}`;
      const status = statusOf(node, access === undefined ? {} : { access });
      return { endpoint: `http://${node}`, state: "ready", status, reason: null };
    }),
  );
  expect(verdict).toBe(problems.length === 0 ? "healthy" : "unhealthy");
  return problems;
}

const OPEN = { clients: "any", users: null };
const GUARDED = { clients: "any", users: "0a1b" };

test("nodes that let in the same clients are healthy, and so are older ones, which do not say", () => {
  expect(problemsOf(OPEN, OPEN, OPEN)).toEqual([]);
  expect(problemsOf(GUARDED, GUARDED, undefined)).toEqual([]);
});

test("one node without users opens the cluster, and is named", () => {
  expect(problemsOf(GUARDED, GUARDED, OPEN)).toEqual([
    {
      node: "n3",
      what: "n3 does not authenticate users and allows every operation, unlike n1, n2",
      advice: "Restart n3 with the same --users file.",
    },
  ]);
});

test("one node that takes clients without a certificate is named", () => {
  const verified = { ...GUARDED, clients: "verified" };
  expect(problemsOf(verified, GUARDED, verified)).toEqual([
    {
      node: "n2",
      what: "n2 accepts clients without a certificate, unlike n1, n3",
      advice: "Restart n2 with --tls-clients verified.",
    },
  ]);
});

test("a node with other users is named", () => {
  const [problem, ...others] = problemsOf(GUARDED, { ...GUARDED, users: "ffff" }, GUARDED);
  expect(others).toEqual([]);
  expect(problem?.what).toBe("the nodes have different users: 0a1b on n1, n3; ffff on n2");
  expect(problem?.advice).toContain("Copy the --users file to every node");
});
