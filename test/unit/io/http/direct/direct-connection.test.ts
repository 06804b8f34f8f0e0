import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { text } from "node:stream/consumers";
import { afterEach, expect, test } from "vitest";
import { latin1Text } from "../../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../../src/core/ids.ts";
import { readDirectly } from "../../../../../src/node/io/http/direct/direct-connection.ts";
import type { HttpApi, HttpApiOptions } from "../../../../../src/node/io/http/http-api.ts";
import type { WriteResult } from "../../../../../src/ports/operations.ts";
import { openApi } from "../api.ts";

const HOST = "Host: n1\r\n";
const WRITTEN: WriteResult = {
  version: { stamp: timestampOfMs(5), writeId: parseWriteId("w") },
  context: undefined,
  quorum: { needed: 2, acked: 2, epoch: 1 },
};
const put = (key: string): string =>
  `PUT /v1/kv/default/${key} HTTP/1.1\r\n${HOST}Content-Length: 1\r\n\r\nv`;

let api: HttpApi | undefined;
afterEach(() => api?.drain());

/** A node whose writes end when they are told to. */
async function open(options: Partial<HttpApiOptions> = {}) {
  const begun = new Map<string, () => void>();
  const node = await openApi({
    options,
    operations: {
      write: ({ key }) =>
        new Promise((resolve) => begun.set(latin1Text(key), () => resolve(WRITTEN))),
    },
  });
  api = node;
  const socket = connect({ port: node.address.port, host: node.address.host, noDelay: true });
  /** @returns what ends the write */
  const writeOf = async (key: string): Promise<() => void> => {
    for (;;) {
      const end = begun.get(key);
      if (end !== undefined) return end;
      await new Promise(setImmediate);
    }
  };
  return { node, socket, begun, writeOf };
}

const answer = async (socket: Socket): Promise<string> => {
  const [bytes] = (await once(socket, "data")) as [Buffer];
  return String(bytes).split("\r\n", 1)[0] ?? "";
};

test("a write that is sent before the one before it is answered waits for that answer", async () => {
  const { socket, begun, writeOf } = await open();
  socket.write(put("a"));
  const endFirst = await writeOf("a");
  socket.write(put("b"));
  socket.write(put("c"));
  for (let turn = 0; turn < 20; turn += 1) await new Promise(setImmediate);
  expect([...begun.keys()]).toEqual(["a"]);
  endFirst();
  expect(await answer(socket)).toBe("HTTP/1.1 204 No Content");
  (await writeOf("b"))();
  expect(await answer(socket)).toBe("HTTP/1.1 204 No Content");
  (await writeOf("c"))();
  expect(await answer(socket)).toBe("HTTP/1.1 204 No Content");
  socket.destroy();
});

test.each([
  ["another write", put("b"), "204"],
  ["no request", "\x16\x03\x01\r\n\r\n", "400"],
])("%s and the end of what a client sends wait for the write under way", async (_, rest, next) => {
  const { socket, begun, writeOf } = await open();
  socket.write(put("a"));
  const end = await writeOf("a");
  socket.end(rest, "latin1");
  for (let turn = 0; turn < 20; turn += 1) await new Promise(setImmediate);
  expect([...begun.keys()]).toEqual(["a"]);
  end();
  if (next === "204") (await writeOf("b"))();
  expect((await text(socket)).match(/(?<=^HTTP\/1.1 )\d+/gm)).toEqual(["204", next]);
});

test("a value may come right behind its head, in a piece of its own", async () => {
  const { socket, writeOf } = await open();
  for (const key of ["a", "b"]) {
    const bytes = put(key);
    socket.write(bytes.slice(0, -1));
    for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
    socket.write(bytes.slice(-1));
    (await writeOf(key))();
    expect(await answer(socket)).toBe("HTTP/1.1 204 No Content");
  }
  socket.destroy();
});

test("requests for keys never reach node:http, in one piece, with the value apart or after a stray CRLF", async () => {
  const byNodeHttp: string[] = [];
  const direct: string[] = [];
  const server = createServer((request, response) => {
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
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const socket = connect({ port, host: "127.0.0.1", noDelay: true });
  socket.write(put("whole"));
  await answer(socket);
  // If node:http got this, it would take it for a new connection that sends no request, and respond with 408.
  socket.write("\r\n");
  for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
  socket.write(put("apart").slice(0, -1));
  for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
  socket.write("v");
  await answer(socket);
  socket.write(`GET /livez HTTP/1.1\r\n${HOST}\r\n`);
  await answer(socket);
  expect(direct).toEqual(["/v1/kv/default/whole", "/v1/kv/default/apart"]);
  expect(byNodeHttp).toEqual(["/livez"]);
  socket.destroy();
  await once(server.close(), "close");
});

test("a client that reads late gets every answer, in order", async () => {
  const value = new Uint8Array(10_000).fill(120);
  const asked: string[] = [];
  const node = await openApi({
    operations: {
      read: async ({ key }) => {
        asked.push(latin1Text(key));
        const content = { value, contentType: latin1Text(key), contentEncoding: undefined };
        const version = { ...WRITTEN.version, actor: parseActorId("a".repeat(24)), content };
        const found = { version: { ...version, expiresAt: undefined }, expired: false };
        return { ...found, siblings: [], context: undefined, quorum: WRITTEN.quorum };
      },
    },
  });
  api = node;
  const socket = connect({ port: node.address.port, host: node.address.host, noDelay: true });
  const keys: string[] = [];
  // Until the node no longer reads, because its answers are not taken, and a few more.
  while (keys.length - asked.length < 50) {
    keys.push(`k${keys.length}`);
    socket.write(`GET /v1/kv/default/${keys.at(-1)} HTTP/1.1\r\n${HOST}\r\n`);
    for (let turn = 0; turn < 20 && asked.length < keys.length; turn += 1) {
      await new Promise(setImmediate);
    }
  }
  socket.write(`GET /livez HTTP/1.1\r\n${HOST}Connection: close\r\n\r\n`);
  const types = [...(await text(socket)).matchAll(/^Content-Type: (k\d+)\r$/gm)];
  expect(types.map(([, key]) => key)).toEqual(keys);
});

test("a write whose value does not come is refused by its head", async () => {
  const { socket } = await open();
  socket.write(put("%").slice(0, -1));
  expect(await answer(socket)).toBe("HTTP/1.1 400 Bad Request");
  socket.destroy();
});

test("a client that ends in the middle of a value is told so, and writes nothing", async () => {
  const { socket, begun } = await open();
  socket.end(put("a").slice(0, -1));
  expect(await text(socket)).toMatch(/^HTTP\/1.1 400 /);
  expect([...begun.keys()]).toEqual([]);
});

test("an operation may take longer than a connection may be idle", async () => {
  const { socket, writeOf } = await open({ clientIdleTimeoutMs: 10 });
  socket.write(put("a"));
  const end = await writeOf("a");
  // A second more than what clients are told.
  setTimeout(end, 1_200);
  expect(await text(socket)).toMatch(/^HTTP\/1.1 204 /);
});

test("a node that drains answers the write under way, and ends its connection", async () => {
  const { node, socket, writeOf } = await open();
  socket.write(put("a"));
  const end = await writeOf("a");
  const drained = node.drain();
  end();
  expect(await text(socket)).toMatch(/^HTTP\/1.1 204 /);
  await drained;
});

test("a node that is told to end does not wait for a write under way", async () => {
  const { node, socket, writeOf } = await open();
  socket.write(put("a"));
  await writeOf("a");
  const drained = node.drain();
  node.abort();
  expect(await text(socket)).toBe("");
  await drained;
});

test("a client that asked for nothing, was told so and resets its connection does no harm", async () => {
  const { socket } = await open({ clientHeadersTimeoutMs: 20 });
  expect(await answer(socket)).toMatch(/^HTTP\/1.1 408 /);
  socket.resetAndDestroy();
  await once(socket, "close");
});
