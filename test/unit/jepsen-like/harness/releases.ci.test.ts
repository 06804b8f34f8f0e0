import { expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { ReleaseChooser } from "../../../jepsen-like/harness/releases.ts";

const OPTIONS = { former: "former", present: "present", members: ["n1", "n2"] };

test("in a mixed-release run, each node's upgrades and downgrades depend on the seed, not on the restart order", () => {
  const orders = [
    ["n1", "n2", "n3"],
    ["n3", "n2", "n1"],
  ];
  const [one, other] = orders.map((order) => {
    const releases = new ReleaseChooser(OPTIONS, new SeededRng("seed"));
    // `next(id)` picks the release for a node's next start. Members begin on the previous one.
    const starts = new Map(order.map((id) => [id, [releases.next(id)]]));
    for (let nth = 0; nth < 20; nth += 1) {
      for (const id of order) starts.get(id)?.push(releases.next(id));
    }
    return { starts, changes: releases.changes };
  });
  expect(one).toEqual(other);
  for (const id of OPTIONS.members) expect(one?.starts.get(id)?.[0]).toBe("former");
  for (const sequence of one?.starts.values() ?? []) {
    expect(new Set(sequence)).toEqual(new Set(["former", "present"]));
  }
  expect(one?.changes.upgrades).toBeGreaterThan(0);
  expect(one?.changes.downgrades).toBeGreaterThan(0);
});
