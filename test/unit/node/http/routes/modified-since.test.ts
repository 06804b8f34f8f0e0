// If-Modified-Since, against the records of a virtual cluster.
import { expect, onTestFinished, test } from "vitest";
import type { Operations } from "../../../../../src/ports/operations.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { fetchFrom, startApi } from "../api.ts";

async function open(mode: "lww" | "siblings" | "strong", kind = "put") {
  const cluster = await VirtualCluster.open({ bucket: { mode } });
  const node = cluster.node(1);
  const read = () => cluster.run(node.get("k"));
  const write = (): Promise<unknown> =>
    cluster.run(kind === "put" ? node.put("k", "v") : node.increment("k"));
  const start = async (watch?: Operations["watch"]) => {
    const api = await startApi({ operations: { read, ...(watch && { watch }) } });
    onTestFinished(() => api.drain());
    return (since?: string) =>
      fetchFrom(api, `/v1/kv/default/k${watch ? "?wait" : ""}`, {
        headers: since === undefined ? {} : { "if-modified-since": since },
      });
  };
  /** Writes early in the next second. @returns the date of that second */
  const writeInNextSecond = async (): Promise<string> => {
    await cluster.time.advance(1_100 - (node.clock.wallMs() % 1_000));
    await write();
    return new Date(node.clock.wallMs()).toUTCString();
  };
  return { read, start, write, writeInNextSecond };
}

test.each([
  ["lww", "put"],
  ["siblings", "put"],
  ["strong", "put"],
  ["strong", "increment"],
] as const)("a date gets 304 only if it fits one version (%s, %s)", async (mode, kind) => {
  const { start, write, writeInNextSecond } = await open(mode, kind);
  const get = await start();
  const statusOf = async (since: string) => (await get(since)).status;
  const earlier = await writeInNextSecond();
  const date = await writeInNextSecond();
  const statuses = [await statusOf(earlier), await statusOf(date), await statusOf("nonsense")];
  expect(statuses).toEqual([200, 304, 200]);
  await write();
  const later = new Date(Date.parse(date) + 1_000).toUTCString();
  expect([await statusOf(date), await statusOf(later)]).toEqual([200, 304]);
});

test("a long poll with a date that fits two versions waits for a third, and never gets 304", async () => {
  const { read, start, write, writeInNextSecond } = await open("strong");
  const date = await writeInNextSecond();
  await write();
  const ends: boolean[] = [];
  const poll = await start(async (_, isChanged) => {
    const found = await read();
    await write();
    ends.push(isChanged(found), isChanged(await read()));
    return found;
  });
  expect([(await poll(date)).status, ends]).toEqual([200, [false, true]]);
});
