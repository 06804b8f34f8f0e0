import { expect, onTestFinished, test, vi } from "vitest";
import { Batches } from "../../../../src/coordinator/batching/batches.ts";
import type { WriteId } from "../../../../src/core/ids.ts";
import { check, inLockOrder } from "./load.ts";
import { ABSENT, add, at, openStrong, put, transact } from "./support.ts";

const [A = "", B = "", C = ""] = inLockOrder(3);
const create = (key: string) => ({ ...put(key, "v"), condition: ABSENT });
const missing = (key: string) => ({ ...at(key), condition: ABSENT });
const take = (key: string) => add(key, -1, 0);

test.each([
  ["the lowest key's, not a ticket's", [take(B), create(A)], 1, "condition-unmet"],
  ["the lowest key's, not the first written", [create(B), missing(A)], 1, "condition-unmet"],
  ["the lowest key's, not a local key's", [create(C), create(B), create(A)], 2, "condition-unmet"],
  ["the lowest counter's", [take(B), take(A)], 1, "counter-limit"],
  ["otherwise the first in the request", [check(A), create(C), take(B)], 1, "condition-unmet"],
  ["the primary's, if that is the first", [check(A), take(C), create(B)], 1, "counter-limit"],
])("of several failures, every node reports %s", async (_, operations, index, code) => {
  const cluster = await openStrong();
  await cluster.run(transact(cluster.node(1), [put(A, "0"), put(B, "0"), put(C, "0")]));
  for (const node of cluster.nodes) {
    const failure = { code, outcome: "not-applied", data: { index } };
    await expect(cluster.run(transact(node, operations))).rejects.toMatchObject(failure);
  }
});

test("a failure that a retry's commit has caused meanwhile is not reported", async () => {
  const cluster = await openStrong();
  const node = cluster.node(1);
  await cluster.run(transact(node, [put(A, "0"), put(B, "0")]));
  const send = (attempt: number) =>
    transact(node, [check(A), create(C), take(B)], { attempt, writeId: "order-7" as WriteId });
  const reads = vi.spyOn(Batches.prototype, "run");
  onTestFinished(() => reads.mockRestore());
  reads.mockImplementationOnce(async function (this: Batches, request) {
    await node.put(B, "1");
    await send(2);
    return this.run(request);
  });
  expect(await cluster.run(send(1))).toMatchObject({ isRepeated: true });
});
