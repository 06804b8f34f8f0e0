// `kv export` reads values ahead in batches of 256.
// `withReadiness` adds /readyz and batch support to a fake node.
import { afterEach, expect, test, vi } from "vitest";
import { ADAPTIVE } from "../../../../src/cli/rows/concurrency.ts";
import { RowClient } from "../../../../src/cli/rows/row-client.ts";
import { KvClient, type BatchResult } from "../../../../src/client/client.ts";
import { FakeNode, storesValues } from "../../../support/fakes/fake-node.ts";
import { withReadiness } from "../../../support/fakes/fake-rows.ts";

afterEach(() => void vi.restoreAllMocks());

test("kv export stops prefetching while 32 MiB of values are waiting to be consumed", async () => {
  await using node = await FakeNode.open(withReadiness(storesValues()));
  // 8 MiB for a full batch.
  const result = { kind: "value", value: new Uint8Array(32 * 1024) } as BatchResult;
  const batch = vi
    .spyOn(KvClient.prototype, "batch")
    .mockImplementation(async (operations) => operations.map(() => result));
  const { signal } = new AbortController();
  await using client = await RowClient.open(
    { endpoints: node.url },
    { concurrency: ADAPTIVE, signal },
  );
  const prefetch = (length: number) =>
    Promise.all(
      Array.from({ length }, () => client.prefetch(Uint8Array.of(1), { timeoutMs: 30_000 })),
    );
  const reads = await prefetch(16 * 256);
  // Four batches reach the limit, and up to three more are in flight by then.
  const sent = batch.mock.calls.length;
  expect(sent).toBeLessThanOrEqual(7);

  // Consuming the prefetched values frees the 32 MiB, so that prefetching can resume.
  for (const read of reads.slice(0, sent * 256)) await read();
  // A small value, so that the size estimate allows batches again.
  await client.get(Uint8Array.of(2), { timeoutMs: 30_000 });
  await prefetch(256);
  expect(batch).toHaveBeenCalledTimes(sent + 1);
});
