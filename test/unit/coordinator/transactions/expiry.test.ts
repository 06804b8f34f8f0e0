import { expect, test } from "vitest";
import { parseWriteId } from "../../../../src/core/ids.ts";
import type { TransactionOperation } from "../../../../src/ports/operations.ts";
import { add, at, openStrong, put, readAll, transact } from "./support.ts";

async function open() {
  const cluster = await openStrong();
  await cluster.untilFinalised();
  // It forwards every write, so each passes through the codec.
  const node = await cluster.coordinator();
  const endOf = async (key: string) => (await cluster.run(node.get(key))).version?.expiresAt;
  return { cluster, node, endOf };
}

function count(key: string, ttlSeconds: number): TransactionOperation {
  return { ...at(key), write: { kind: "increment", delta: 1, ttlSeconds } };
}

test("equal TTLs of a transaction end together, however long it waits between its keys", async () => {
  const { cluster, node, endOf } = await open();
  const buyers = [1, 2, 3, 4];
  await cluster.run(
    Promise.all(
      buyers.map((n) =>
        transact(node, [
          put(`a${n}`, "1", 10),
          put("m", "1"),
          put(`y${n}`, "1", 10),
          count(`z${n}`, 10),
        ]),
      ),
    ),
  );
  for (const n of buyers) {
    const end = (await endOf(`a${n}`)) ?? NaN;
    expect([await endOf(`y${n}`), await endOf(`z${n}`)]).toEqual([end, end]);
  }
});

test("a put with keepTtl and a transaction's increment leave the expiry, and the key ends then", async () => {
  const { cluster, node, endOf } = await open();
  await cluster.run(transact(node, [put("a", "1", 5), put("b", "1", 5), count("c", 5)]));
  const end = await endOf("a");
  await cluster.time.advance(3_000);
  await cluster.run(node.put("a", "2", { keepTtl: true, ttlSeconds: 60 }));
  await cluster.run(transact(node, [add("b", 1), count("c", 60)]));
  for (const key of ["a", "b", "c"]) expect(await endOf(key)).toBe(end);
  await cluster.time.advance(2_000);
  expect(await cluster.run(readAll(node, ["a", "b", "c"]))).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
});

test("keepTtl is part of a write's identity", async () => {
  const { cluster, node } = await open();
  const writeId = parseWriteId("once");
  const { version } = await cluster.run(node.put("a", "1", { writeId, keepTtl: true }));
  expect(
    await cluster.run(node.put("a", "1", { writeId, keepTtl: true, attempt: 2 })),
  ).toMatchObject({ version });
  expect((await cluster.errorOf(node.put("a", "1", { writeId }))).code).toBe("write-id-reused");
});
