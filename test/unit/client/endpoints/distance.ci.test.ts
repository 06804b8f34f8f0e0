// How the client chooses among replicas at different distances, on virtual time.
import { expect, test } from "vitest";
import { distanceOf, nearestOf } from "../../../../src/client/endpoints/distance.ts";
import { PARTITION_COUNT } from "../../../../src/core/partition.ts";
import { found, WRITTEN } from "../../../support/fakes/fake-node.ts";
import { VirtualEndpoints } from "../sending/virtual-endpoints.ts";

const PORTS = [1, 2, 3];
const SIBLING_WRITTEN = { ...WRITTEN, headers: { ...WRITTEN.headers, "kv-context": "c" } };
const ALL_PARTITIONS = Array.from({ length: PARTITION_COUNT }, (_, at) => at);

/** A client that has its routes, and has measured these round trips. */
async function open(
  roundTripsMs: number[],
  { replicas = PORTS, writers = PORTS, direct = true, autoBatch = false } = {},
) {
  const net = await VirtualEndpoints.open(({ port, url }) => {
    if (url.pathname !== "/v1/routing/default") return found("v");
    const reads = replicas.includes(port) ? ALL_PARTITIONS : [];
    const node = { node: `n${port}`, cluster: "x", members: [], direct, partitionSegments: 0 };
    return {
      status: 200,
      body: JSON.stringify({ ...node, reads, writes: writers.includes(port) ? reads : [] }),
    };
  });
  net.delayMs = ({ port }) => roundTripsMs[port - 1] ?? 0;
  const client = net.client(PORTS, { autoBatch });
  /** Makes 30 calls. @returns how many each endpoint got */
  const spread = async (send = (): Promise<unknown> => client.get("k")): Promise<number[]> => {
    net.requests = [];
    for (let call = 0; call < 30; call++) await net.run(send());
    const calls = net.requests.filter(({ url }) => url.pathname.startsWith("/v1/kv"));
    return PORTS.map((port) => calls.filter((call) => call.port === port).length);
  };
  for (let round = 0; round < 12; round++) await spread();
  await net.pass(2_000);
  return { net, client, spread };
}

test("calls go to the nearest node, follow a change of distances, and spread evenly among equals", async () => {
  const roundTripsMs = [1, 40, 40];
  const { net, spread } = await open(roundTripsMs);
  const spreadAt = async (...changedMs: number[]): Promise<number[]> => {
    Object.assign(roundTripsMs, changedMs);
    net.requests = [];
    await net.pass(60_000);
    expect(net.requests, "an idle client sends no probes").toEqual([]);
    await spread();
    await net.pass(2_000);
    return spread();
  };
  expect(await spread()).toEqual([30, 0, 0]);
  expect(await spreadAt(40, 40, 1)).toEqual([0, 0, 30]);
  expect(await spreadAt(30, 40, 35)).toEqual([10, 10, 10]);
});

test("calls go to the nearest replica, and then to the next, although another node is nearer", async () => {
  const { net, spread } = await open([1, 10, 40], { replicas: [2, 3] });
  expect(await spread()).toEqual([0, 30, 0]);
  net.stop(2);
  await spread();
  expect(await spread()).toEqual([0, 0, 30]);
});

test.for([
  { mode: "strong", thirdMs: 40, expected: [0, 0, 30] },
  { mode: "siblings", thirdMs: 40, expected: [29, 0, 1] },
  { mode: "siblings", thirdMs: 1, expected: [0, 0, 30] },
])(
  "$mode writes whose first replica is $thirdMs ms away spread as $expected",
  async ({ mode, thirdMs, expected }) => {
    const { net, client, spread } = await open([1, 40, thirdMs], { writers: [3] });
    net.serve = () => (mode === "siblings" ? SIBLING_WRITTEN : WRITTEN);
    expect(await spread(() => client.put("k", "v"))).toEqual(expected);
  },
);

test("siblings writes return to their first replica while the nearer one is down", async () => {
  const { net, client, spread } = await open([1, 40, 40], { writers: [3] });
  net.stop(1);
  await spread();
  net.serve = () => SIBLING_WRITTEN;
  expect(await spread(() => client.put("k", "v"))).toEqual([0, 0, 30]);
});

test("a reset distance probe closes only its own connection", async () => {
  const { net, spread } = await open([1, 1, 1]);
  await net.pass(60_000);
  await spread();
  await net.pass(300);
  const before = net.openConnections;
  net.serve = ({ port }) => (port === 3 ? "reset" : found("v"));
  await net.pass(200);
  expect(net.openConnections).toBe(before - 1);
});

test.for([
  { mode: "strong", context: undefined, ports: [3, 3] },
  { mode: "siblings", context: "c", ports: [3, 1] },
])("two batches of $mode writes go to the nodes $ports", async ({ context, ports }) => {
  const { net, client } = await open([1, 40, 40], { writers: [3], autoBatch: true });
  const keys = ["a", "b", "c", "d"];
  const result = { status: 204, writeId: "w", context, quorum: { needed: 2, acked: 2, epoch: 1 } };
  net.serve = () => ({ status: 207, body: JSON.stringify({ results: keys.map(() => result) }) });
  net.requests = [];
  for (const value of ["1", "2"])
    await net.run(Promise.all(keys.map((key) => client.put(key, value))));
  const batches = net.requests.filter(({ url }) => url.pathname === "/v1/batch");
  expect(batches.map(({ port }) => port)).toEqual(ports);
});

test("proxies get even shares at any distance", async () => {
  const { spread } = await open([1, 40, 40], { direct: false });
  expect(await spread()).toEqual([10, 10, 10]);
});

test.for([
  { name: "another zone", near: [0.2, 0.3, 0.3], far: [1.5, 1.6, 1.6], kept: 1 },
  { name: "a pause of the near node", near: [1, 300, 1], far: [40, 40, 40], kept: 1 },
  { name: "another rack", near: [0.1, 0.1, 0.1], far: [0.9, 0.9, 0.9], kept: 2 },
  { name: "two distant regions", near: [40, 40, 40], far: [70, 70, 70], kept: 2 },
  { name: "a pause of an equal node", near: [1, 1, 1], far: [300, 300, 1], kept: 2 },
  { name: "a busy node", near: [1, 1, 1], far: [8, 12, 30], kept: 2 },
  { name: "a saturated near node", near: [1, 9, 20], far: [4, 4, 4], kept: 2 },
])("$name leaves $kept of 2 endpoints in use", ({ near, far, kept }) => {
  const endpoints = [near, far].map((samplesMs) => ({ distance: distanceOf(samplesMs) }));
  expect(nearestOf(endpoints)).toEqual(endpoints.slice(0, kept));
});
