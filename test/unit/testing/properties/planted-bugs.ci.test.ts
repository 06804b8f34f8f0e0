// The shrunk counterexamples. planted-bugs.slow.test.ts searches for them, and test/e2e/testing runs one search in CI.
import { expect, test } from "vitest";
import type { Step } from "../../../../src/testing/testing.ts";
import { PLANTED_BUGS } from "./planted-bugs.ts";

const write: Step<unknown> = ["run", { isWrite: true, node: "n1" }];
const STEPS: readonly (readonly Step<unknown>[])[] = [
  [["isolate", "n3"], write, ["run", { isWrite: false, node: "n3" }]],
  [write, ["cutPower", "n1", "n2", "n3"]],
  [
    ["start", { client: 0 }],
    ["run", { client: 0 }],
  ],
  [["loseResponses"], ["run", { client: 0 }]],
];

test.each(PLANTED_BUGS.map((bug, index) => ({ ...bug, steps: STEPS[index] ?? [] })))(
  "a property fails for $name, and holds after the fix",
  async ({ steps, ...bug }) => {
    await expect(bug.holds({ seed: 1, steps }, { isFixed: false })).rejects.toThrow(bug.message);
    await bug.holds({ seed: 1, steps }, { isFixed: true });
  },
);
