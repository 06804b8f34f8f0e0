// That the routes pass the load shedder. Its rules are tested on virtual time, in test/unit/node/overload.
import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { KvError } from "../../../../src/core/errors.ts";
import { LoadShedder } from "../../../../src/node/http/overload/load-shedder.ts";
import { NewConnections } from "../../../../src/node/http/overload/new-connections.ts";
import { OverloadDetector } from "../../../../src/node/http/overload/overload-detector.ts";
import { SendTimes } from "../../../../src/node/http/request/send-times.ts";
import { PauseDetector, STALL_MS_MIN } from "../../../../src/node/io/pause-detector.ts";
import { systemClock } from "../../../../src/node/io/system-clock.ts";
import type { Operations } from "../../../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { eventually } from "../../../support/eventually.ts";
import { problemOf, startApi } from "./api.ts";

const KEY = "/v1/kv/default/k";
const put = { op: "put", bucket: "default", key: "k", value: "v" };
const post = (body: object): RequestInit => ({ method: "POST", body: JSON.stringify(body) });

/** Its operations are not stubbed, so a request that reaches one gets 500. */
async function overloadedNode() {
  const spy = vi.spyOn(LoadShedder.prototype, "isRefusing").mockReturnValue(true);
  onTestFinished(() => spy.mockRestore());
  const telemetry = new RecordingTelemetry();
  const { port } = (await startApi({ telemetry })).address;
  const send = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}${path}`, init);
  return { send, telemetry };
}

test.each<[kind: string, op: string, path: string, init: RequestInit]>([
  ["read", "read", KEY, {}],
  ["write", "write", KEY, { method: "PUT", body: "v" }],
  ["write", "delete", KEY, { method: "DELETE" }],
  ["write", "write", `${KEY}?increment=1`, { method: "POST" }],
  ["large-write", "write", KEY, { method: "PUT", body: "v".repeat(200_000) }],
  ["list", "list", "/v1/kv/default/", {}],
  ["batch", "write", "/v1/batch", post({ operations: [put] })],
  ["transaction", "transaction", "/v1/transaction", post({ operations: [put] })],
  ["read-batch", "read", "/v1/transaction/read", post({ keys: [{ bucket: "default", key: "k" }] })],
])("a refused %s (%s) gets 429 and keeps its connection", async (kind, op, path, init) => {
  const { send, telemetry } = await overloadedNode();
  const response = await send(path, init);
  expect(await problemOf(response)).toMatchObject({
    status: 429,
    code: "overloaded",
    outcome: "not-applied",
  });
  expect(Object.fromEntries(response.headers)).toMatchObject({
    "retry-after": "1",
    connection: "keep-alive",
  });
  expect(telemetry.count("shedRequests", kind)).toBe(1);
  expect(telemetry.count("requests", op, "unknown", "overloaded")).toBe(1);
});

test.each<[path: string, init: RequestInit]>([
  [KEY, { method: "PUT", body: "v", headers: { "kv-write-id": "write-one", "kv-attempt": "2" } }],
  ["/v1/batch", post({ operations: [{ ...put, writeId: "write-one", attempt: 2 }] })],
  // The retried operation is rejected before the batch is refused.
  ["/v1/batch", post({ operations: [put, { ...put, key: "", writeId: "write-one", attempt: 2 }] })],
])("the outcome of a refused retry of %s is unknown", async (path, init) => {
  const { send } = await overloadedNode();
  expect(await problemOf(await send(path, init))).toMatchObject({
    status: 429,
    outcome: "unknown",
  });
});

test.each(["/livez", "/readyz", "/metrics", "/v1/cluster"])(
  "%s is served in overload",
  async (path) => {
    const { send } = await overloadedNode();
    expect((await send(path)).status).toBe(200);
  },
);

/** Connects, and resolves once the connection is in the queue. It stays there until `release`. */
async function queuedConnection({ port }: { port: number }) {
  const begin = vi.spyOn(NewConnections.prototype, "beginOne").mockReturnValue(false);
  onTestFinished(() => begin.mockRestore());
  const client = connect(port, "127.0.0.1");
  onTestFinished(() => void client.destroy());
  const failed = once(client, "error");
  await eventually(() => expect(begin).toHaveBeenCalled());
  return { client, failed, release: () => begin.mockRestore() };
}

test("a write whose client has left while its connection was queued counts as abandoned", async () => {
  // Otherwise a stall of this machine could explain the result.
  using _stalls = vi.spyOn(PauseDetector.prototype, "pauseEndedAt").mockReturnValue(-Infinity);
  const abandoned: unknown[] = [];
  const write: Operations["write"] = async ({ arrival }) => {
    await arrival?.awaitClose?.();
    abandoned.push(arrival?.isAbandoned);
    throw new KvError("overloaded", "not started");
  };
  const api = await startApi({ operations: { write } });
  const { client, release } = await queuedConnection(api.address);
  client.end(`DELETE ${KEY} HTTP/1.1\r\nHost: localhost\r\n\r\n`).resume();
  await sleep(STALL_MS_MIN + 10);
  release();
  await fetch(`http://127.0.0.1:${api.address.port}/livez`);
  await eventually(() => expect(abandoned).toEqual([true]));
});

test("a drain resets the queued connections", async () => {
  const api = await startApi({});
  const { failed } = await queuedConnection(api.address);
  await api.drain();
  expect(await failed).toMatchObject([{ code: "ECONNRESET" }]);
});

test("in a worker, a connection that has waited for its handover counts as backlogged", async () => {
  const update = vi.spyOn(OverloadDetector.prototype, "update");
  onTestFinished(() => update.mockRestore());
  const worker = await startApi({});
  // The first seems to come from the future, so that a slow machine cannot make it late.
  const waitsMs = [-60_000, 100];
  const member = createServer((socket) => {
    const arrival = new SendTimes(systemClock).share();
    worker.adopt(socket, { ...arrival, sharedAtMs: arrival.sharedAtMs - (waitsMs.shift() ?? 0) });
  });
  await once(member.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void member.close());
  const url = `http://127.0.0.1:${(member.address() as AddressInfo).port}${KEY}`;
  while (waitsMs.length > 0) await fetch(url, { headers: { connection: "close" } });
  await eventually(() =>
    expect(update.mock.lastCall?.[0].accepts).toEqual({ all: 2, backlogged: 1 }),
  );
});
