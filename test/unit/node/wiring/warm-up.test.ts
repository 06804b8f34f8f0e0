import { expect, test } from "vitest";
import { Node } from "../../../../src/node/wiring/node.ts";
import { warmUp } from "../../../../src/node/wiring/warm-up.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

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

test.each([
  { member: "a restarted member", nodes: 3, restarts: true, waitMs: 250 },
  { member: "a new member", nodes: 3, restarts: false, waitMs: 0 },
  { member: "a sole member", nodes: 1, restarts: true, waitMs: 0 },
])("$member of an idle cluster warms up for $waitMs ms", async ({ nodes, restarts, waitMs }) => {
  let node!: Node;
  const open: typeof Node.open = async (...args) => (node = await Node.open(...args));
  const cluster = await VirtualCluster.open({ nodes, programs: { 1: { open } } });
  if (restarts) {
    cluster.node(1).kill();
    await cluster.run(cluster.node(1).start());
  }
  const begun = cluster.time.now();
  expect(await cluster.run(node.warmUp().then(() => cluster.time.now() - begun))).toBe(waitMs);
});

test("a request to stop ends the warm-up with the current sample", async () => {
  const time = new VirtualTime({ drain });
  const [clock, stopping] = [time.clock(), new AbortController()];
  clock.after(300, () => stopping.abort());
  const endedAt = warmUp(clock, () => time.now(), stopping.signal).then(() => time.now());
  expect(await time.settled(endedAt)).toBe(500);
});
