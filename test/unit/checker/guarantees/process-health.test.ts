import { describe, expect, test } from "vitest";
import { processHealth } from "../../../../src/checker/guarantees/process-health.ts";

const CALM = ['{"level":"info","msg":"peer connected"}', '{"level":"warn","msg":"slow operation"}'];

describe("the processes of a run", () => {
  test("are healthy when they ended only as they were made to and their logs are calm", () => {
    const exits = [{ at: 5, how: "SIGKILL", expected: true }];
    const found = processHealth([
      { node: "n1", exits, log: CALM },
      { node: "n2", exits: [], log: CALM },
    ]);
    expect(found).toMatchObject({ verdict: "true", examined: 2 });
  });

  test("are not when one ended by itself", () => {
    const exits = [{ at: 7, how: "code 1", expected: false }];
    const { verdict, violations } = processHealth([{ node: "n1", exits, log: CALM }]);
    expect(verdict).toBe("false");
    expect(violations[0]?.sentence).toBe("n1 exited unexpectedly at 7, code 1.");
  });

  test.each([
    "UnhandledPromiseRejection: This error originated",
    '{"level":"error","err":{"type":"AssertionError"},"msg":"bug"}',
    "FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory",
    "(node:1) MaxListenersExceededWarning: Possible EventEmitter memory leak",
  ])("are not when a log says %s", (line) => {
    const { verdict, violations } = processHealth([
      { node: "n2", exits: [], log: [...CALM, line] },
    ]);
    expect(verdict).toBe("false");
    expect(violations[0]?.sentence).toContain(`n2 reported a bug: ${line.slice(0, 40)}`);
  });
});
