// Connection handling of the client port, over real sockets and with stubbed storage operations. A node parses simple
// requests itself (the fast path) and hands any other connection to node:http, so both are tested.
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { timestampOfMs } from "../../src/core/hlc.ts";
import { parseWriteId } from "../../src/core/ids.ts";
import type { Certificates } from "../../src/node/io/certificates.ts";
import type { HttpApi } from "../../src/node/http/http-api.ts";
import type { Operations, ReadResult } from "../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../src/simulation/adapters/recording-telemetry.ts";
import { needs } from "../support/needs.ts";
import { startApi } from "../unit/node/http/api.ts";
import { issueCertificates } from "./support/certificates.ts";

const HOST = "Host: n1\r\n";
const PUT = `PUT /v1/kv/default/k HTTP/1.1\r\n${HOST}`;
const SMALL_PUT = `${PUT}Content-Length: 1\r\n\r\nv`;
const get = (target: string, headers = ""): string =>
  `GET ${target} HTTP/1.1\r\n${HOST}${headers}\r\n`;
const MIB = 1024 * 1024;
/** More than the kernel buffers for a connection. */
const HUGE = Buffer.alloc(10 * MIB, "x");
const HUGE_LENGTH = `Content-Length: ${HUGE.length}\r\n\r\n`;
const quorum = { needed: 2, acked: 2, epoch: 1 };
const ABSENT: ReadResult = {
  version: undefined,
  expired: false,
  siblings: [],
  context: undefined,
  quorum,
};

/** Lets the node see what the client has sent meanwhile, as during a round trip to the replicas. */
async function yieldToEventLoop(): Promise<void> {
  for (let turn = 0; turn < 20; turn += 1) await new Promise(setImmediate);
}

// Every write succeeds (204) and every key is absent (404). A change feed sends the cursor c1, then stays silent.
const OPERATIONS: Partial<Operations> = {
  write: async () => {
    await yieldToEventLoop();
    const version = { timestamp: timestampOfMs(5), writeId: parseWriteId("w") };
    return { version, context: undefined, quorum };
  },
  read: () => yieldToEventLoop().then(() => ABSENT),
  watch: async (_, hasChanged) => {
    while (!hasChanged(ABSENT)) await yieldToEventLoop();
    return ABSENT;
  },
  changes: async ({ since }) => {
    if (since !== undefined) return new Promise(() => {});
    await yieldToEventLoop();
    return { changes: [], cursor: "c1", isCurrent: true };
  },
};

interface Transport {
  readonly name: string;
  readonly node: "plain" | "tls" | "both";
  readonly client: "plain" | "tls";
  /** A first request that moves the connection from the fast path to node:http. */
  readonly first?: string;
}

const TRANSPORTS: readonly Transport[] = [
  { name: "the fast path", node: "plain", client: "plain" },
  { name: "node:http", node: "plain", client: "plain", first: get("/livez") },
  { name: "TLS", node: "tls", client: "tls" },
  { name: "node:http with TLS", node: "tls", client: "tls", first: get("/livez") },
  { name: "TLS on a port where it is optional", node: "both", client: "tls" },
  { name: "plaintext on a port where TLS is optional", node: "both", client: "plain" },
];

let certificates: Certificates;
let api: HttpApi | undefined;
let socket: Socket | undefined;
afterEach(() => {
  vi.useRealTimers();
  socket?.destroy();
  api?.abort();
  return api?.drain();
});

async function open(transport: Omit<Transport, "name">, operations: Partial<Operations> = {}) {
  const telemetry = new RecordingTelemetry();
  api = await startApi({
    options: { tlsOptional: transport.node === "both" ? "all" : "none" },
    operations: { ...OPERATIONS, ...operations },
    telemetry,
    ...(transport.node !== "plain" && { certificates }),
  });
  const address = { ...api.address, allowHalfOpen: true };
  const isTls = transport.client === "tls";
  const client = isTls
    ? connectTls({ ...address, ca: certificates.credentials.ca })
    : connect(address);
  socket = client.setNoDelay();
  // Failed writes are reported by `send`.
  client.on("error", () => {});
  await once(client, isTls ? "secureConnect" : "connect");
  if (transport.first !== undefined) {
    client.write(transport.first);
    await once(client, "data");
  }
  client.pause();
  return { client, connections: () => telemetry.gauge("clientConnections") ?? 0 };
}

function send(client: Socket, bytes: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    client.write(bytes, (error) => (error ? reject(error) : resolve()));
  });
}

/** Everything up to the end of the node's output. The client's side stays open. */
async function readToEnd(client: Socket): Promise<string> {
  let text = "";
  client.on("data", (bytes: Buffer) => (text += bytes.toString("latin1"))).resume();
  await once(client, "end");
  return text;
}

async function readStatuses(client: Socket): Promise<number[]> {
  const text = await readToEnd(client);
  return [...text.matchAll(/HTTP\/1\.1 (\d{3}) /g)].map(([, status]) => Number(status));
}

describe.skipIf(!needs("openssl"))("client connections", () => {
  beforeAll(async () => {
    [certificates] = await issueCertificates("IP:127.0.0.1");
  });

  describe.each(TRANSPORTS)("over $name", (transport) => {
    test.each([
      ["a write", SMALL_PUT, [204]],
      ["a read", get("/v1/kv/default/k"), [404]],
      ["a write of 1 MiB", `${PUT}Content-Length: ${MIB}\r\n\r\n${"x".repeat(MIB)}`, [204]],
      ["three requests", SMALL_PUT + get("/v1/kv/default/k") + SMALL_PUT, [204, 404, 204]],
      ["a write and a CRLF", `${SMALL_PUT}\r\n`, [204]],
      ["a long poll", get("/v1/kv/default/k?wait"), [404]],
      ["half a body", `${PUT}Content-Length: 2\r\n\r\nv`, [400]],
      ["nothing", "", []],
    ])(
      "a client that sends %s and half-closes the connection still gets every response",
      async (_, bytes, expected) => {
        const { client, connections } = await open(transport);
        client.end(bytes);
        expect(await readStatuses(client)).toEqual(expected);
        // The test times out unless the node closes its side too.
        while (connections() !== 0) await yieldToEventLoop();
      },
    );

    test.each(["before", "after"])(
      "if the client half-closes %s the first server-sent event, it gets that event and the stream ends",
      async (when) => {
        const { client } = await open(transport);
        client.write(get("/v1/changes/default", "Accept: text/event-stream\r\n"));
        if (when === "after") await once(client, "readable");
        client.end();
        // The event, then the empty chunk that ends the response.
        expect(await readToEnd(client)).toMatch(/^id: c1$[^]*\r\n0\r\n\r\n$/m);
      },
    );

    test("empty lines between requests are skipped", async () => {
      const { client } = await open(transport);
      for (const piece of [SMALL_PUT, "\r", `\n\r\n${SMALL_PUT}`, "\r\n"]) {
        await send(client, piece);
        await yieldToEventLoop();
      }
      client.write(`${get("/livez", "Connection: close\r\n")}\r\n`);
      expect(await readStatuses(client)).toEqual([204, 204, 200]);
    });

    test("the response to an Upgrade request has Connection: close, so a pipelined request is not left waiting", async () => {
      const { client } = await open(transport);
      client.write(get("/livez", "Connection: Upgrade\r\nUpgrade: h2c\r\n") + SMALL_PUT);
      expect(await readToEnd(client)).toContain("\r\nConnection: close\r\n");
    });

    test.each([
      ["a value that is too large", `${PUT}${HUGE_LENGTH}`, 413],
      ["chunks that are too large", `${PUT}Transfer-Encoding: chunked\r\n\r\nA00000\r\n`, 413],
      ["a batch that is too large", `POST /v1/batch HTTP/1.1\r\n${HOST}${HUGE_LENGTH}`, 413],
      ["an unknown route", `PUT /nowhere HTTP/1.1\r\n${HOST}${HUGE_LENGTH}`, 404],
      ["a HEAD with a body", `HEAD /livez HTTP/1.1\r\n${HOST}${HUGE_LENGTH}`, 400],
      ["an invalid header", `${PUT}X : y\r\n${HUGE_LENGTH}`, 400],
      ["an invalid chunk", `${PUT}Transfer-Encoding: chunked\r\n\r\nZZ\r\n`, 400],
      ["headers that are too large", `${PUT}X: ${"y".repeat(20_000)}\r\n${HUGE_LENGTH}`, 431],
    ])(
      "the error for %s reaches a client that sends 10 MiB before it reads",
      async (_, head, status) => {
        const { client } = await open(transport);
        await send(client, head);
        await send(client, HUGE);
        await send(client, "\r\n");
        expect(await readStatuses(client)).toEqual([status]);
      },
    );

    test("a request pipelined after an oversized write is not executed", async () => {
      const write = vi.fn<Operations["write"]>();
      const { client, connections } = await open(transport, { write });
      await send(client, PUT + HUGE_LENGTH);
      await send(client, HUGE);
      client.end(SMALL_PUT);
      expect(await readStatuses(client)).toEqual([413]);
      while (connections() !== 0) await yieldToEventLoop();
      expect(write).not.toHaveBeenCalled();
    });
  });

  test.each([
    // Each step sends `piece` and advances the clock by `stepMs`. Only the last step reaches the limit.
    { limit: "2 s of silence", piece: "", stepMs: 500, steps: 4 },
    { limit: "30 s in total", piece: "x", stepMs: 1_000, steps: 30 },
    { limit: "256 MiB", piece: HUGE, stepMs: 100, steps: 26 },
  ])(
    "the node discards the body of a rejected request, and closes the connection after $limit",
    async ({ piece, stepMs, steps }) => {
      const { client, connections } = await open({ node: "plain", client: "plain" });
      vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
      client.write(`${PUT}Content-Length: ${1024 * MIB}\r\n\r\n`);
      expect(await readStatuses(client)).toEqual([413]);
      for (let step = 0; step < steps; step += 1) {
        expect(connections()).toBe(1);
        await send(client, piece);
        await yieldToEventLoop();
        vi.advanceTimersByTime(stepMs);
        await yieldToEventLoop();
      }
      expect(connections()).toBe(0);
    },
  );
});
