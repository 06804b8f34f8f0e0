// When admission control reports a backlog, which gives peers more time to respond.
import { expect, test } from "vitest";
import { ModelNode } from "./model-node.ts";

test("a surge is a backlog before its first refusal, and for seconds after its last", async () => {
  const node = new ModelNode({ perSecond: 200 });
  const surge = node.openLoop(2_000, 4, { patienceMs: 2_000 });
  await node.time.advance(300);
  expect(node.telemetry.count("shedRequests", "write")).toBe(0);
  expect(node.hasBacklog).toBe(true);
  await node.run(surge);
  await node.time.advance(4_000);
  expect(node.hasBacklog).toBe(true);
  await node.time.advance(4_000);
  expect(node.hasBacklog).toBe(false);
});

test("a busy node without a queue has no backlog", async () => {
  const node = new ModelNode({ perSecond: 200 });
  node.stall(1_000);
  const call = node.call();
  await node.time.advance(500);
  expect(node.hasBacklog).toBe(false);
  await node.run(call);
});

test("a queue behind a frozen peer is no backlog", async () => {
  const node = new ModelNode({ perSecond: 200 });
  const calls = Promise.all(Array.from({ length: 300 }, () => node.call({ blockedMs: 600 })));
  await node.time.advance(500);
  expect(node.hasBacklog).toBe(false);
  const starts = (await node.run(calls)).map(({ startedAt = 0, sentAt }) => startedAt - sentAt);
  expect(Math.max(...starts), "the longest wait in the queue").toBeGreaterThan(100);
});
