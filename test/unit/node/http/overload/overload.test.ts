// That the routes pass the load shedder. Its rules are tested on virtual time, in load-shedder.test.ts.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { KvError } from "../../../../../src/core/errors.ts";
import { LoadShedder } from "../../../../../src/node/http/overload/load-shedder.ts";
import { NewConnections } from "../../../../../src/node/http/overload/new-connections.ts";
import { Certificates } from "../../../../../src/node/io/certificates.ts";
import { PauseDetector, STALL_MS_MIN } from "../../../../../src/node/io/pause-detector.ts";
import { systemClock } from "../../../../../src/node/io/system-clock.ts";
import type { Operations } from "../../../../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { eventually } from "../../../../support/eventually.ts";
import { needs } from "../../../../support/needs.ts";
import { CertificateAuthority } from "../../../../support/processes/certificate-authority.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";
import { problemOf, startApi } from "../api.ts";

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
  ["list", "list", "/v1/kv/default/?prefix=", {}],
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

/** A node with TLS, and a connection whose handshake stays in the queue until `release`. */
async function queuedHandshake(operations: Partial<Operations> = {}) {
  const authority = CertificateAuthority.create(temporaryFolder(), "authority");
  const { cert, key } = authority.issue("IP:127.0.0.1");
  const certificates = await Certificates.open(
    { tlsCa: authority.ca, tlsCert: cert, tlsKey: key },
    { clock: systemClock, telemetry: new RecordingTelemetry() },
  );
  const api = await startApi({ certificates, operations });
  const begin = vi.spyOn(NewConnections.prototype, "beginOne").mockReturnValue(false);
  onTestFinished(() => begin.mockRestore());
  const client = connect({ ...api.address, ca: readFileSync(authority.ca) });
  onTestFinished(() => void client.destroy());
  const failed = once(client, "error");
  await eventually(() => expect(begin).toHaveBeenCalled());
  return { api, client, failed, release: () => begin.mockRestore() };
}

describe.skipIf(!needs("openssl"))("a queued handshake", () => {
  test("counts as a delay, so a write whose client leaves is abandoned", async () => {
    // Otherwise a stall of this machine could explain the result.
    using _stalls = vi.spyOn(PauseDetector.prototype, "pauseEndedAt").mockReturnValue(-Infinity);
    const abandoned: unknown[] = [];
    const write: Operations["write"] = async ({ arrival }) => {
      await eventually(() => expect(arrival?.isAbandoned).toBe(true));
      abandoned.push(arrival?.isAbandoned);
      throw new KvError("overloaded", "not started");
    };
    const { client, release } = await queuedHandshake({ write });
    client.end(`DELETE ${KEY} HTTP/1.1\r\nHost: localhost\r\n\r\n`).resume();
    await sleep(STALL_MS_MIN + 10);
    release();
    await eventually(() => expect(abandoned).toEqual([true]));
  });

  test("is reset by a drain", async () => {
    const { api, failed } = await queuedHandshake();
    await api.drain();
    expect(await failed).toMatchObject([{ code: "ECONNRESET" }]);
  });
});
