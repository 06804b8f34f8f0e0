import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { untilReadable } from "../../../../src/node/http/handshakes.ts";

const HOUR_MS = 3_600_000;

test.each([
  {
    client: "sends",
    act: (socket: Socket) => socket.write("hello"),
    waitMs: HOUR_MS,
    isOpen: true,
  },
  { client: "closes", act: (socket: Socket) => socket.end(), waitMs: HOUR_MS, isOpen: false },
  { client: "stays silent", act: () => {}, waitMs: 10, isOpen: false },
])("a new connection is open only if its first bytes arrive: the client $client", async (row) => {
  const server = createServer({ pauseOnConnect: true }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  const [socket] = (await once(server, "connection")) as [Socket];
  onTestFinished(() => void socket.destroy());
  row.act(client);
  const isOpen = await new Promise((resolve) => {
    untilReadable(socket, row.waitMs, resolve);
  });
  expect([isOpen, socket.destroyed]).toEqual([row.isOpen, !row.isOpen]);
  expect(socket.readableLength).toBe(row.isOpen ? "hello".length : 0);
});
