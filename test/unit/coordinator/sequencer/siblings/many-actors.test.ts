// A siblings key has a version vector with one entry per actor (writer id), and each crash adds an actor.

import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../../../../src/core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../../../../src/core/hlc.ts";
import { parseActorId } from "../../../../../src/core/ids.ts";
import { encodeSiblings } from "../../../../../src/core/version/siblings/siblings-record.ts";
import { ACTORS_MAX } from "../../../../../src/core/version/siblings/successor.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";

const FAST_GC = {
  antiEntropyKeysPerSecond: 1_000_000,
  antiEntropyEveryMs: 300,
  forgetAfterMs: 1_000,
  requestTimeoutMaxMs: 2_000,
};

/** A cluster whose key has a record in the format of release 0.7.0. */
async function withActors(count: number): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ bucket: { mode: "siblings" }, options: FAST_GC });
  const entries = Array.from({ length: count }, (_, i) => ({
    actor: parseActorId((i + 1).toString(16).padStart(24, "0")),
    discarded: (i + 1) as HlcTimestamp,
    siblings: [],
  }));
  const { bytes } = encodeSiblings(storageKeyOf("k"), entries, EMPTY_BYTES);
  for (const { disk } of cluster.nodes) disk.overwrite(storageKeyOf("k"), bytes);
  return cluster;
}

test("a key with 171 actors is writable while a member is down, and its contexts stay below 1 KiB", async () => {
  const cluster = await withActors(171);
  cluster.node(3).kill();
  const node = cluster.node(1);
  let { context } = await cluster.run(node.get("k"));
  for (const value of ["a", "b"]) {
    ({ context } = await cluster.run(node.put("k", value, { context })));
    expect(context?.length).toBeLessThan(1_024);
  }
  const read = await cluster.run(node.get("k"));
  expect([read.siblings.length, valueOf(read)]).toEqual([1, "b"]);
  expect(read.context?.length).toBeLessThan(1_024);
  expect(node.siblings("k")?.entries).toHaveLength(172);
});

test("a write prunes a worn-out key on every replica, although its context lists the old actors", async () => {
  const cluster = await withActors(171);
  const node = cluster.node(1);
  const { context } = await cluster.run(node.get("k"));
  await cluster.run(node.put("k", "first", { context }));
  await cluster.time.advance(10_000);
  for (const value of ["second", "third"]) await cluster.run(node.put("k", value, { context }));
  await cluster.time.advance(100);
  // The node's actor is left, and the sub-actor of the last value.
  expect(cluster.nodes.map((each) => each.siblings("k")?.entries.length)).toEqual([2, 2, 2]);
  expect((await cluster.run(node.get("k"))).siblings).toHaveLength(3);
});

test("a key at the limit of actors rejects a new one only until the GC watermark advances", async () => {
  const cluster = await withActors(ACTORS_MAX);
  const node = cluster.node(1);
  const error = await cluster.errorOf(node.put("k", "v"));
  expect([error.code, error.outcome]).toEqual(["context-too-large", "not-applied"]);
  await cluster.time.advance(10_000);
  await cluster.run(node.put("k", "v"));
  expect(node.siblings("k")?.entries).toHaveLength(1);
});
