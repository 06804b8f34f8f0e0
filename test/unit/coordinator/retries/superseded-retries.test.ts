// A mark never discards the last value of a `siblings` key, because no attempt supersedes a successor of its own write
// (docs/design/017-write-ids.md). N=3 and R=W=2 throughout.

import { expect, test } from "vitest";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import type { PeerRequest } from "../../../../src/core/messages/request.ts";
import { writeIdOf } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { FIRST, open, RETRY } from "./attempts-cluster.ts";

const isForKey = ({ kind }: PeerRequest): boolean => kind !== "heartbeat";

type Setup = Awaited<ReturnType<typeof open>>;

/** An attempt that queries the sequencer and `peer`. If it creates a version, only the sequencer stores it. */
async function strand(
  { cluster, key, hold }: Setup,
  [via, peer]: readonly [VirtualNode, VirtualNode],
  request: Parameters<VirtualNode["put"]>[2],
): Promise<void> {
  await cluster.time.advance(100);
  const start = timestampOfMs(via.clock.wallMs());
  const isNew = (it: PeerRequest): boolean => it.kind === "write" && it.record.timestamp >= start;
  hold((it, { from, to }) => from === via.id && (to === peer.id ? isNew(it) : isForKey(it)));
  const attempt = via.put(key, "x", { ...request, timeoutMs: 1_000 });
  await cluster.run(attempt.catch(() => {}));
  hold(() => false);
}

/** A retry that reaches only the sequencer and `peer`. */
async function retry(
  { cluster, key, hold }: Setup,
  [via, peer]: readonly [VirtualNode, VirtualNode],
  request: Parameters<VirtualNode["put"]>[2] = RETRY,
): Promise<void> {
  hold((it, { from, to }) => from === via.id && to !== peer.id && isForKey(it));
  await cluster.run(via.put(key, "x", request));
  hold(() => false);
}

test("a write that supersedes what a read at R=1 found on one replica survives the other attempts", async () => {
  const t = await open("siblings");
  const { cluster, key, n1, n2, n3 } = t;
  await strand(t, [n2, n3], RETRY);
  const { context } = await cluster.run(n2.get(key, { r: 1 }));
  t.hold(({ kind }, { to }) => kind === "timestamp" && to === n2.id);
  await cluster.run(n3.put(key, "next", { context }));
  await strand(t, [n1, n3], FIRST);
  await retry(t, [n2, n3]);
  expect(await t.values()).toEqual(["next"]);
});

test("such a write is refused while that replica is down, and succeeds with the context of a new read", async () => {
  const t = await open("siblings");
  const { cluster, key, n2, n3 } = t;
  await strand(t, [n2, n3], RETRY);
  const stale = await cluster.run(n2.get(key, { r: 1 }));
  n2.kill();
  await cluster.time.advance(100);
  const error = await cluster.errorOf(n3.put(key, "next", { context: stale.context }));
  expect(error).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
  expect(error.message).toContain("read the key again");
  const { context } = await cluster.run(n3.get(key));
  await cluster.run(n3.put(key, "next", { context }));
});

// Otherwise two retried writes could each supersede the other's first version, and their marks would discard the rest.
test("a blind write repairs a version that only its sequencer has before it supersedes it", async () => {
  const t = await open("siblings");
  const { key, n1, n3 } = t;
  const writeId = writeIdOf("the-other-write");
  await strand(t, [n1, n3], { writeId });
  expect(n3.siblings(key)).toBeUndefined();
  await strand(t, [n1, n3], FIRST);
  expect(n3.siblings(key)?.versions).toMatchObject([{ writeId }]);
});

test.each([undefined, 3_600])(
  "a version that reaches other replicas only after its id has left the list is still recognised (ttl=%s)",
  async (ttlSeconds) => {
    const t = await open("siblings");
    const { cluster, key, n1, n2, n3 } = t;
    await strand(t, [n2, n3], { ...FIRST, ttlSeconds });
    t.hold(({ kind }, { to }) => kind === "timestamp" && to === n2.id);
    await t.overwrite(n1, 17);
    t.hold(() => false);
    const { context } = await cluster.run(n2.get(key, { r: 3 }));
    await cluster.run(n3.put(key, "next", { context }));
    await strand(t, [n1, n3], { ...RETRY, ttlSeconds });
    await retry(t, [n2, n3], { ...RETRY, ttlSeconds });
    expect(await t.values()).toEqual(["next"]);
    const reused = await cluster.errorOf(n1.put(key, "y", { ...RETRY, ttlSeconds }));
    expect(reused.code).toBe("write-id-reused");
  },
);

test("a busy key's writes need no repair while the queried replica lags behind the acknowledging one", async () => {
  const t = await open("siblings");
  const { cluster, n1, n2 } = t;
  await t.overwrite(n1, 2);
  t.hold(({ kind }, { to }) => (to === n2.id ? kind === "write" : kind === "timestamp"));
  cluster.requests.length = 0;
  await t.overwrite(n1, 3);
  expect(new Set(cluster.requests.map(({ kind }) => kind))).not.toContain("digest");
});
