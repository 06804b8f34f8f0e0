import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { KvError } from "../../../../src/core/errors.ts";
import { parseBucketName, parseNodeId } from "../../../../src/core/ids.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import type { BucketChange } from "../../../../src/core/layout/bucket-change.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { clusterConfigJson } from "../../../../src/core/layout/config-json.ts";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import type { Message } from "../../../../src/testing/in-process-network.ts";
import { LEASE_EXPIRY_MS } from "../../../../src/node/membership/config-lease.ts";
import { findClusterConfig } from "../../../../src/node/store/stored-config.ts";
import { metaKey } from "../../../../src/node/store/meta.ts";
import { salvageDatabase } from "../../../../src/node/resync/salvage.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { failureOf, valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

/** The longest wait for newer buckets. */
const CATCH_UP_MS = 2_000;
/** The longest time that a change takes. */
const CHANGE_MS_MAX = 20_000;
const CARTS = parseBucketName("carts");
const CREATE = {
  kind: "put",
  name: CARTS,
  given: { mode: "siblings" },
  expect: "absent",
} as const satisfies BucketChange;

function toW(w: number): BucketChange {
  return { kind: "put", name: CARTS, given: { w }, expect: "present" };
}

async function open(): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open();
  await cluster.time.advance(1_000);
  return cluster;
}

function isHeartbeat({ leg, from, payload }: Message, node: VirtualNode): boolean {
  return (
    leg === "request" && from === node.id && decodeRequest(payload).request.kind === "heartbeat"
  );
}

/** Loses what is sent to the node once the first member has the change. @returns the fate before. */
function cutOffOnceChanged(cluster: VirtualCluster, node: VirtualNode): VirtualCluster["fate"] {
  const { fate } = cluster;
  const first = cluster.node(1);
  cluster.fate = (message) =>
    message.to === node.id && first.clusterConfig.buckets.has(CARTS) ? [] : fate(message);
  return fate;
}

/** Lets time pass until every node has heard of every change. */
async function calm(cluster: VirtualCluster): Promise<void> {
  await cluster.connected();
  await cluster.time.advance(2_000);
}

function clusterConfigOf(node: VirtualNode): string {
  return JSON.stringify(clusterConfigJson(node.clusterConfig));
}

describe("a change of the buckets (3 nodes)", () => {
  test("asked of the member that puts changes in order ends in time although that one's disk hangs", async () => {
    const cluster = await open();
    const n1 = cluster.node(1);
    n1.disk.pause = (work) => (work === "sync" ? new Promise(() => {}) : Promise.resolve());
    const error = await cluster.errorOf(n1.change(CREATE));
    expect(error).toMatchObject({ code: "change-unknown", outcome: "unknown" });
  });

  test.each([1, 2, 3])("asked of n%i is on every node when it is answered", async (asked) => {
    const cluster = await open();
    const clusterConfig = await cluster.run(cluster.node(asked).change(CREATE));
    expect(clusterConfig.buckets.get(CARTS)).toMatchObject({ mode: "siblings", n: 3, r: 2, w: 2 });
    for (const node of cluster.nodes) {
      expect(node.clusterConfig.version).toBe(clusterConfig.version);
      await cluster.run(node.put("k", node.id, { bucket: CARTS }));
    }
    for (const node of cluster.nodes) {
      expect(valueOf(await cluster.run(node.get("k", { bucket: CARTS })))).toBe("n3");
    }
  });

  test("that has reached the coordinator alone makes no write a 404: the bucket is there", async () => {
    const cluster = await VirtualCluster.open({ nodes: 4 });
    const [first, ...others] = cluster.nodes;
    if (first === undefined) throw new Error("four nodes");
    for (const { clock, disk } of others) disk.pause = () => sleep(clock, 50);
    const change = first.change(CREATE);
    await cluster.time.runUntil(() => first.clusterConfig.buckets.has(CARTS));
    const puts = Array.from({ length: 16 }, (_, i) =>
      first.put(`k${i}`, "v", { bucket: CARTS }).then(
        () => "ok",
        (error: KvError) => error.code,
      ),
    );
    const ends = new Set(await cluster.run(Promise.all(puts)));
    expect(ends).toEqual(new Set(["ok", "write-unavailable"]));
    await cluster.run(change);
  });

  test("outlives every node", async () => {
    const cluster = await open();
    const { version } = await cluster.run(cluster.node(2).change(CREATE));
    for (const node of cluster.nodes) node.losePower();
    for (const node of cluster.nodes) await cluster.run(node.start());
    expect(cluster.nodes.map(({ clusterConfig }) => clusterConfig.version)).toEqual(
      cluster.nodes.map(() => version),
    );
  });

  test.each([1, 2, 3])("is made while n%i is down, which takes it over later", async (down) => {
    const cluster = await open();
    const gone = cluster.node(down);
    gone.kill();
    const up = cluster.nodes.filter((node) => node !== gone);
    for (const [i, node] of up.entries()) {
      const name = parseBucketName(`b${i}`);
      const begun = cluster.time.now();
      await cluster.run(node.change({ ...CREATE, name }));
      // Until the right of the dead node to act by the former document has ended.
      expect(cluster.time.now() - begun).toBeLessThan(LEASE_EXPIRY_MS + 1_000);
      for (const { clusterConfig } of up) expect(clusterConfig.buckets.has(name)).toBe(true);
    }
    await cluster.run(gone.start());
    await calm(cluster);
    expect(clusterConfigOf(gone)).toBe(clusterConfigOf(up[0] ?? gone));
  });

  test("takes no time once a member has been away for a while", async () => {
    const cluster = await open();
    cluster.node(3).kill();
    await cluster.time.advance(LEASE_EXPIRY_MS);
    const begun = cluster.time.now();
    await cluster.run(cluster.node(1).change(CREATE));
    expect(cluster.time.now() - begun).toBeLessThan(100);
  });

  test("is refused, and changes nothing, without a majority", async () => {
    const cluster = await open();
    const n1 = cluster.node(1);
    cluster.node(2).kill();
    cluster.node(3).kill();
    const failure = await failureOf(cluster.run(n1.change(CREATE)));
    expect(failure).toMatchObject({ code: "members-missing", outcome: "not-applied" });
    expect(failure.message).toContain(
      "1 of the 2 votes that it needs (n2 cannot be reached, n3 cannot",
    );
    expect(n1.clusterConfig.buckets.has(CARTS)).toBe(false);
  });

  test("counts only when whoever has not heard of it no longer acts by the former document", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(n1.change(CREATE));
    cluster.cut([n3], [n1, n2]);
    const changed = n1.change(toW(3));
    await cluster.time.runUntil(() => n2.clusterConfig.buckets.get(CARTS)?.w === 3);
    await cluster.run(changed);
    const error = await cluster.errorOf(n3.put("k", "v", { bucket: CARTS }));
    expect(error).toMatchObject({ code: "starting-or-draining", outcome: "not-applied" });
    // A request that promises no more than an answer needs no right.
    expect(await cluster.run(n3.get("k", { bucket: CARTS, r: 1 }))).toMatchObject({ siblings: [] });
  });

  test("cannot reach a node that is cut off, which then leaves its clients to others at once", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.time.advance(2 * LEASE_EXPIRY_MS);
    const begun = cluster.time.now();
    expect((await cluster.errorOf(n3.put("k", "v"))).code).toBe("starting-or-draining");
    expect(cluster.time.now() - begun).toBeLessThan(10);
  });

  test("begins from what other members have: the first one lost its disk, and has not heard of them yet", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const fate = cutOffOnceChanged(cluster, n3);
    await cluster.run(n2.change(CREATE));
    n1.kill();
    n1.disk = new MemoryDisk();
    cluster.fate = (message) => (isHeartbeat(message, n1) ? [] : fate(message));
    await cluster.run(n1.start());
    await cluster.time.advance(2_000);
    const other = { ...CREATE, name: parseBucketName("other") };
    const { buckets } = await cluster.run(n2.change(other));
    expect([...buckets.keys()]).toEqual(["default", "carts", "other"]);
    cluster.fate = fate;
    await calm(cluster);
    for (const node of [n1, n3]) expect(clusterConfigOf(node)).toBe(clusterConfigOf(n2));
  });

  test("begins from what a member is still storing: the first one lost its disk meanwhile", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const fate = cutOffOnceChanged(cluster, n2);
    let moveDisk = (): void => {};
    const diskMoves = new Promise<void>((resolve) => {
      moveDisk = resolve;
    });
    n3.disk.pause = (work) =>
      work === "batch" && n1.clusterConfig.buckets.has(CARTS) ? diskMoves : Promise.resolve();
    void n1.change(CREATE).catch(() => {});
    await cluster.time.advance(50);
    n1.kill();
    n1.disk = new MemoryDisk();
    cluster.fate = fate;
    await cluster.run(n1.start());
    await cluster.time.advance(500);
    const changed = n1.change({ ...CREATE, name: parseBucketName("other") });
    await cluster.time.advance(200);
    moveDisk();
    expect((await cluster.run(changed)).buckets.has(parseBucketName("other"))).toBe(true);
    await calm(cluster);
    for (const node of [n2, n3]) expect(clusterConfigOf(node)).toBe(clusterConfigOf(n1));
  });

  test("by two operators at once is made twice, one after the other", async () => {
    const cluster = await open();
    const { version } = await cluster.run(cluster.node(1).change(CREATE));
    await cluster.run(
      Promise.all([
        cluster.node(2).change({ kind: "put", name: CARTS, given: { w: 3 }, expect: "any" }),
        cluster.node(3).change({ kind: "put", name: CARTS, given: { r: 3 }, expect: "any" }),
      ]),
    );
    for (const { clusterConfig } of cluster.nodes) {
      expect(clusterConfig.version).toBe(version + 2);
      expect(clusterConfig.buckets.get(CARTS)).toMatchObject({ r: 3, w: 3 });
    }
  });

  test("that removes a bucket hides its keys on every node for good", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(n1.change(CREATE));
    await cluster.run(n1.put("k", "v", { bucket: CARTS }));
    await cluster.run(n2.change({ kind: "remove", name: CARTS }));
    const failure = await failureOf(cluster.run(n3.get("k", { bucket: CARTS })));
    expect(failure).toMatchObject({ code: "bucket-not-found" });
    const again = await failureOf(cluster.run(n3.change(CREATE)));
    expect(again).toMatchObject({ code: "bucket-removed" });
  });
});

describe("a node without the newest document", () => {
  test.each([1, 2, 3])("gets it before it serves: n%i lost its disk", async (wiped) => {
    const cluster = await open();
    const node = cluster.node(wiped);
    await cluster.run(cluster.node(1).change(CREATE));
    await cluster.run(cluster.node(2).change(toW(3)));
    node.kill();
    node.disk = new MemoryDisk();
    await cluster.run(node.start());
    // The first operation is asked before any peer was heard.
    const written = await cluster.run(node.put("k", "v", { bucket: CARTS }));
    expect(written).toMatchObject({ quorum: { needed: 3 } });
    await cluster.connected();
    expect(node.clusterConfig.buckets.get(CARTS)).toMatchObject({ w: 3 });
  });

  test("coordinates nothing while no member tells it", async () => {
    const cluster = await open();
    const node = cluster.node(3);
    await cluster.run(cluster.node(1).change(CREATE));
    node.kill();
    node.disk = new MemoryDisk();
    cluster.cut([node], [cluster.node(1), cluster.node(2)]);
    await cluster.run(node.start());
    const failure = await failureOf(cluster.run(node.get("k", { bucket: CARTS })));
    expect(failure).toMatchObject({ code: "starting-or-draining", outcome: "not-applied" });
  });

  test.each([
    ["get", 100],
    ["get", 5_000],
    ["put", 100],
  ] as const)("lets a %s wait no longer than its time of %i ms allows", async (kind, timeoutMs) => {
    const cluster = await open();
    const node = cluster.node(3);
    node.kill();
    node.disk = new MemoryDisk();
    cluster.cut([node], [cluster.node(1), cluster.node(2)]);
    await cluster.run(node.start());
    const begun = cluster.time.now();
    const call = async (): Promise<unknown> =>
      kind === "get" ? node.get("k", { timeoutMs }) : node.put("k", "v", { timeoutMs });
    const failure = await failureOf(cluster.run(call()));
    expect(failure).toMatchObject({ code: "starting-or-draining", outcome: "not-applied" });
    expect(cluster.time.now() - begun).toBe(Math.min(timeoutMs, CATCH_UP_MS));
  });

  test("takes over what it missed while it could not be reached", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n2.change(CREATE));
    expect(n3.clusterConfig.buckets.has(CARTS)).toBe(false);
    cluster.heal([n3], [n1, n2]);
    await calm(cluster);
    expect(clusterConfigOf(n3)).toBe(clusterConfigOf(n1));
  });
});

describe("a stored document", () => {
  const first = (peers: string) => firstClusterConfig(parsePeers(peers));
  const THREE = first("n1=h1:1,n2=h2:2,n3=h3:3");

  async function stored(): Promise<MemoryDisk> {
    const cluster = await open();
    await cluster.run(cluster.node(1).change(CREATE));
    cluster.node(2).kill();
    return cluster.node(2).disk;
  }

  test("is found with its buckets", async () => {
    const storage = await (await stored()).open();
    const found = await findClusterConfig(parseNodeId("n1"), THREE, storage);
    expect([found.isStored, found.clusterConfig.buckets.has(CARTS)]).toEqual([true, true]);
  });

  test("is found after a salvage, and after another, but is not taken for the newest", async () => {
    let from = await (await stored()).open();
    for (let time = 1; time <= 2; time++) {
      const to = await new MemoryDisk().open();
      await salvageDatabase({ from, to });
      const found = await findClusterConfig(parseNodeId("n1"), THREE, to);
      expect([found.isStored, found.clusterConfig.buckets.has(CARTS)]).toEqual([false, true]);
      from = to;
    }
  });

  test("whose buckets need more members than were given is refused, not salvaged", async () => {
    const storage = await (await stored()).open();
    const failure = await failureOf(
      findClusterConfig(parseNodeId("n1"), first("n2=h2:2"), storage),
    );
    expect(failure).toMatchObject({
      code: "directory-refused",
      message: expect.stringContaining("n: 3 replicas need 3 members, but there are 1"),
    });
  });

  test("that rotted is damage", async () => {
    const disk = await stored();
    const key = metaKey("document");
    const rotten = Uint8Array.from(disk.get(key) ?? []);
    rotten[5] = (rotten[5] ?? 0) ^ 1;
    disk.rot(key, rotten);
    const failure = await failureOf(findClusterConfig(parseNodeId("n1"), THREE, await disk.open()));
    expect(failure).toMatchObject({ code: "directory-damaged" });
  });
});

test("whoever is killed, wiped or cut off between changes, no version has two documents and no acknowledged change is lost", async () => {
  const step = fc.record({
    asked: fc.nat(2),
    // Most often the one that puts changes in order.
    struck: fc.constantFrom(0, 0, 1, 2),
    w: fc.integer({ min: 1, max: 3 }),
    how: fc.constantFrom("kill", "wipe", "cut"),
    afterMs: fc.nat(8),
  });
  await fc.assert(
    fc.asyncProperty(fc.array(step, { minLength: 1, maxLength: 6 }), async (steps) => {
      const cluster = await open();
      const seen = new Map<number, string>();
      const note = (): void => {
        for (const node of cluster.nodes) {
          const text = clusterConfigOf(node);
          const { version } = node.clusterConfig;
          expect(seen.get(version) ?? text).toBe(text);
          seen.set(version, text);
        }
      };
      let acknowledged = 0;
      for (const { asked, struck, w, how, afterMs } of steps) {
        const victim = cluster.node(struck + 1);
        const others = cluster.nodes.filter((node) => node !== victim);
        const change: BucketChange = { kind: "put", name: CARTS, given: { w }, expect: "any" };
        // A disk may be lost only when the others have what it holds.
        if (how === "wipe") await calm(cluster);
        let hasEnded = false;
        const ended = cluster
          .node(asked + 1)
          .change(change)
          .then(
            ({ version }) => {
              acknowledged = Math.max(acknowledged, version);
            },
            (error: unknown) => {
              if (!(error instanceof KvError)) throw error;
            },
          )
          .finally(() => {
            hasEnded = true;
          });
        await cluster.time.advance(afterMs);
        if (how === "cut") cluster.cut([victim], others);
        if (how === "kill" || how === "wipe") victim.kill();
        if (how === "wipe") victim.disk = new MemoryDisk();
        // What was asked of a node that died is never answered.
        const latest = cluster.time.now() + CHANGE_MS_MAX;
        await cluster.time.runUntil(() => hasEnded || cluster.time.now() > latest);
        if (hasEnded) await ended;
        if (how === "cut") cluster.heal([victim], others);
        if (how === "kill" || how === "wipe") await cluster.run(victim.start());
        note();
      }
      await calm(cluster);
      note();
      for (const node of cluster.nodes) {
        expect(node.clusterConfig.version).toBeGreaterThanOrEqual(acknowledged);
        expect(clusterConfigOf(node)).toBe(clusterConfigOf(cluster.node(1)));
      }
    }),
    { seed: 2, numRuns: 40 },
  );
});
