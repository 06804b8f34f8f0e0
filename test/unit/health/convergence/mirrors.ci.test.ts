// What `kv status` reports about mirrors (replication to another cluster). A problem makes the cluster unhealthy, and a
// note does not.
// `mirrorStatusOf` is a healthy mirror of the bucket 'shop' that lags by 0.5 s and may retain 100 bytes of tombstones.
// A problem begins above 60 s of lag, 80% of those bytes, or 500 ms of clock offset in a two-way mirror.
import { expect, onTestFinished, test } from "vitest";
import type { ClusterStatus } from "../../../../src/client/client.ts";
import { shownState } from "../../../../src/core/mirror/shown-state.ts";
import type { MirrorStatus } from "../../../../src/core/mirror/status.ts";
import { assessHealth } from "../../../../src/health/assess.ts";
import { mirrorFindings, mirrorsOf } from "../../../../src/health/convergence/mirrors.ts";
import { startStubNode } from "../../../support/fakes/stub-node.ts";
import { mirrorStatusOf, statusOf } from "../../../support/processes/cluster-status.ts";
import { kv } from "../../../support/processes/shell.ts";
import { bucket } from "../support.ts";

type Case = readonly [Partial<MirrorStatus>, string];

function member(node: string, mirror: Partial<MirrorStatus>): ClusterStatus {
  return statusOf(node, { mirrors: [mirrorStatusOf(mirror)] });
}

test.each<Case>([
  [{ lagSeconds: 120, problem: "no link" }, "is 2 min behind: no link"],
  [{ role: "two-way", peerLagSeconds: 120 }, "is 2 min behind"],
  [{ state: "copying", lagSeconds: null, problem: "no link" }, "has no complete copy: no link"],
  [{ state: "detached", retainedBytes: 101 }, "is detached"],
  [{ state: "diverged" }, "is diverged"],
  [{ state: "waiting", restoredSite: "peer" }, "is peer-restored"],
  [{ state: "demoting", problem: "n3 is down" }, "cannot finish its promotion: n3 is down"],
  [{ state: "paused", retainedBytes: 81 }, "retains 81"],
  [{ role: "two-way", clockOffsetMs: -501 }, "differ by 501 ms"],
  [{ clockOffsetMs: -7_200_000 }, "differ by 7200 s (this site is ahead)"],
  [{ role: "source", clockOffsetMs: 541, clockOffsetErrorMs: 40 }, "541 ms (the peer is ahead)"],
])("kv status reports a problem for a cross-cluster mirror with the status %j", (fields, text) => {
  expect(mirrorFindings([mirrorStatusOf(fields)]).problems).toMatchObject([
    { what: expect.stringContaining(text) },
  ]);
});

test.each<Case>([
  [{ problem: "no link", lagSeconds: 60 }, "is interrupted: no link"],
  [
    { state: "paused", lagSeconds: 900, clockOffsetMs: 1_400, clockOffsetErrorMs: 900 },
    "is paused",
  ],
  [{ state: "waiting", lagSeconds: null, problem: "no peer" }, "is waiting: no peer"],
  [{ state: "copying", lagSeconds: null }, "is copying"],
  [{ role: "source", lagSeconds: null }, "has no complete copy yet"],
])(
  "kv status reports a note, not a problem, for a cross-cluster mirror with the status %j",
  (fields, text) => {
    expect(mirrorFindings([mirrorStatusOf(fields)])).toEqual({
      problems: [],
      notes: [`the mirror of 'shop' ${text}`],
    });
  },
);

test.each<Case>([
  [{}, "active"],
  [{ problem: "no link", lagSeconds: 1.5 }, "active"],
  [{ problem: "no link", lagSeconds: 6 }, "interrupted"],
  [{ problem: "no link", role: "two-way", peerLagSeconds: 6 }, "interrupted"],
  [{ problem: "the peer has diverged", lagSeconds: null }, "interrupted"],
  [{ lagSeconds: 61 }, "behind"],
  [{ state: "demoting", lagSeconds: 8 }, "demoting"],
  [{ state: "diverged", restoredSite: "local" }, "restored"],
])("tables and the console show a mirror with the status %j as %s", (fields, shown) => {
  expect(shownState(mirrorStatusOf(fields))).toBe(shown);
});

test.each([
  [null, true],
  ["n1 has no disk space", true],
  ["the peer's address is this cluster's own", false],
  ["replication waits until the sites have confirmed that neither was restored", false],
  ["the peer's mirror no longer follows this site; run 'kv mirror rm shop --yes' here", false],
])("kv status says that a mirror with the problem %j catches up: %s", (problem, catchesUp) => {
  const [found] = mirrorFindings([mirrorStatusOf({ lagSeconds: 120, problem })]).problems;
  expect(found?.advice.includes("catches up automatically")).toBe(catchesUp);
});

test.each([
  ["lww", "active", true],
  ["strong", "paused", true],
  ["siblings", "active", true],
  ["lww", "diverged", false],
  ["lww", "demoting", false],
] as const)("kv status says that a %s mirror that is %s detaches: %s", (mode, state, detaches) => {
  const mirror = mirrorStatusOf({ state, retainedBytes: 81 });
  const status = statusOf("n1", { mirrors: [mirror], buckets: [bucket("shop", { mode })] });
  const { problems } = assessHealth([
    { endpoint: "http://n1", state: "ready", status, reason: null },
  ]);
  const found = problems.find(({ what }) => what.includes("retains"));
  expect(found?.advice.includes("the mirror detaches")).toBe(detaches);
});

test("if members report different figures for a mirror, kv status shows the lowest lag and the most retained bytes", () => {
  const statuses = [
    member("n1", { lagSeconds: 900, retainedBytes: 9 }),
    member("n2", {}),
    statusOf("n3"),
  ];
  for (const order of [statuses, statuses.toReversed()])
    expect(mirrorsOf(order)).toEqual([mirrorStatusOf({ retainedBytes: 9 })]);
});

test("kv status omits a mirror that is not in the newest cluster configuration", () => {
  expect(mirrorsOf([member("n1", {}), statusOf("n2", { documentVersion: 99 })])).toEqual([]);
});

test.each(["member", "coordinator"])(
  "kv status through a %s node prints a lagging mirror and exits with 9",
  async (role) => {
    const status = member("n1", { lagSeconds: 120 });
    const own = role === "member" ? status : statusOf("c1", { role, members: status.members });
    const node = await startStubNode(({ target }) => {
      if (/usage|repair/.test(target)) return { status: 404 };
      const body = JSON.stringify(target.startsWith("/v1/nodes") ? { nodes: [{ status }] } : own);
      return { status: 200, headers: { "content-type": "application/json" }, body };
    });
    onTestFinished(() => node.close());
    const { exitCode, stdout } = await kv(["status", "-e", node.address]);
    expect(stdout.toString()).toMatch(/shop\s+target\s+behind\s+2 min[^]*is 2 min behind/);
    expect(exitCode).toBe(9);
  },
);

test("kv status shows a mirror as writable although one member has lost its configuration lease", () => {
  const members = [member("n1", { writable: false }), member("n2", { writable: true })];
  expect(mirrorsOf(members)).toMatchObject([{ writable: true }]);
});
