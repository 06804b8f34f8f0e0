// Real sockets whose DNS look-ups the test controls.
import dns from "node:dns";
import net from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { FakeNode, found } from "../../../support/fakes/fake-node.ts";

type Done = (error: Error | null, addresses?: object[]) => void;
const LOOPBACK = [{ address: "127.0.0.1", family: 4 }];

async function open() {
  const node = await FakeNode.open(() => found("v", { connection: "close" }));
  const lookups: Done[] = [];
  const record = (_name: string, _options: object, done: Done): void => void lookups.push(done);
  vi.spyOn(dns, "lookup").mockImplementation(record as unknown as typeof dns.lookup);
  const connect = vi.spyOn(net, "connect");
  const endpoints = node.url.replace("127.0.0.1", "node.test");
  const client = new KvClient({ endpoints, timeoutMs: 60_000, attemptsMax: 1 });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await client.close();
    await node[Symbol.asyncDispose]();
  });
  const nextLookup = (): Promise<Done> =>
    vi.waitUntil(() => lookups.shift(), { interval: 1, timeout: 60_000 });
  return { client, lookups, nextLookup, socket: (): unknown => connect.mock.results[0]?.value };
}

test("a slow look-up is named in the error, and its late result serves calls while the next one hangs", async () => {
  const { client, lookups, nextLookup } = await open();
  await expect(client.get("k", { timeoutMs: 50 })).rejects.toThrow("DNS look-up of node.test");
  (await nextLookup())(null, LOOPBACK);
  for (let call = 0; call < 4; call++) expect((await client.get("k")).text()).toBe("v");
  expect(lookups).toHaveLength(1);
});

test.each(["EAI_AGAIN", "ENOTFOUND"])("a known host stays reachable after %s", async (code) => {
  const { client, nextLookup } = await open();
  const first = client.get("k");
  (await nextLookup())(null, LOOPBACK);
  await first;
  const fail = (_name: string, _options: object, done: Done): void =>
    process.nextTick(done, Object.assign(new Error(code), { code }));
  vi.mocked(dns.lookup).mockImplementation(fail as unknown as typeof dns.lookup);
  expect((await client.get("k")).text()).toBe("v");
});

test("an abort ends the pending connect", async () => {
  const { client, nextLookup, socket } = await open();
  const stop = new AbortController();
  const call = client.get("k", { signal: stop.signal });
  await nextLookup();
  stop.abort();
  await expect(call).rejects.toThrow("aborted");
  expect(socket()).toHaveProperty("destroyed", true);
});

test("close() ends a connect that has outlasted its call", async () => {
  const { client, socket } = await open();
  await expect(client.get("k", { timeoutMs: 50 })).rejects.toThrow("DNS");
  await client.close();
  expect(socket()).toHaveProperty("destroyed", true);
});
