import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import { incrementOutcomes, openCounters } from "../../../support/virtual/counters.ts";
import { valueOf, writeIdOf } from "../../../support/virtual/virtual-cluster.ts";

const MAX = Number.MAX_SAFE_INTEGER;

describe("an increment (N=3)", () => {
  test("counts from 0, returns the result and stores it as decimal text", async () => {
    // `openCounters` opens a cluster with a strong bucket, in which n1 is the proposer for `key`.
    const { cluster, key, n1, n2, n3 } = await openCounters();
    expect((await cluster.run(n1.increment(key))).counter).toBe(1);
    const last = await cluster.run(n2.increment(key, { delta: -8 }));
    const read = await cluster.run(n3.get(key));
    expect([last.counter, valueOf(read)]).toEqual([-7, "-7"]);
    expect(read.version).toMatchObject({ ...last.version, content: { contentType: "text/plain" } });
    await cluster.run(n1.put(key, "41\n"));
    expect((await cluster.run(n3.increment(key))).counter).toBe(42);
    await cluster.run(n1.delete(key));
    expect((await cluster.run(n3.increment(key))).counter).toBe(1);
  });

  test("whose prepare phase gets no majority is reported as not applied", async () => {
    const { cluster, key, n1, n2, n3 } = await openCounters();
    for (const node of [n2, n3]) node.kill();
    await cluster.time.advance(100);
    const error = await cluster.errorOf(n1.increment(key));
    expect(error).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
  });

  test.each([
    // The last column is the current count, as the error reports it.
    ["5", { max: 5 }, "counter-limit", 5],
    ["0", { delta: -1, min: 0 }, "counter-limit", 0],
    [`${MAX}`, {}, "counter-overflow", MAX],
    [`-${MAX}`, { delta: -MAX }, "counter-overflow", -MAX],
    ["1.5", {}, "not-a-counter", undefined],
  ])(
    "of the value %s with options %j fails with %s and changes nothing",
    async (stored, increment, code, value) => {
      const { cluster, key, n1, n2 } = await openCounters();
      await cluster.run(n1.put(key, stored));
      const error = await cluster.errorOf(n2.increment(key, increment));
      expect([error.code, error.outcome, error.data.value]).toEqual([code, "not-applied", value]);
      expect(valueOf(await cluster.run(n2.get(key)))).toBe(stored);
    },
  );

  test("sets a TTL only at creation, so that a rate limit's window ends on time", async () => {
    const { cluster, key, n2 } = await openCounters();
    const consumeToken = () => n2.increment(key, { max: 2 }, { ttlSeconds: 10 });
    const { expiresAt } = await cluster.run(consumeToken());
    expect(expiresAt).toBeDefined();
    await cluster.time.advance(6_000);
    expect(await cluster.run(consumeToken())).toMatchObject({ counter: 2, expiresAt });
    await cluster.time.advance(10);
    cluster.requests.length = 0;
    expect((await cluster.errorOf(consumeToken())).data).toMatchObject({ value: 2, expiresAt });
    // A rejected increment writes nothing: it is forwarded to the proposer, which only reads a digest.
    expect(cluster.requests.map(({ kind }) => kind)).toEqual(["forward", "digest"]);
    await cluster.time.advance(4_100);
    const next = await cluster.run(consumeToken());
    expect(next.counter).toBe(1);
    expect(next.expiresAt).toBeGreaterThan((expiresAt ?? 0) + 10_000);
  });

  test("replaces an expired counter with a tombstone, even if the increment is rejected", async () => {
    const { cluster, key, n1 } = await openCounters();
    await cluster.run(n1.increment(key, {}, { ttlSeconds: 1 }));
    for (const node of cluster.nodes) node.wallOffsetMs = 2_000;
    expect((await cluster.errorOf(n1.increment(key, { delta: -1, min: 0 }))).data.value).toBe(0);
    expect(n1.register(key)?.version?.content).toBeUndefined();
  });

  test("with a condition is applied only if the condition holds", async () => {
    const { cluster, key, n1 } = await openCounters();
    const { version } = await cluster.run(n1.increment(key));
    const ifMatch = { condition: { ifMatch: [etagOf(version)] } };
    // The first increment is unconditional, and makes the ETag of the other two stale.
    const first = n1.increment(key, {}, { timeoutMs: 500 });
    await cluster.time.advance(0);
    const outcomes = [first, n1.increment(key, {}, ifMatch), n1.increment(key, {}, ifMatch)];
    expect(await cluster.run(incrementOutcomes(outcomes))).toEqual([
      2,
      "condition-unmet",
      "condition-unmet",
    ]);
    const absent = { condition: { ifNoneMatch: ["*"] } };
    const creations = [0, 1, 2].map(() => n1.increment("other", {}, absent));
    expect(await cluster.run(incrementOutcomes(creations))).toEqual([
      1,
      "condition-unmet",
      "condition-unmet",
    ]);
  });

  test("is still deduplicated after a 1 MiB put overwrites a heavily used counter", async () => {
    const { cluster, key, n1, n2 } = await openCounters();
    const writeId = writeIdOf("last");
    // 1,100 increments fill the record's window of 1,024 write ids.
    for (let i = 0; i < 11; i++) {
      await cluster.run(incrementOutcomes(Array.from({ length: 100 }, () => n1.increment(key))));
    }
    await cluster.run(n1.increment(key, {}, { writeId }));
    expect(n1.register(key)?.bytes.length).toBeLessThan(16 * 1024);
    const value = utf8("x".repeat(1024 * 1024));
    const content = { value, contentType: undefined, contentEncoding: undefined };
    await cluster.run(n2.put(key, "", { content }));
    n1.kill();
    const retry = n2.increment(key, { attempt: "retry" }, { writeId });
    expect((await cluster.run(retry)).counter).toBe(1_101);
  });
});

describe("increments that wait for the key's lock (N=3)", () => {
  test("share one Paxos proposal, but each gets its own result and timestamp", async () => {
    const { cluster, key, n1 } = await openCounters();
    await cluster.run(n1.increment(key));
    cluster.requests.length = 0;
    const all = await cluster.run(Promise.all(Array.from({ length: 50 }, () => n1.increment(key))));
    expect(all.map(({ counter }) => counter)).toEqual(all.map((_, i) => i + 2));
    const timestamps = all.map(({ version }) => version.timestamp);
    expect(timestamps).toEqual([...new Set(timestamps)].toSorted((a, b) => a - b));
    // Each proposal sends an accept request to both peers.
    const proposals = cluster.requests.filter(({ kind }) => kind === "accept").length / 2;
    expect(proposals).toBeLessThanOrEqual(2);
  });

  test("fail independently, and a duplicate write id is applied once", async () => {
    const { cluster, key, n1 } = await openCounters();
    const twice = { writeId: writeIdOf("twice") };
    const outcomes = incrementOutcomes([
      n1.increment(key),
      n1.increment(key, {}, twice),
      n1.increment(key, { max: 2 }),
      n1.increment(key, { attempt: "retry" }, twice),
      n1.increment(key, { delta: 5 }, twice),
      n1.increment(key),
    ]);
    expect(await cluster.run(outcomes)).toEqual([1, 2, "counter-limit", 2, "write-id-reused", 3]);
  });

  test.each([
    ["the first of them", [30, 2_000, 2_000]],
    ["a later one", [2_000, 30, 2_000]],
  ])("still succeed when %s times out without being applied", async (_, timeouts) => {
    const { cluster, key, n1 } = await openCounters();
    // A delivery policy returns [delay in ms] for each message, or [] to drop it.
    cluster.deliveryPolicy = () => [20];
    // With 20 ms per message, this put holds the key's lock for longer than the 30 ms timeout.
    const lockHolder = n1.put(key, "0");
    await cluster.time.advance(1);
    const outcomes = incrementOutcomes(
      timeouts.map((timeoutMs) => n1.increment(key, {}, { timeoutMs })),
    );
    const [results] = await cluster.run(Promise.all([outcomes, lockHolder]));
    expect(results.filter((end) => typeof end === "number")).toEqual([1, 2]);
    await cluster.time.advance(1_000);
    expect(valueOf(await cluster.run(n1.get(key)))).toBe("2");
  });
});
