// The console's ring diagram. `owners` are the members' inner arcs, and `slots` are the 256 partitions around them.
// Angles are fractions of a turn, and `pointAt` takes (radius, angle).
// `now` and `next` are a slot's replicas, or an owner's partition count, before and after a
// rebalance.
import { describe, expect, test } from "vitest";
import { parseNodeId, parseZone } from "../../../../../src/core/ids.ts";
import { Layout } from "../../../../../src/core/layout/layout.ts";
import type { Member } from "../../../../../src/core/layout/member.ts";
import { focusAt } from "../../../../../src/pages/console/cluster/ring/model/at-point.ts";
import { captionOf } from "../../../../../src/pages/console/cluster/ring/caption.ts";
import {
  pointAt,
  shorterWay,
  turnOf,
} from "../../../../../src/pages/console/cluster/ring/model/geometry.ts";
import { ringOf, labelsOf } from "../../../../../src/pages/console/cluster/ring/model/owners.ts";
import { partitionOfKey } from "../../../../../src/pages/console/cluster/ring/partition-of-key.ts";
import { tintsOf } from "../../../../../src/pages/console/cluster/ring/model/tints.ts";

function membersOf(count: number, zones = 1): readonly Member[] {
  return Array.from({ length: count }, (_, index) => ({
    id: parseNodeId(`n${index + 1}`),
    zone: zones === 1 ? undefined : parseZone("abcde".charAt(index % zones)),
    address: { host: "h", port: index + 1 },
  }));
}

describe("the ring diagram", () => {
  test.each([1, 3, 9, 30])(
    "shows each partition's replicas in preference order (%i members)",
    (count) => {
      const layout = new Layout({ number: 1, members: membersOf(count, 3) });
      const n = Math.min(3, count);
      const { owners, slots } = ringOf(layout, { n });
      expect(slots.map(({ now }) => now)).toEqual(
        slots.map((_, partition) => layout.preferenceList(partition, n)),
      );
      expect(owners.reduce((sum, { now }) => sum + now, 0)).toBe(n * 256);
    },
  );

  test("lays out 9 members in 3 zones as non-overlapping arcs, grouped by zone", () => {
    const { owners } = ringOf(new Layout({ number: 1, members: membersOf(9, 3) }), { n: 3 });
    expect(owners.map(({ id }) => id).join(" ")).toBe("n1 n4 n7 n2 n5 n8 n3 n6 n9");
    const edges = owners.flatMap(({ from, to }) => [from, to]);
    expect(edges).toEqual(edges.toSorted((a, b) => a - b));
    expect(
      [edges[0], edges.at(-1)].every((edge) => edge !== undefined && edge >= 0 && edge <= 1),
    ).toBe(true);
  });

  test("shows which members gain and lose each partition when n4 joins and n1 leaves", () => {
    const [first, ...others] = membersOf(4);
    const members = membersOf(3);
    const layout = new Layout({ number: 1, members, transfer: { stage: "planned", to: others } });
    const { owners, slots } = ringOf(layout, { n: 2 });
    for (const [partition, { gaining, losing, now }] of slots.entries()) {
      const next = new Set([...now.filter((id) => !losing.includes(id)), ...gaining]);
      // `coming` returns the replicas after the rebalance.
      expect(next).toEqual(new Set(layout.nextReplicas(partition, { n: 2 })));
    }
    expect(owners.map(({ transition, id, next }) => [id, transition, next > 0])).toEqual([
      [first?.id, "leaves", false],
      ["n2", "stays", true],
      ["n3", "stays", true],
      ["n4", "joins", true],
    ]);
  });

  test("finds the member or partition under the pointer", () => {
    const ring = ringOf(new Layout({ number: 1, members: membersOf(9, 3) }), { n: 3 });
    // Radius 190 is on the member arcs, 450 on the partitions, and 499 outside the diagram.
    for (const { from, id, to } of ring.owners) {
      expect(focusAt(pointAt(190, (from + to) / 2), ring)).toEqual({ kind: "member", id });
    }
    for (const partition of [0, 63, 64, 255]) {
      const at = pointAt(450, (partition + 0.5) / 256);
      expect(focusAt(at, ring)).toEqual({ kind: "partition", partition });
    }
    expect([focusAt({ x: 0, y: 0 }, ring), focusAt({ x: 499, y: 0 }, ring)]).toEqual([
      undefined,
      undefined,
    ]);
  });

  test("converts angles to points and back, and rotates by at most half a turn", () => {
    for (let turn = 0; turn < 1; turn += 0.07) expect(turnOf(pointAt(10, turn))).toBeCloseTo(turn);
    expect(
      [shorterWay(0.9, 0.1), shorterWay(0.1, 0.9), shorterWay(0.2, 0.4)].map((by) => by.toFixed(1)),
    ).toEqual(["0.2", "-0.2", "0.2"]);
  });

  test("has captions that name a partition's replicas and say if it is unavailable", () => {
    const ring = ringOf(new Layout({ number: 1, members: membersOf(3) }), { n: 3 });
    const available = { isReadable: true, isWritable: true, isLost: false };
    const [one, two, three] = ring.slots[7]?.now ?? [];
    const captionFor = (focus: Parameters<typeof captionOf>[0], availability = available): string =>
      captionOf(
        focus,
        ring,
        Array.from({ length: 256 }, () => availability),
      );
    expect(captionFor({ kind: "partition", partition: 7 })).toBe(
      `Partition 7, stored on ${one}, ${two} and ${three} (in preference order).`,
    );
    const key = { kind: "partition", partition: 7, key: "Ada" } as const;
    expect(captionFor(key, { ...available, isWritable: false })).toMatch(
      /^'Ada' is in partition 7.*cannot be written: too few/,
    );
    expect(captionFor({ kind: "member", id: "n1" })).toMatch(
      /^n1 owns 256 partitions, 100% of the keys\. It is the first replica of \d+ of them/,
    );
  });
});

test("the console computes the same partition for a key as the nodes do, and rejects an oversized key", () => {
  // As `kv key locate` prints them.
  expect([partitionOfKey("default", "greeting"), partitionOfKey("carts", "ä/1")]).toEqual([
    175, 100,
  ]);
  expect(() => partitionOfKey("default", "x".repeat(1_025))).toThrow("1025 bytes");
});

test("members keep their colours in the ring diagram when others join", () => {
  const before = tintsOf(membersOf(9, 3));
  const after = tintsOf(membersOf(12, 3));
  expect([...before].map(([id]) => after.get(id))).toEqual([...before.values()]);
  const colours = [...after.values()].map(({ hue, shade }) => `${hue} ${shade}`);
  expect(new Set(colours).size).toBe(12);
});

test.each([
  [
    ["n1", "n2"],
    ["n1", "n2"],
  ],
  [
    ["quorate-0", "quorate-11"],
    ["0", "11"],
  ],
  [
    ["eu-1-a", "eu-2-a"],
    ["1-a", "2-a"],
  ],
  [
    ["quorate", "other-one"],
    ["quorate", "other-one"],
  ],
  [["quorate-0"], ["quorate-0"]],
])("the ring diagram shortens the member names %j to %j", (names, labels) => {
  expect([...labelsOf(names).values()]).toEqual(labels);
});
