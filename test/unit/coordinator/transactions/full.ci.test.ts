import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parseWriteId } from "../../../../src/core/ids.ts";
import type { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { ABSENT, add, dropSteps, openStrong, put, readAll, remove, transact } from "./support.ts";

const MiB = 1024 * 1024;
const KEYS = ["a", "b", "c"];

async function openWithKeys(options: Parameters<typeof openStrong>[0]): Promise<VirtualCluster> {
  const cluster = await openStrong(options);
  await cluster.untilFinalised();
  for (const key of KEYS) await cluster.run(cluster.node(1).put(key, "1000"));
  return cluster;
}

describe("a bucket at its quota", () => {
  async function open(quotaBytes: number) {
    const cluster = await openWithKeys({});
    const change = { kind: "put", name: DEFAULT_BUCKET, expect: "any" } as const;
    await cluster.run(cluster.node(1).change({ ...change, properties: { quotaBytes } }));
    return { cluster, n1: cluster.node(1) };
  }
  const EXCEEDED = {
    code: "quota-exceeded",
    outcome: "not-applied",
    message: expect.stringMatching(/bucket 'default' .* delete keys or raise quotaBytes/),
  };

  test("commits a transaction that deletes, shrinks and increments", async () => {
    const { cluster, n1 } = await open(1);
    await cluster.run(transact(n1, [remove("a"), put("b", "1"), add("c", 1)]));
    expect(await cluster.run(readAll(n1, KEYS))).toEqual([undefined, "1", "1001"]);
  });

  test.each([
    ["enlarges", put("b", "1000123456")],
    ["creates", put("new", "123")],
  ])(
    "rejects all of a transaction that %s a key by one byte more than it frees",
    async (_, growing) => {
      const { cluster, n1 } = await open(1);
      for (const node of [n1, await cluster.coordinator()])
        expect(await cluster.errorOf(transact(node, [remove("a"), growing]))).toMatchObject(
          EXCEEDED,
        );
      expect(await cluster.run(readAll(n1, KEYS))).toEqual(["1000", "1000", "1000"]);
    },
  );

  test.each([
    ["enlarges a key", put("b", "100012345")],
    ["creates a key", put("new", "12")],
    ["creates a counter", add("new", 12)],
  ])("commits a transaction that %s with the bytes that it frees", async (_, growing) => {
    const { cluster, n1 } = await open(1);
    await cluster.run(transact(await cluster.coordinator(), [remove("a"), growing]));
    expect(await cluster.run(readAll(n1, ["a"]))).toEqual([undefined]);
  });

  test.each([(key: string) => put(key, "1000"), (key: string) => add(key, 1000)])(
    "lets only one of three transactions use the bytes of the key that all delete (%#)",
    async (create) => {
      const { cluster, n1 } = await open(1);
      const moves = ["x", "y", "z"].map((key) => transact(n1, [remove("a"), create(key)]));
      const ends = await cluster.run(Promise.allSettled(moves));
      expect(ends.filter(({ status }) => status === "rejected")).toMatchObject([
        { reason: EXCEEDED },
        { reason: EXCEEDED },
      ]);
    },
  );

  test("gives the same advice if the key shrinks between the quota check and the lock", async () => {
    const { cluster, n1 } = await open(1);
    const both = [put("b", "1"), put("b", "100")].map((one) => transact(n1, [remove("a"), one]));
    expect(await cluster.errorOf(Promise.all(both))).toMatchObject(EXCEEDED);
  });

  test("acknowledges the retry of the transaction that filled it", async () => {
    const { cluster, n1 } = await open(20);
    const operations = [{ ...put("order", "1000"), condition: ABSENT }, add("count", 1)];
    const writeId = parseWriteId("fills");
    const { version } = await cluster.run(transact(n1, operations, { writeId }));
    expect(await cluster.errorOf(transact(n1, [put("more", "1")]))).toMatchObject(EXCEEDED);
    const retry = await cluster.run(transact(n1, operations, { writeId, attempt: 2 }));
    expect(retry).toMatchObject({ version, isRepeated: true });
  });
});

// Below the watermark of 1 MiB a node refuses puts, below a quarter repairs, and below an eighth deletes.
describe.each([MiB / 2, MiB / 5])("disks with %i bytes free", (freeBytes) => {
  async function open() {
    const cluster = await openWithKeys({ options: { diskFreeBytesMin: MiB } });
    for (const { disk } of cluster.nodes) disk.capacityBytes -= disk.freeBytes - freeBytes;
    await cluster.time.advance(1_100);
    return { cluster, n1: cluster.node(1) };
  }

  test("commit a transaction of deletes", async () => {
    const { cluster, n1 } = await open();
    await cluster.run(transact(n1, [remove("a"), remove("b")]));
    expect(await cluster.run(readAll(n1, KEYS))).toEqual([undefined, undefined, "1000"]);
  });

  test.each([
    ["no-space", (key: string) => put(key, "1")],
    ["condition-unmet", (key: string) => ({ ...remove(key), condition: ABSENT })],
  ])("release the locks of a transaction that fails with %s", async (code, failing) => {
    const { cluster, n1 } = await open();
    // Each key fails once, so that the others are locked by then whichever is the primary.
    for (const failed of KEYS) {
      const operations = KEYS.map((key) => (key === failed ? failing(key) : remove(key)));
      const error = await cluster.errorOf(transact(n1, operations));
      // To report a failed check, the proposer may have to store the value again, which counts as a repair.
      expect(freeBytes > MiB / 4 ? [code] : [code, "no-space"]).toContain(error.code);
      expect(error.outcome).toBe("not-applied");
    }
    for (const key of KEYS) await cluster.run(n1.delete(key, { timeoutMs: 200 }));
  });
});

test("an intent that a completely full disk cannot release is reported until space is freed", async () => {
  const cluster = await openWithKeys({ options: { diskFreeBytesMin: MiB } });
  const coordinator = await cluster.coordinator();
  const stuck = () => cluster.node(1).node?.memberStatus?.stuckIntents;
  dropSteps(cluster, coordinator, "commit");
  const failed = transact(coordinator, [remove("a"), remove("b")]).catch(() => {});
  await cluster.time.advance(100);
  for (const { disk } of cluster.nodes) disk.capacityBytes -= disk.freeBytes - MiB / 20;
  await cluster.run(failed);
  expect(stuck()).toBe(0);
  await cluster.time.advance(10_000);
  expect(stuck()).toBe(2);
  for (const { disk } of cluster.nodes) disk.capacityBytes += 100 * MiB;
  await cluster.time.advance(3_000);
  expect(stuck()).toBe(0);
});
