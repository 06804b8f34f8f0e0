// Limits on the client's memory. `IncrementHistory` keeps each counter's last ETag, which helps a
// node detect duplicate increments. `OperationOrder` queues the calls of a storage adapter.
import { expect, test } from "vitest";
import { OperationOrder } from "../../../../src/client/adapters/operation-order.ts";
import {
  IncrementHistory,
  type EarlierAttempts,
} from "../../../../src/client/calls/increment-history.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

function increment(
  history: IncrementHistory,
  key: string,
  writeId: string,
): Promise<EarlierAttempts> {
  return history.track(
    async (begin) => begin({ key }, writeId),
    () => [{ kind: "counted", etag: "etag" }],
  );
}

/** Its tasks start in a later turn of the event loop, as if queued behind a request. */
function delayedOrder(): OperationOrder {
  return new OperationOrder({
    isOrdered: false,
    runInOrder: (_key, _access, task) => drain().then(task),
    operations: new Set(),
  });
}

test("the client remembers the ETags of exactly the last 1,024 counters", async () => {
  const history = new IncrementHistory({ exclusiveWriteIds: true });
  // 1,025 counters, which evicts k0. `after` is the remembered ETag.
  for (let i = 0; i <= 1_024; i++) await increment(history, `k${i}`, "first");
  expect((await increment(history, "k1", "second")).after).toBe("etag");
  expect((await increment(history, "k0", "second")).after).toBeUndefined();
});

test("a storage adapter, such as Keyv, merges up to 256 queued writes of a key into one request", async () => {
  const order = delayedOrder();
  const sent: number[] = [];
  await Promise.all(
    Array.from({ length: 257 }, (_, i) => order.overwrite("k", async () => sent.push(i + 1))),
  );
  // Of overwrites 1 to 256, only the last is sent. Overwrite 257 needs a second request.
  expect(sent).toEqual([256, 257]);
});
