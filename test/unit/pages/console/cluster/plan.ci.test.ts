// The console's rebalance form. A "place" step sets a member's zone and weight, and a "copies" step sets a bucket's N.
// Percentages are shares of the 256 partitions.
import { describe, expect, test } from "vitest";
import type { ClusterStatus } from "../../../../../src/client/calls/cluster-status.ts";
import { parseNodeId } from "../../../../../src/core/ids.ts";
import { Layout } from "../../../../../src/core/layout/layout.ts";
import { copiedShare } from "../../../../../src/pages/console/cluster/plan/copied.ts";
import { copyingText } from "../../../../../src/pages/console/cluster/plan/shares.ts";
import { planFrom, type Step } from "../../../../../src/pages/console/cluster/plan/steps.ts";

const MEMBERS = [
  { id: "n1", zone: "a", weight: 1 },
  { id: "n2", zone: null },
  { id: "n3", zone: "b", weight: 3 },
];
const JOIN: Step = { kind: "join", id: " n4 ", address: "h:1", zone: "", weight: "" };

describe("the rebalance plan form", () => {
  test("combines all steps into one request", () => {
    const steps: readonly Step[] = [
      JOIN,
      { kind: "leave", id: "n1", isDead: false },
      { kind: "leave", id: "n2", isDead: true },
      { kind: "place", id: "n3", zone: "", weight: "3" },
      { kind: "copies", bucket: "carts", n: "5" },
    ];
    expect(planFrom(steps, MEMBERS)).toEqual({
      join: [{ id: "n4", address: "h:1", zone: null }],
      leave: ["n1"],
      dead: ["n2"],
      adjust: [{ id: "n3", zone: null }],
      sizes: { carts: { n: 5 } },
    });
  });

  test("produces no request if the steps change nothing", () => {
    const same: readonly Step[] = [
      { kind: "place", id: "n3", zone: "b", weight: "3" },
      { kind: "place", id: "n2", zone: " ", weight: "" },
    ];
    expect([planFrom([], MEMBERS), planFrom(same, MEMBERS)]).toEqual([undefined, undefined]);
  });

  test.each<[Step, string]>([
    [{ ...JOIN, id: "" }, "Enter the ID of the new node"],
    [{ ...JOIN, address: " " }, "Enter the peer address of n4"],
    [{ kind: "leave", id: "", isDead: true }, "Choose a member"],
    [{ kind: "copies", bucket: "", n: "3" }, "Choose a bucket"],
    [{ kind: "copies", bucket: "carts", n: "" }, "number of replicas for 'carts'"],
    [{ ...JOIN, weight: "1000" }, "weight of n4 must be an integer"],
    [{ ...JOIN, weight: "much" }, "weight of n4 must be an integer"],
  ])("explains what is missing or invalid in the step %j", (step, text) => {
    expect(planFrom([JOIN, step], MEMBERS)).toContain(text);
  });

  test("rejects two steps for one bucket, because one would be ignored", () => {
    const steps = ["1", "2"].map((n): Step => ({ kind: "copies", bucket: "carts", n }));
    expect(planFrom(steps, MEMBERS)).toContain("Two steps change bucket 'carts'");
  });
});

test("a rebalance plan's summary names the members with the most to copy, and counts the rest", () => {
  // A group of buckets, with the number of partitions that n1, n2 and so on must copy.
  const ownership = (...toCopy: readonly number[]) => ({
    n: 3,
    nextN: 3,
    buckets: ["default"],
    members: toCopy.map((count, index) => ({
      id: `n${index + 1}`,
      now: 1,
      next: 1,
      toCopy: count,
    })),
  });
  // Each member's largest count is shown: 128, 26 and 3 of the 256 partitions.
  expect(copyingText({ holdings: [ownership(0, 1, 128, 3), ownership(0, 26, 64, 0)] })).toBe(
    "n3 copies up to 50% of the keys, n2 10%, n4 1%",
  );
  expect(copyingText({ holdings: [ownership(9, 8, 7, 6, 5)] })).toMatch(/, 2 more up to 2%$/);
  expect(copyingText({ holdings: [ownership(9, 8, 7, 6)] })).toMatch(/, n4 2%$/);
  expect(copyingText({ holdings: [ownership(0, 0)] })).toBe("none");
});

describe("rebalance progress", () => {
  const members = Array.from({ length: 4 }, (_, index) => ({
    id: parseNodeId(`n${index + 1}`),
    zone: undefined,
    address: { host: "h", port: index },
  }));
  const layoutAt = (stage: "moving" | "planned"): Layout =>
    new Layout({ number: 2, members: members.slice(0, 3), transfer: { stage, to: members } });
  // `arriving` is the number of partitions that the node has yet to copy.
  const statusOf = (node: string, arriving: number, epoch = 2) =>
    ({ node, arriving, epoch }) as unknown as ClusterStatus;
  const others = ["n1", "n2", "n3"].map((node) => statusOf(node, 0));

  test("is undefined before the transfer starts, and then the share of moving partitions that are copied", () => {
    const moving = layoutAt("moving");
    const gained = Array.from({ length: 256 }, (_, it) => moving.gaining(it, { n: 3 })).flat();
    const buckets = [{ n: 3 }, { n: 3 }];
    const shareAt = (left: number) =>
      copiedShare(moving, buckets, [...others, statusOf("n4", left)]);
    expect(copiedShare(layoutAt("planned"), buckets, others)).toBeUndefined();
    expect([gained.length, 0.5 * gained.length, 0].map(shareAt)).toEqual([0, 0.5, 1]);
  });

  test("counts a member as having copied nothing if it did not respond or reports on an older layout", () => {
    const shares = [[], [statusOf("n4", 0, 1)]].map((more) =>
      copiedShare(layoutAt("moving"), [{ n: 3 }], [...others, ...more]),
    );
    expect(shares).toEqual([0, 0]);
  });
});
