import { expect, onTestFinished, test } from "vitest";
import { startFlood } from "../../../../src/test-bench/nemesis/flood.ts";
import { startStubNode, type ReceivedRequest } from "../../../support/fakes/stub-node.ts";

const PATIENT = { timeout: 100_000 };

test("a flood does not wait for responses, has at most 600 requests open, and closes them at its end", async () => {
  const received: ReceivedRequest[] = [];
  const node = await startStubNode((it) => (received.push(it) === 600 ? { status: 429 } : "hang"));
  onTestFinished(() => node.close());
  const stop = startFlood([node.address], "scratch", { token: "secret" });
  onTestFinished(() => void stop());
  await expect.poll(() => received.length, PATIENT).toBeGreaterThan(600);
  expect(stop()).toBe("overload: 1 of 601 batches were refused");
  expect(received[0]?.headers.authorization).toBe("Bearer secret");
  await expect.poll(() => received.every((it) => it.isClosed()), PATIENT).toBe(true);
});
