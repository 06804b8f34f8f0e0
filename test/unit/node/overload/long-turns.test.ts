import { expect, test } from "vitest";
import { AdaptiveLimit } from "../../../../src/node/http/overload/adaptive-limit.ts";
import { NewConnections } from "../../../../src/node/http/overload/new-connections.ts";
import { OverloadDetector } from "../../../../src/node/http/overload/overload-detector.ts";

test.each([
  { turnMs: 100, acceptsEvery: 1, areStuck: true },
  { turnMs: 5, acceptsEvery: 1, areStuck: false },
  { turnMs: 100, acceptsEvery: 2, areStuck: false },
])(
  "with turns of $turnMs ms, of which one in $acceptsEvery accepts, connections are stuck: $areStuck",
  ({ acceptsEvery, areStuck, turnMs }) => {
    const connections = new NewConnections(new OverloadDetector());
    for (let turn = 0; turn * turnMs <= 600; turn++) {
      if (turn % acceptsEvery === 0) connections.accepted();
      connections.takeNextTurn(turn * turnMs);
    }
    expect(connections.areStuck(600, 600)).toBe(areStuck);
  },
);

test("stuck connections lower the limit, although no request looks slow", () => {
  const limit = new AdaptiveLimit({ min: 32, initial: 128, targetDelayMs: 100 });
  const usage = { hasQueued: false, isOverloaded: false, peak: 100, utilisation: 1 };
  limit.update({ ...usage, areTurnsTooLong: false }, 100);
  expect(limit.keys).toBe(128);
  limit.update({ ...usage, areTurnsTooLong: true }, 200);
  expect(limit.keys).toBe(50);
});
