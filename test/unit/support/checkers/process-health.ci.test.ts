// Checks the exits and logs of the nodes after a fault test. The verdict "true" is a pass, and "false" a violation.
import { describe, expect, test } from "vitest";
import { processHealth } from "../../../support/checkers/process-health.ts";

const CLEAN_LOG = [
  '{"level":"info","msg":"peer connected"}',
  '{"level":"warn","msg":"slow operation"}',
];

describe("the process health checker", () => {
  test("passes if every exit was expected and no log shows a bug", () => {
    const exits = [{ at: 5, how: "SIGKILL", expected: true }];
    const found = processHealth([
      { node: "n1", exits, log: CLEAN_LOG },
      { node: "n2", exits: [], log: CLEAN_LOG },
    ]);
    expect(found).toMatchObject({ verdict: "true", examined: 2 });
  });

  test("fails if a process exited unexpectedly", () => {
    const exits = [{ at: 7, how: "code 1", expected: false }];
    const { verdict, violations } = processHealth([{ node: "n1", exits, log: CLEAN_LOG }]);
    expect(verdict).toBe("false");
    expect(violations[0]?.sentence).toBe("n1 exited unexpectedly at 7, code 1.");
  });

  test.each([
    "UnhandledPromiseRejection: This error originated",
    '{"level":"error","err":{"type":"AssertionError"},"msg":"bug"}',
    "FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory",
    "(node:1) MaxListenersExceededWarning: Possible EventEmitter memory leak",
  ])("fails if a log contains %s", (line) => {
    const { verdict, violations } = processHealth([
      { node: "n2", exits: [], log: [...CLEAN_LOG, line] },
    ]);
    expect(verdict).toBe("false");
    expect(violations[0]?.sentence).toContain(`n2 reported a bug: ${line.slice(0, 40)}`);
  });
});
