import * as fc from "fast-check";
import { expect, test } from "vitest";
import { agreesWithModel, largestCart } from "./faults.ts";
import { differences } from "./model.ts";

test.for([1, 2] as const)(
  "under faults, all clients read what the model allows (R=W=%i)",
  async (n) => {
    await expect(fc.assert(agreesWithModel(n), { numRuns: 60 })).resolves.toBeUndefined();
  },
);

test.for([true, false])(
  "after 10,000 changes by 1,000 clients and 40 restarts, a cart of ten items is under 4 KiB (new names: %s)",
  async (newNames) => {
    expect(await largestCart({ clients: 1_000, restarts: 40, newNames })).toBeLessThan(4_096);
  },
);

test("every read of a set or of counts is that of a model with unique tags", () => {
  expect(differences(100)).toEqual([]);
});
