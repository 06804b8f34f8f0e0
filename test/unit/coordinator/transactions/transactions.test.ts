import { describe, expect, test } from "vitest";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import { valueOf, writeIdOf } from "../../../support/virtual/virtual-cluster.ts";
import {
  ABSENT,
  add,
  at,
  dropSteps,
  lockedKeys,
  openStrong,
  put,
  readAll,
  remove,
  transact,
} from "./support.ts";

const KEYS = ["a", "b", "c"];
const ID = { writeId: writeIdOf("t1") };
const RETRY = { ...ID, attempt: 2 };

describe("a transaction (N=3)", () => {
  test("puts, deletes and increments with one ETag, and leaves no intent", async () => {
    const cluster = await openStrong();
    const node = cluster.node(1);
    await cluster.run(node.put("b", "old"));
    const { version } = await cluster.run(
      transact(node, [put("a", "1"), remove("b"), add("c", 5)]),
    );
    expect(await cluster.run(readAll(cluster.node(2), KEYS))).toEqual(["1", undefined, "5"]);
    const found = await cluster.run(Promise.all(KEYS.map((key) => node.get(key))));
    expect(new Set(found.map((one) => one.version && etagOf(one.version)))).toEqual(
      new Set([version && etagOf(version)]),
    );
    expect(lockedKeys(cluster, KEYS)).toEqual([]);
  });

  test.each([0, 1, 2])("writes nothing if the check of operation %i fails", async (index) => {
    const cluster = await openStrong();
    const node = cluster.node(1);
    const { version } = await cluster.run(node.put(KEYS[index] ?? "", "taken"));
    const operations = KEYS.map((key) => ({ ...put(key, "new"), condition: ABSENT }));
    const error = await cluster.errorOf(transact(node, operations));
    expect([error.code, error.outcome]).toEqual(["condition-unmet", "not-applied"]);
    expect(error.data).toMatchObject({ index, etag: etagOf(version) });
    expect((await cluster.run(readAll(node, KEYS))).filter(Boolean)).toEqual(["taken"]);
    expect(lockedKeys(cluster, KEYS)).toEqual([]);
  });

  test("writes nothing if an increment passes its bound", async () => {
    const cluster = await openStrong();
    const error = await cluster.errorOf(transact(cluster.node(1), [add("a", 1), add("b", -1, 0)]));
    expect([error.code, error.data.index, error.data.value]).toEqual(["counter-limit", 1, 0]);
    expect(await cluster.run(readAll(cluster.node(1), ["a", "b"]))).toEqual([undefined, undefined]);
  });

  test("ends within its timeout, although it first waited for the configuration lease", async () => {
    const cluster = await openStrong();
    const [n3, { time }] = [cluster.node(3), cluster];
    const key = KEYS.find((one) => cluster.preferenceList(one)[0] !== n3.id) ?? "";
    n3.kill();
    // After its restart, n3 needs one slow round trip to connect, and another to get the lease.
    cluster.deliveryPolicy = () => [50];
    await cluster.run(n3.start());
    await time.advance(110);
    dropSteps(cluster, n3, "commit");
    const begun = time.now();
    const error = await cluster.errorOf(transact(n3, [put(key, "1")], { timeoutMs: 900 }));
    expect(error.code).toBe("write-unknown");
    expect(time.now() - begun).toBeLessThan(901);
  });

  test("gets no 503, which proxies resend as a first attempt, if the lease is lost during its commit", async () => {
    const cluster = await openStrong();
    const n3 = cluster.node(3);
    const key = KEYS.find((one) => cluster.preferenceList(one)[0] !== n3.id) ?? "";
    cluster.deliveryPolicy = (message) => {
      const isFromN3 = message.leg === "request" && message.from === n3.id;
      const request = isFromN3 ? decodeRequest(message.payload).request : undefined;
      if (request?.kind === "forward" && request.forward.step?.kind === "commit")
        n3.wallOffsetMs = 60_000;
      return request?.kind === "heartbeat" ? [] : [1];
    };
    const error = await cluster.errorOf(transact(n3, [put(key, "1")], { timeoutMs: 250 }));
    expect(valueOf(await cluster.run(cluster.node(1).get(key)))).toBe("1");
    expect(error.code).toBe("write-unknown");
  });

  test("takes 100 keys of 1,024 bytes, but not 101, none, or one key twice", async () => {
    const cluster = await openStrong();
    const node = cluster.node(1);
    const keys = Array.from({ length: 101 }, (_, i) => String(i).padEnd(1_024, "k"));
    const operations = keys.map((key) => put(key, "v"));
    await cluster.run(transact(node, operations.slice(1)));
    expect(new Set(await cluster.run(readAll(node, keys.slice(1))))).toEqual(new Set(["v"]));
    const codes = [];
    for (const invalid of [operations, [], [put("a", "1"), remove("a")]])
      codes.push((await cluster.errorOf(transact(node, invalid))).code);
    expect(codes).toEqual(["batch-too-large", "request-invalid", "request-invalid"]);
  });

  test("plain increments wait for transactions on their key, and none is lost", async () => {
    const cluster = await openStrong();
    const calls = Array.from({ length: 40 }, (_, i) => {
      const node = cluster.node(1 + (i % 3));
      return i % 2 === 0 ? transact(node, [add("a", 1), add("b", 1)]) : node.increment("b");
    });
    await cluster.run(Promise.all(calls));
    expect(await cluster.run(readAll(cluster.node(1), ["a", "b"]))).toEqual(["20", "40"]);
  });
});

describe("a retry of a transaction", () => {
  const OPERATIONS = [
    { ...at("a"), condition: ABSENT },
    { ...put("b", "1"), condition: ABSENT },
    add("c", 1),
  ];

  test.each([1, 2])(
    "gets the first result, also after 40 other writes (attempt %i)",
    async (attempt) => {
      const cluster = await openStrong();
      const first = await cluster.run(transact(cluster.node(1), OPERATIONS, ID));
      await cluster.run(cluster.node(1).put("a", "now fails the check"));
      for (let i = 0; i < 40; i++) await cluster.run(cluster.node(1).put("b", `${i}`));
      const second = await cluster.run(transact(cluster.node(2), OPERATIONS, { ...ID, attempt }));
      expect(second).toEqual({ ...first, isRepeated: true });
      expect(valueOf(await cluster.run(cluster.node(1).get("c")))).toBe("1");
    },
  );

  test("that is rejected keeps a delayed first attempt from committing", async () => {
    const cluster = await openStrong();
    const node = cluster.node(1);
    await cluster.run(node.put("a", "taken"));
    const rejected = await cluster.errorOf(transact(node, OPERATIONS, RETRY));
    await cluster.run(node.delete("a"));
    const late = await cluster.errorOf(transact(node, OPERATIONS, ID));
    for (const { code, outcome, data } of [rejected, late])
      expect([code, outcome, data.index]).toEqual(["condition-unmet", "not-applied", 0]);
    expect(await cluster.run(readAll(node, KEYS))).toEqual([undefined, undefined, undefined]);
  });

  test("with other operations is refused", async () => {
    const cluster = await openStrong();
    await cluster.run(transact(cluster.node(1), [add("a", 1), add("b", 1)], ID));
    for (const other of ["a", "A"]) {
      const error = await cluster.errorOf(
        transact(cluster.node(1), [add(other, 1), add("b", 2)], ID),
      );
      expect(error.code).toBe("write-id-reused");
    }
  });
});

describe("a transaction whose coordinator stops", () => {
  async function stoppedAt(kind: "commit" | "release", ttlSeconds?: number) {
    const cluster = await openStrong();
    for (const key of KEYS) await cluster.run(cluster.node(1).put(key, "old", { ttlSeconds }));
    const coordinator = await cluster.coordinator();
    dropSteps(cluster, coordinator, kind);
    const operations = KEYS.map((key) => put(key, "new"));
    const failed = transact(coordinator, operations, ID).catch((error: unknown) => error);
    await cluster.time.advance(100);
    expect(lockedKeys(cluster, KEYS)).toEqual(KEYS);
    return { cluster, failed, node: cluster.node(1), operations };
  }

  test.each([
    ["commit", "old"],
    ["release", "new"],
  ] as const)("at its %s: each read finds the %s value at once", async (kind, value) => {
    const { cluster, node } = await stoppedAt(kind);
    const begun = cluster.time.now();
    for (const key of KEYS) expect(valueOf(await cluster.run(node.get(key)))).toBe(value);
    expect(cluster.time.now() - begun).toBeLessThan(100);
  });

  test.each([
    ["commit", "old"],
    ["release", "new"],
  ] as const)("at its %s: the replicas store the %s values within 4 s", async (kind, value) => {
    const { cluster, failed } = await stoppedAt(kind);
    await cluster.time.advance(3_900);
    expect(await failed).toMatchObject({ code: "write-unknown", outcome: "unknown" });
    expect(lockedKeys(cluster, KEYS)).toEqual([]);
    const stored = cluster.nodes.flatMap((node) => KEYS.map((key) => node.register(key)?.version));
    expect(new Set(stored.map((version) => valueOf({ version })))).toEqual(new Set([value]));
  });

  test.each(KEYS)(
    "before its commit: a PUT of '%s' aborts it within the default timeout",
    async (key) => {
      const { cluster, node } = await stoppedAt("commit");
      await cluster.run(node.put(key, "mine"));
      const expected = KEYS.map((one) => (one === key ? "mine" : "old"));
      expect(await cluster.run(readAll(node, KEYS))).toEqual(expected);
    },
  );

  test.each(["commit", "release"] as const)(
    "at its %s: a retry elsewhere commits it",
    async (kind) => {
      const { cluster, node, operations } = await stoppedAt(kind);
      const { isRepeated } = await cluster.run(transact(node, operations, RETRY));
      expect(isRepeated).toBe(kind === "release");
      expect((await cluster.run(node.list({ withValues: true }))).values?.map(valueOf)).toEqual([
        "new",
        "new",
        "new",
      ]);
    },
  );

  test("before its commit: its keys expire only once it is aborted", async () => {
    const { cluster, node } = await stoppedAt("commit", 2);
    await cluster.time.advance(2_300);
    expect(valueOf(await cluster.run(node.get("b")))).toBe("old");
    await cluster.time.advance(2_000);
    expect(valueOf(await cluster.run(node.get("b")))).toBeUndefined();
  });
});

test("a put commits on a key that has just expired, although its version is ahead of the clocks", async () => {
  const cluster = await openStrong();
  for (const node of cluster.nodes) node.wallOffsetMs = 3_600_000;
  await cluster.run(cluster.node(1).put("a", "ahead"));
  for (const node of cluster.nodes) node.wallOffsetMs = 0;
  await cluster.run(cluster.node(1).put("a", "old", { ttlSeconds: 1 }));
  await cluster.time.advance(999);
  await cluster.run(transact(cluster.node(1), [put("a", "new")]));
  expect(valueOf(await cluster.run(cluster.node(1).get("a")))).toBe("new");
});

test("the change feed does not report a key that was only checked, or staged and dropped", async () => {
  const cluster = await openStrong();
  const node = cluster.node(1);
  const properties = { changes: "on" } as const;
  await cluster.run(node.change({ kind: "put", name: at("a").bucket, properties, expect: "any" }));
  await cluster.time.advance(2_000);
  const { cursor } = await cluster.run(node.changes({ since: "now" }));
  await cluster.run(transact(node, [{ ...at("a"), condition: ABSENT }, put("c", "1")]));
  await cluster.errorOf(transact(node, [put("b", "1"), { ...at("c"), condition: ABSENT }]));
  const { changes } = await cluster.run(node.changes({ since: cursor }));
  expect(changes.map(({ key }) => utf8Text(key))).toEqual(["c"]);
});

test("an atomic read returns 8 MiB, but not more", async () => {
  const cluster = await openStrong();
  const keys = Array.from({ length: 9 }, (_, i) => `k${i}`);
  for (const key of keys) await cluster.run(cluster.node(1).put(key, "v".repeat(2 ** 20)));
  expect(await cluster.run(readAll(cluster.node(1), keys.slice(1)))).toHaveLength(8);
  expect((await cluster.errorOf(readAll(cluster.node(1), keys))).code).toBe("batch-too-large");
});
