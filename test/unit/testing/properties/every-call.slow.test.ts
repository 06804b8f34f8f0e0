import * as fc from "fast-check";
import { expect, test } from "vitest";
import { everyCall } from "./every-call.ts";

test.for([
  ["the default faults", 200, undefined],
  [
    "wipes and changes of members",
    50,
    ["wipeNode", "addNode", "removeNode", "stopNode", "isolate"],
  ],
] as const)(
  "the recorder raises no false alarm under %s",
  { timeout: 900_000 },
  async ([, numRuns, faults]) => {
    await expect(fc.assert(everyCall(faults), { numRuns })).resolves.toBeUndefined();
  },
);
