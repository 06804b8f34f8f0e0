// Connections on the HTTP fast path (the "direct" path), which serves simple requests without node:http.
// The loops over `setImmediate` give the node time to read what was sent. `put(key).slice(0, -1)` is a PUT without
// its one-byte body.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { text } from "node:stream/consumers";
import { afterEach, describe, expect, test } from "vitest";
import { latin1Text } from "../../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../../src/core/ids.ts";
import {
  connectionEventOf,
  readDirectly,
} from "../../../../../src/node/http/direct/direct-connection.ts";
import type { HttpApi, HttpApiOptions } from "../../../../../src/node/http/http-api.ts";
import type { WriteResult } from "../../../../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { waitFor } from "../../../../support/processes/real-kv.ts";
import { fetchFrom, startApi } from "../api.ts";
import { TCP, TRANSPORTS, type Transport } from "./transports.ts";

const HOST = "Host: n1\r\n";
const WRITTEN: WriteResult = {
  version: { timestamp: timestampOfMs(5), writeId: parseWriteId("w") },
  context: undefined,
  quorum: { needed: 2, acked: 2, epoch: 1 },
};
const put = (key: string): string =>
  `PUT /v1/kv/default/${key} HTTP/1.1\r\n${HOST}Content-Length: 1\r\n\r\nv`;

let api: HttpApi | undefined;
afterEach(() => api?.drain());

/** Opens a node whose writes complete only when the test releases them. */
async function open(transport: Transport, options: Partial<HttpApiOptions> = {}) {
  const startedWrites = new Map<string, () => void>();
  const node = await startApi({
    ...transport.modules,
    options,
    operations: {
      write: ({ key }) =>
        new Promise((resolve) => startedWrites.set(latin1Text(key), () => resolve(WRITTEN))),
    },
  });
  api = node;
  const { socket } = await transport.dial(node.address.port);
  /** Waits for the write to start. @returns a function that completes it */
  const waitForWrite = async (key: string): Promise<() => void> => {
    for (;;) {
      const complete = startedWrites.get(key);
      if (complete !== undefined) return complete;
      await new Promise(setImmediate);
    }
  };
  return { node, socket, startedWrites, waitForWrite };
}

const nextStatusLine = async (socket: Socket): Promise<string> => {
  const [bytes] = (await once(socket, "data")) as [Buffer];
  return String(bytes).split("\r\n", 1)[0] ?? "";
};

describe.each(TRANSPORTS)("over $name", (transport) => {
  test("a pipelined write starts only after the previous one has completed", async () => {
    const { socket, startedWrites, waitForWrite } = await open(transport);
    socket.write(put("a"));
    const completeFirst = await waitForWrite("a");
    socket.write(put("b"));
    socket.write(put("c"));
    for (let turn = 0; turn < 20; turn += 1) await new Promise(setImmediate);
    expect([...startedWrites.keys()]).toEqual(["a"]);
    completeFirst();
    expect(await nextStatusLine(socket)).toBe("HTTP/1.1 204 No Content");
    (await waitForWrite("b"))();
    expect(await nextStatusLine(socket)).toBe("HTTP/1.1 204 No Content");
    (await waitForWrite("c"))();
    expect(await nextStatusLine(socket)).toBe("HTTP/1.1 204 No Content");
    socket.destroy();
  });

  test.each([
    ["another write", put("b"), "204"],
    ["non-HTTP input", "\x16\x03\x01\r\n\r\n", "400"],
  ])(
    "a client that follows a pending write with %s and then half-closes gets both responses in order",
    async (_, rest, next) => {
      const { socket, startedWrites, waitForWrite } = await open(transport);
      socket.write(put("a"));
      const complete = await waitForWrite("a");
      socket.end(rest, "latin1");
      for (let turn = 0; turn < 20; turn += 1) await new Promise(setImmediate);
      expect([...startedWrites.keys()]).toEqual(["a"]);
      complete();
      if (next === "204") (await waitForWrite("b"))();
      expect((await text(socket)).match(/(?<=^HTTP\/1.1 )\d+/gm)).toEqual(["204", next]);
    },
  );

  test("the HTTP fast path accepts a body that arrives in a separate packet from its headers", async () => {
    const { socket, waitForWrite } = await open(transport);
    for (const key of ["a", "b"]) {
      const bytes = put(key);
      socket.write(bytes.slice(0, -1));
      for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
      socket.write(bytes.slice(-1));
      (await waitForWrite(key))();
      expect(await nextStatusLine(socket)).toBe("HTTP/1.1 204 No Content");
    }
    socket.destroy();
  });

  test("key requests bypass node:http, even with a separately sent body or after a stray CRLF", async () => {
    const byNodeHttp: string[] = [];
    const direct: string[] = [];
    const server =
      transport.modules.certificates?.createServer({
        headersTimeout: 10_000,
        allowPlaintext: false,
      }) ?? createServer();
    server.on("request", (request, response) => {
      byNodeHttp.push(request.url ?? "");
      response.end();
    });
    const opts = { clientHeadersTimeoutMs: 10_000, clientIdleTimeoutMs: 10_000, stuckMs: 10_000 };
    readDirectly(opts, {
      server,
      serve: (request, toClient) => {
        direct.push(request.url);
        toClient.writeHead(204, []);
        toClient.end();
      },
    });
    // No timeout, or a busy machine could make a body late.
    server.on(connectionEventOf(server), (accepted: Socket) => {
      accepted.setTimeout(0).setTimeout = () => accepted;
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.address() as AddressInfo;
    const { socket } = await transport.dial(port);
    socket.write(put("whole"));
    await nextStatusLine(socket);
    // If node:http got this, it would take it for a new connection that sends no request, and respond with 408.
    socket.write("\r\n");
    for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
    for (const piece of [put("apart").replace("Length: 1", "Length: 4"), "v", "v"]) {
      socket.write(piece);
      for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
    }
    socket.write("v");
    await nextStatusLine(socket);
    socket.write(`GET /livez HTTP/1.1\r\n${HOST}\r\n`);
    await nextStatusLine(socket);
    expect(direct).toEqual(["/v1/kv/default/whole", "/v1/kv/default/apart"]);
    expect(byNodeHttp).toEqual(["/livez"]);
    socket.destroy();
    await once(server.close(), "close");
  });

  test("a client that pipelines reads until the node applies backpressure still gets every response in order", async () => {
    const value = new Uint8Array(10_000).fill(120);
    const readKeys: string[] = [];
    const node = await startApi({
      ...transport.modules,
      operations: {
        read: async ({ key }) => {
          readKeys.push(latin1Text(key));
          // The Content-Type echoes the key, which identifies the response.
          const content = { value, contentType: latin1Text(key), contentEncoding: undefined };
          const version = { ...WRITTEN.version, actor: parseActorId("a".repeat(24)), content };
          const found = { version: { ...version, expiresAt: undefined }, expired: false };
          return { ...found, siblings: [], context: undefined, quorum: WRITTEN.quorum };
        },
      },
    });
    api = node;
    const { socket } = await transport.dial(node.address.port);
    const keys: string[] = [];
    // Send until backpressure stops the node from reading, and then 50 more.
    while (keys.length - readKeys.length < 50) {
      keys.push(`k${keys.length}`);
      socket.write(`GET /v1/kv/default/${keys.at(-1)} HTTP/1.1\r\n${HOST}\r\n`);
      for (let turn = 0; turn < 20 && readKeys.length < keys.length; turn += 1) {
        await new Promise(setImmediate);
      }
    }
    socket.write(`GET /livez HTTP/1.1\r\n${HOST}Connection: close\r\n\r\n`);
    const types = [...(await text(socket)).matchAll(/^Content-Type: (k\d+)\r$/gm)];
    expect(types.map(([, key]) => key)).toEqual(keys);
  });

  test("a write with an invalid key gets a 400 before its body arrives", async () => {
    const { socket } = await open(transport);
    socket.write(put("%").slice(0, -1));
    expect(await nextStatusLine(socket)).toBe("HTTP/1.1 400 Bad Request");
    socket.destroy();
  });

  test("a client that half-closes before its body is complete gets a 400, and nothing is written", async () => {
    const { socket, startedWrites } = await open(transport);
    socket.end(put("a").slice(0, -1));
    expect(await text(socket)).toMatch(/^HTTP\/1.1 400 /);
    expect([...startedWrites.keys()]).toEqual([]);
  });

  test("the idle timeout does not interrupt an operation in flight", async () => {
    const { socket, waitForWrite } = await open(transport, { clientIdleTimeoutMs: 10 });
    socket.write(put("a"));
    const complete = await waitForWrite("a");
    // The actual idle timeout is one second longer than the advertised one.
    setTimeout(complete, 1_200);
    expect(await text(socket)).toMatch(/^HTTP\/1.1 204 /);
  });

  test("draining a node completes the write in flight, then closes the connection", async () => {
    const { node, socket, waitForWrite } = await open(transport);
    socket.write(put("a"));
    const complete = await waitForWrite("a");
    const drained = node.drain();
    complete();
    expect(await text(socket)).toMatch(/^HTTP\/1.1 204 /);
    await drained;
  });

  test("aborting a drain closes the connection without waiting for the write in flight", async () => {
    const { node, socket, waitForWrite } = await open(transport);
    socket.write(put("a"));
    await waitForWrite("a");
    const drained = node.drain();
    node.abort();
    expect(await text(socket)).toBe("");
    await drained;
  });

  test("a large body arrives intact when node:http takes over in the middle of it", async () => {
    const value = Array.from({ length: 40_000 }, (_, at) => at).join();
    const written: string[] = [];
    api = await startApi({
      ...transport.modules,
      operations: {
        write: async ({ content }) => {
          if (content !== undefined) written.push(latin1Text(content.value));
          return WRITTEN;
        },
      },
    });
    const { socket } = await transport.dial(api.address.port);
    socket.write(put("a"));
    socket.end(put("b").replace("1\r\n\r\nv", `${value.length}\r\n\r\n${value}`));
    await text(socket);
    expect(written).toEqual(["v", value]);
  });

  test("a corrupt TLS record closes the connection", async () => {
    const telemetry = new RecordingTelemetry();
    api = await startApi({ ...transport.modules, telemetry });
    const { socket, tcp } = await transport.dial(api.address.port);
    socket.on("error", () => {}).write(put("%"));
    await nextStatusLine(socket);
    expect(telemetry.gauge("clientConnections")).toBe(1);
    tcp.write(`\x17\x03\x03\x00\x20${"x".repeat(32)}`);
    await waitFor(
      "the node to close it",
      () => telemetry.gauge("clientConnections") === 0 || undefined,
    );
    socket.destroy();
  });
});

// Not over TLS, whose handshake has the same short timeout.
test("a node survives a connection reset that follows a 408", async () => {
  const { node, socket } = await open(TCP, { clientHeadersTimeoutMs: 20 });
  expect(await nextStatusLine(socket)).toMatch(/^HTTP\/1.1 408 /);
  socket.resetAndDestroy();
  await once(socket, "close");
  // Retried, because on a busy machine this request can also miss the 20 ms timeout.
  await waitFor("a later request to succeed", async () => {
    const response = await fetchFrom(node, "/v1/members", { method: "HEAD" }).catch(
      () => undefined,
    );
    return response?.status === 200 ? true : undefined;
  });
});
