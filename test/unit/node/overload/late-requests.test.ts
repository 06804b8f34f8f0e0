import { expect, test } from "vitest";
import { AdaptiveLimit } from "../../../../src/node/http/overload/adaptive-limit.ts";
import { ModelNode } from "./model-node.ts";

test("the latency in an overload is not taken for that of an unloaded node", () => {
  const limit = new AdaptiveLimit({ min: 32, initial: 128, targetDelayMs: 100 });
  const usage = { hasQueued: true, peak: 32, utilisation: 1 };
  limit.observe({ isServed: true, keys: 1, startedAt: 0, timeoutMs: undefined }, 1_500);
  limit.update({ ...usage, isOverloaded: true }, 1_500);
  expect(limit.targetMs).toBe(300);
});

test.each([
  { latencyMs: 10, refusals: 64 },
  { latencyMs: 1_000, refusals: 32 },
])("while requests take $latencyMs ms, a turn sends $refusals refusals", async (expected) => {
  const node = new ModelNode({ perSecond: 10_000, latencyMs: expected.latencyMs });
  void node.closedLoop(100, 2);
  await node.time.advance(1_250);
  let sent = 0;
  for (let nth = 0; nth < 100; nth++) node.shedder.refuse("write", () => (sent += 1));
  const afterTurn = new Promise((resolve) => node.time.clock().soon(() => resolve(sent)));
  expect(await node.run(afterTurn)).toBe(expected.refusals);
});
