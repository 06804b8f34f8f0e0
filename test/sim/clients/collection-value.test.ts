// Simulated clients store a grow-only set or counter (CRDTs) in one key, and merge its siblings on each write. "1.2" is
// the id of a write and also the element that it adds; "c0.0" names one client's entry in a counter.
// addElement and addAmount take the siblings that a client has read, and return the merged value that it writes.
import { expect, test } from "vitest";
import { addAmount, addElement, elementsIn, sumOf } from "./collection-value.ts";

test("adding to a set with two siblings gives their union plus the new element, without duplicates", () => {
  const siblingA = addElement([], "1.1");
  const siblingB = addElement([], "1.2");
  expect(elementsIn([addElement([siblingA, siblingB], "1.3")])).toEqual(["1.1", "1.2", "1.3"]);
  expect(elementsIn([siblingA, siblingA])).toEqual(["1.1"]);
});

test("merging two siblings of a CRDT counter counts each addition once", () => {
  const base = addAmount([], { id: "1.1", entry: "c0.0", amount: 3 });
  const siblingA = addAmount([base], { id: "1.2", entry: "c0.0", amount: 1 });
  const siblingB = addAmount([base], { id: "1.3", entry: "c1.0", amount: 2 });
  // 3 + 1 + 2: both siblings contain the base, which counts once.
  expect(sumOf([siblingA, siblingB])).toBe(6);
  expect(sumOf([addAmount([siblingA, siblingB], { id: "1.4", entry: "c1.0", amount: 1 })])).toBe(7);
  expect(sumOf([])).toBe(0);
});
