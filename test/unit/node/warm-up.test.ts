import { expect, test } from "vitest";
import { warmUp } from "../../../src/node/wiring/warm-up.ts";
import { VirtualTime } from "../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../support/virtual/virtual-cluster.ts";

test.each([
  { load: "no load", requestsBy: () => 0, waitMs: 250 },
  { load: "20 requests a second", requestsBy: (ms: number) => ms / 50, waitMs: 250 },
  { load: "steady load", requestsBy: (ms: number) => ms, waitMs: 1_500 },
  { load: "load from 100 ms on", requestsBy: (ms: number) => Math.max(0, ms - 100), waitMs: 1_500 },
  { load: "load until 500 ms", requestsBy: (ms: number) => Math.min(ms, 500), waitMs: 750 },
])("with $load, a restarted node warms up for $waitMs ms", async ({ requestsBy, waitMs }) => {
  const time = new VirtualTime({ drain });
  const endedAt = warmUp(time.clock(), () => requestsBy(time.now())).then(() => time.now());
  await time.advance(10_000);
  expect(await endedAt).toBe(waitMs);
});
