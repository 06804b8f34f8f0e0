// Partition tests on `quorate/testing`. Run them with `node --test`, and copy the nearest one to write your own.
import assert from "node:assert/strict";
import { after, beforeEach, describe, test } from "node:test";
import { startTestCluster } from "quorate/testing";

const cluster = await startTestCluster({
  // Nothing repairs a replica behind a test's back.
  antiEntropy: false,
  // The bucket `default` is last-write-wins, with N=3 and R=W=2.
  buckets: {
    cache: { r: 1, w: 1 },
    carts: { mode: "siblings", r: 1, w: 1 },
    accounts: { mode: "strong" },
  },
});
const n1 = cluster.clientOf("n1");
const n2 = cluster.clientOf("n2");
const n3 = cluster.clientOf("n3");
const cache = { bucket: "cache" };
const carts = { bucket: "carts" };
const accounts = { bucket: "accounts" };

describe("a cluster of three nodes", () => {
  beforeEach(() => cluster.reset());
  after(() => cluster.close());

  test("at R=W=1, a read can miss an acknowledged write", async () => {
    await n1.put("price", "10", cache);

    await cluster.partition(["n1", "n2"], ["n3"]);
    await n1.put("price", "12", cache);
    assert.equal((await n3.get("price", cache)).text(), "10");

    // Reconnecting repairs nothing, and neither does a read of one replica.
    await cluster.heal();
    assert.equal((await n3.get("price", cache)).text(), "10");

    await cluster.converge();
    assert.equal((await n3.get("price", cache)).text(), "12");
  });

  test("at R=W=2, no read is stale, even through a stale replica", async () => {
    await n1.put("price", "10");

    await cluster.partition(["n1", "n2"], ["n3"]);
    await n1.put("price", "12");
    await assert.rejects(n3.get("price"), { code: "read-unavailable" });

    // Now n3 reaches only n2, which is the one replica that the two quorums share.
    await cluster.partition(["n1"], ["n2", "n3"]);
    assert.deepEqual(await cluster.replicas("price"), { n1: ["12"], n2: ["12"], n3: ["10"] });
    assert.equal((await n3.get("price")).text(), "12");
  });

  test("the minority refuses writes, and the majority carries on", async () => {
    await n1.put("owner", "ada");

    await cluster.isolate("n1");
    const refused = { code: "write-unavailable", outcome: "not-applied" };
    await assert.rejects(n1.put("owner", "grace"), refused);
    await n2.put("owner", "edsger");

    // A write that is `not-applied` is on no replica, so it can never appear.
    const stored = await cluster.replicas("owner");
    assert.deepEqual(stored, { n1: ["ada"], n2: ["edsger"], n3: ["edsger"] });

    await cluster.heal();
    assert.equal((await n1.get("owner")).text(), "edsger");
  });

  test("last-write-wins discards one side's acknowledged write", async () => {
    await n1.put("list", "tea", cache);

    // Each side appends to the value that it reads.
    await cluster.partition(["n1"], ["n2", "n3"]);
    await n1.put("list", `${(await n1.get("list", cache)).text()}, milk`, cache);
    await cluster.advanceTime(10); // Only the clocks order these two writes.
    await n2.put("list", `${(await n2.get("list", cache)).text()}, eggs`, cache);

    await cluster.heal();
    await cluster.converge();
    const later = ["tea, eggs"];
    assert.deepEqual(await cluster.replicas("list", cache), { n1: later, n2: later, n3: later });
  });

  test("a siblings bucket keeps both sides' writes until a client merges them", async () => {
    await cluster.partition(["n1"], ["n2", "n3"]);
    await n1.put("ada", ["milk"], carts);
    assert.deepEqual(await cluster.replicas("ada", carts), { n1: ['["milk"]'], n2: [], n3: [] });
    await n2.put("ada", ["eggs"], carts);

    await cluster.heal();
    await cluster.converge();
    const both = ['["eggs"]', '["milk"]'];
    assert.deepEqual(await cluster.replicas("ada", carts), { n1: both, n2: both, n3: both });

    // A write replaces the siblings whose context it carries.
    const { kind, context } = await n3.get("ada", carts);
    assert.equal(kind, "siblings");
    await n3.put("ada", ["eggs", "milk"], { ...carts, context });
    const one = ['["eggs","milk"]'];
    assert.deepEqual(await cluster.replicas("ada", carts), { n1: one, n2: one, n3: one });
  });

  test("a quorum read repairs the stale replica", async () => {
    await n1.put("colour", "red");

    await cluster.isolate("n3");
    await n1.put("colour", "blue");
    await cluster.heal();
    const stale = await cluster.replicas("colour");
    assert.deepEqual(stale, { n1: ["blue"], n2: ["blue"], n3: ["red"] });

    // A coordinator reads its own replica, so this quorum includes the stale one.
    assert.equal((await n3.get("colour")).text(), "blue");
    const repaired = await cluster.replicas("colour");
    assert.deepEqual(repaired, { n1: ["blue"], n2: ["blue"], n3: ["blue"] });
  });

  test("a deleted key does not come back from a replica that missed the delete", async () => {
    await n1.put("token", "secret");

    await cluster.stopNode("n3");
    await n1.delete("token");
    await cluster.startNode("n3");
    // `null` is a tombstone.
    assert.deepEqual(await cluster.replicas("token"), { n1: [null], n2: [null], n3: ["secret"] });

    await cluster.converge();
    assert.deepEqual(await cluster.replicas("token"), { n1: [null], n2: [null], n3: [null] });
    assert.equal((await n3.get("token", { r: 1 })).kind, "absent");
  });

  test("a node with a skewed clock stops coordinating, but still serves as a replica", async () => {
    await cluster.setClockOffset("n1", 60_000);
    await assert.rejects(n1.put("mode", "fast"), { code: "clock-unsafe" });

    await n2.put("mode", "safe", { w: 3 });
    assert.deepEqual(await cluster.replicas("mode"), { n1: ["safe"], n2: ["safe"], n3: ["safe"] });

    await cluster.setClockOffset("n1", 0);
    await n1.put("mode", "fast");
    assert.equal((await n3.get("mode")).text(), "fast");
  });

  test("after a one-way cut, two nodes disagree on whether all replicas are up", async () => {
    await cluster.cut("n1", "n3");
    await assert.rejects(n1.put("seat", "1A", { w: 3 }), { code: "write-unavailable" });
    await n3.put("seat", "2B", { w: 3 });

    // n1 still has a quorum, but its writes do not reach n3.
    await n1.put("seat", "3C");
    assert.deepEqual(await cluster.replicas("seat"), { n1: ["3C"], n2: ["3C"], n3: ["2B"] });
  });

  test("a write through a frozen node times out, and its retry counts once", async () => {
    const deposit = { ...accounts, by: 100, writeId: "deposit-1" };

    await cluster.pauseNode("n1");
    const first = n1.increment("balance", { ...deposit, timeoutMs: 500 });
    await assert.rejects(first, { outcome: "unknown" });
    await n2.increment("balance", { ...deposit, isRetry: true });

    // n1 wakes up with the first attempt in its socket.
    await cluster.resumeNode("n1");
    assert.equal((await n1.get("balance", accounts)).text(), "100");
  });

  test("a lock holder who is cut off is told to stop before the next one starts", async () => {
    const options = { ...accounts, ttlSeconds: 3 };
    const first = await n1.lock("payroll", options);

    await cluster.isolate("n1");
    assert.equal(await n2.tryLock("payroll", options), undefined);

    // The holder counts its lease in real time, so this waits for it to run out.
    const second = await n2.lock("payroll", { ...options, timeoutMs: 10_000 });
    assert.equal(first.signal.reason?.code, "lease-lost");
    assert.ok(second.token > first.token);
    await second.release();
  });
});
