import * as fc from "fast-check";
import { expect, test } from "vitest";
import { agreesWithModel, largestCart } from "./faults.ts";

test.for([1, 2] as const)(
  "under faults, all clients read what the model allows (R=W=%i)",
  async (n) => {
    await expect(fc.assert(agreesWithModel(n), { numRuns: 2 })).resolves.toBeUndefined();
  },
);

test("after 200 changes by 20 clients and 3 restarts, a cart of ten items is under 4 KiB", async () => {
  expect(await largestCart({ clients: 20, restarts: 3, newNames: true })).toBeLessThan(4_096);
});
