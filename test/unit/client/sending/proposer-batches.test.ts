// A busy client sends each `strong` write in a batch to its key's proposer.
import { expect, onTestFinished, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { PARTITION_COUNT } from "../../../../src/core/partition.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import { FakeNode, WRITTEN } from "../../../support/fakes/fake-node.ts";
import { storageKeyOf } from "../../../support/virtual/virtual-node.ts";

const NODES = [0, 1, 2];
const PARTITIONS = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
const RESULT = {
  status: 204,
  writeId: "w",
  etag: '"e"',
  quorum: { needed: 2, acked: 2, epoch: 1 },
};

const proposerOf = (key: string): number => partitionOfRecordKey(storageKeyOf(key)) % NODES.length;

async function open() {
  const batches: { node: number; keys: string[] }[] = [];
  const state = { isStuck: false, stuck: undefined as Promise<void> | undefined };
  const endpoints: string[] = [];
  for (const node of NODES) {
    const fake = await FakeNode.open(async ({ path, body }) => {
      if (path === "/v1/routing/default") {
        const writes = PARTITIONS.filter((partition) => partition % NODES.length === node);
        const routes = { node: `n${node}`, cluster: "x", direct: true, members: [], writes };
        const json = JSON.stringify({ ...routes, partitionSegments: 0, reads: PARTITIONS });
        return { status: 200, body: json };
      }
      if (path !== "/v1/batch") return WRITTEN;
      const { operations } = JSON.parse(body.toString()) as { operations: { key: string }[] };
      const keys = operations.map(({ key }) => key);
      batches.push({ node, keys });
      state.isStuck ||= keys.includes("stuck");
      if (keys.includes("stuck")) await state.stuck;
      const results = JSON.stringify({ results: keys.map(() => RESULT) });
      return { status: 207, headers: { "kv-batch-concurrency": "1000" }, body: results };
    });
    onTestFinished(() => fake[Symbol.asyncDispose]());
    endpoints.push(fake.url);
  }
  const client = new KvClient({ endpoints, timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  let next = 0;
  /** Each caller writes new keys in a closed loop. @returns the batches that were sent */
  const load = async (callers: number, calls: number): Promise<typeof batches> => {
    const [first, end] = [batches.length, next + calls];
    const loop = async (): Promise<void> => {
      while (next < end) await client.put(`k${next++}`, "v");
    };
    await Promise.all(Array.from({ length: callers }, loop));
    return batches.slice(first);
  };
  const directShare = async (callers: number): Promise<number> => {
    const sent = await load(callers, 3_000);
    const direct = sent.flatMap(({ node, keys }) => keys.filter((key) => proposerOf(key) === node));
    return direct.length / 3_000;
  };
  await expect.poll(() => directShare(256), { timeout: 30_000 }).toBeGreaterThan(0.8);
  return { client, directShare, load, state };
}

test("256 concurrent writers reach their proposers in large batches, but 16 share batches", async () => {
  const { directShare, load } = await open();
  expect((await load(256, 6_000)).length).toBeLessThan(6_000 / 16);
  expect(await directShare(16)).toBeLessThan(0.5);
});

test("a batch that hangs does not hold back later writes for its proposer, and held calls can be aborted", async () => {
  const { client, load, state } = await open();
  let release = (): void => {};
  state.stuck = new Promise((resolve) => (release = resolve));
  const keysOf = (prefix: string): string[] =>
    Array.from({ length: 600 }, (_, at) => `${prefix}${at}`).filter(
      (key) => proposerOf(key) === proposerOf("stuck"),
    );
  const stuck = [...keysOf("a"), "stuck"].map((key) => client.put(key, "v"));
  await expect.poll(() => state.isStuck, { timeout: 30_000 }).toBe(true);
  const done = await load(256, 2_000);
  expect(done.flatMap(({ keys }) => keys).length).toBeGreaterThan(1_500);

  const abort = new AbortController();
  const aborted = keysOf("b").map((key) => client.put(key, "v", { signal: abort.signal }));
  abort.abort();
  const ends = await Promise.allSettled(aborted);
  expect(new Set(ends.map(({ status }) => status))).toEqual(new Set(["rejected"]));
  release();
  await Promise.all(stuck);
});
