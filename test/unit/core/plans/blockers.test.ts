import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { NO_PLAN } from "../../../../src/core/layout/plan.ts";
import { blockerOf, participants } from "../../../../src/core/plans/blockers.ts";
import { additionOf, clusterConfigOf } from "../../../../src/simulation/founders.ts";

const IDS = ["n1", "n2", "n3", "n4"].map(parseNodeId);
const [N1, N2, N3, N4] = IDS as [
  (typeof IDS)[0],
  (typeof IDS)[0],
  (typeof IDS)[0],
  (typeof IDS)[0],
];

/** Decided by a majority. */
function decided(ids: readonly (typeof IDS)[0][]): ClusterConfig {
  const voters = new Map(ids.map((id, i) => [id, String(i).repeat(16)]));
  return { ...clusterConfigOf(ids), voters };
}

describe("a transfer waits for", () => {
  test("who joins, and not for members that gain nothing", () => {
    expect(participants(changedConfig(decided([N1, N2, N3]), additionOf({ id: N4 })))).toEqual([
      N4,
    ]);
  });

  test("who takes over from one that leaves, and not for that one", () => {
    const change = { kind: "remove-member", id: N2 } as const;
    expect(participants(changedConfig(decided(IDS), change))).toEqual([N1, N3, N4]);
  });

  test("all that stay where N falls, because what was acknowledged may be on none of them", () => {
    const sizes = new Map([[DEFAULT_BUCKET, { n: 2 }]]);
    const change = { ...NO_PLAN, leave: [N4], sizes };
    expect(participants(changedConfig(decided(IDS), change))).toEqual([N1, N2, N3]);
  });

  test("a member that joins a cluster without buckets", () => {
    const document = { ...decided([N1, N2, N3]), buckets: new Map() };
    expect(participants(changedConfig(document, additionOf({ id: N4 })))).toEqual([N4]);
  });

  test("every member as long as each has to store every change", () => {
    const document = changedConfig(clusterConfigOf([N1, N2, N3]), additionOf({ id: N4 }));
    expect(participants(document)).toEqual(IDS);
  });
});

test("who has done its part goes by the present document, is whole, and has nothing to drop or to copy", () => {
  const planned = changedConfig(decided([N1, N2, N3]), additionOf({ id: N4 }));
  const epoch = planned.layout.epoch.number;
  const moving = changedConfig(planned, { kind: "advance", epoch });
  const done = { documentVersion: moving.version, resynchronising: false, transferring: false };
  const inPlanned = { ...done, documentVersion: planned.version };
  expect(blockerOf(moving, undefined)).toBe("unreachable");
  expect(blockerOf(moving, inPlanned)).toBe("outdated");
  expect(blockerOf(moving, { ...done, resynchronising: true })).toBe("resynchronising");
  expect(blockerOf(moving, { ...done, transferring: true })).toBe("copying");
  expect(blockerOf(planned, { ...inPlanned, transferring: true })).toBe("dropping");
  expect(blockerOf(moving, done)).toBeUndefined();
});
