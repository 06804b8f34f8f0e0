// The TCP proxies that inject network faults between nodes. Here n1 is the client and n2 the server.
import { once } from "node:events";
import { connect, createServer, Socket, type AddressInfo } from "node:net";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { Proxies } from "../../../../src/test-bench/links/proxies.ts";
import { waitFor } from "../../../support/processes/real-kv.ts";

const FORWARD = { from: "n1", to: "n2" };
const REVERSE = { from: "n2", to: "n1" };

/** One end of a connection, and all that has arrived there. */
class Connection {
  readonly socket: Socket;
  text = "";
  hasEnded = false;
  error: string | undefined;

  constructor(socket: Socket) {
    this.socket = socket;
    socket.setEncoding("utf8");
    socket.on("data", (text: string) => (this.text += text));
    socket.on("end", () => (this.hasEnded = true));
    socket.on("error", (error: NodeJS.ErrnoException) => (this.error = error.code));
  }

  async waitForText(text: string): Promise<void> {
    await waitFor(`'${text}' at one end`, () => (this.text === text ? true : undefined));
  }
}

let proxies: Proxies;
let close: (() => Promise<unknown> | void)[] = [];
/** What n2 has accepted, in order. */
let accepted: Connection[] = [];
let port = 0;

beforeEach(async () => {
  accepted = [];
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    accepted.push(new Connection(socket)),
  );
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  proxies = await Proxies.start(["n1", "n2", "n3"]);
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  // The address of the proxy through which n1 reaches n2.
  const dialled = proxies.placement.dial?.("n1", "n2", address) ?? "";
  port = Number(dialled.split(":")[1]);
  close = [
    () => new Promise((resolve) => server.close(resolve)),
    () => proxies[Symbol.asyncDispose](),
  ];
});

afterEach(async () => {
  for (const end of accepted) end.socket.destroy();
  for (const step of close.toReversed()) await step();
});

function dial(): Connection {
  const end = new Connection(connect({ port, host: "127.0.0.1", allowHalfOpen: true }));
  close.push(() => void end.socket.destroy());
  return end;
}

async function connected(): Promise<readonly [Connection, Connection]> {
  const before = accepted.length;
  const clientSide = dial();
  const serverSide = await waitFor("a connection at n2", () => accepted[before]);
  return [clientSide, serverSide];
}

describe("a fault-injection proxy between two nodes", () => {
  test("forwards all bytes and then the half-close, in both directions", async () => {
    const [clientSide, serverSide] = await connected();
    const payload = "x".repeat(3 * 1024 * 1024);
    clientSide.socket.end(payload);
    await serverSide.waitForText(payload);
    await waitFor("the end at n2", () => (serverSide.hasEnded ? true : undefined));
    expect(clientSide.hasEnded).toBe(false);
    serverSide.socket.end("bye");
    await clientSide.waitForText("bye");
    await waitFor("the end at n1", () => (clientSide.hasEnded ? true : undefined));
    expect([clientSide.text, clientSide.error, serverSide.error]).toEqual([
      "bye",
      undefined,
      undefined,
    ]);
  });

  test.each([
    ["forward", FORWARD, 0],
    ["reverse", REVERSE, 1],
  ] as const)(
    "buffers data while the %s direction is blocked, and delivers it afterwards",
    async (_, cut, blockedIndex) => {
      const ends = await connected();
      // `blocked` is the end whose outgoing data is held back. It still receives.
      const [blocked, unblocked] = [ends[blockedIndex], ends[1 - blockedIndex]];
      if (blocked === undefined || unblocked === undefined) throw new Error("expected two ends");
      proxies.cut(cut);
      blocked.socket.write("one ");
      blocked.socket.write("two");
      unblocked.socket.write("hello");
      await blocked.waitForText("hello");
      expect(unblocked.text).toBe("");
      proxies.restore(cut);
      await unblocked.waitForText("one two");
      expect(blocked.text).toBe("hello");
    },
  );

  test.each([
    ["all forward traffic", FORWARD, "everything"],
    ["all reverse traffic", REVERSE, "everything"],
    ["only connection attempts", FORWARD, "connects"],
  ] as const)("blocking %s delays new connections until the link heals", async (_, link, what) => {
    await connected();
    proxies.cut(link, what);
    const late = dial();
    late.socket.write("late");
    await once(late.socket, "connect");
    expect(accepted).toHaveLength(1);
    proxies.heal();
    const second = await waitFor("the second connection", () => accepted[1]);
    await second.waitForText("late");
  });

  test("blocking new connections in one direction affects neither the other direction nor open connections", async () => {
    proxies.cut(REVERSE, "connects");
    const [clientSide, serverSide] = await connected();
    proxies.cut(FORWARD, "connects");
    clientSide.socket.write("still there");
    await serverSide.waitForText("still there");
    expect(accepted).toHaveLength(1);
  });

  test("is unaffected by network partitions between other nodes", async () => {
    proxies.cut({ from: "n1", to: "n3" });
    proxies.cut({ from: "n3", to: "n1" });
    const [clientSide, serverSide] = await connected();
    clientSide.socket.write("hello");
    await serverSide.waitForText("hello");
    expect(serverSide.text).toBe("hello");
  });

  test("resets a connection that comes from a third node", async () => {
    const [own] = await connected();
    own.socket.write("GET / HTTP/1.1\r\nkv-peer-from: n1\r\n\r\n");
    const [thirdNode, serverSide] = await connected();
    thirdNode.socket.write("GET / HTTP/1.1\r\nkv-peer-from: n3\r\n\r\n");
    await waitFor("a reset at both ends", () =>
      thirdNode.error && serverSide.error ? true : undefined,
    );
    expect([serverSide.text, own.error]).toEqual(["", undefined]);
  });

  test("delays data by the configured time and preserves its order", async () => {
    const [clientSide, serverSide] = await connected();
    proxies.delay(FORWARD, 50);
    const sent = performance.now();
    clientSide.socket.write("slow ");
    await waitFor("the write to be flushed", () =>
      clientSide.socket.writableLength === 0 ? true : undefined,
    );
    await serverSide.waitForText("slow ");
    expect(performance.now() - sent).toBeGreaterThanOrEqual(50);
    // With the clock stopped, "held " is still in the proxy when the undelayed "fast" gets there.
    const now = vi.spyOn(performance, "now").mockReturnValue(performance.now());
    onTestFinished(() => void vi.restoreAllMocks());
    // The proxy's sockets are private, so watch the events of all sockets.
    const emit = vi.spyOn(Socket.prototype, "emit");
    const sendToProxy = async (text: string): Promise<void> => {
      clientSide.socket.write(text);
      const isChunk = ([event, bytes]: unknown[]) => event === "data" && String(bytes) === text;
      await waitFor(`'${text}' at the proxy`, () => emit.mock.calls.find(isChunk));
    };
    await sendToProxy("held ");
    proxies.delay(FORWARD, 0);
    await sendToProxy("fast");
    expect(serverSide.text).toBe("slow ");
    now.mockRestore();
    await serverSide.waitForText("slow held fast");
  });

  test("a reset reaches both ends, and new connections still work", async () => {
    const [clientSide, serverSide] = await connected();
    proxies.reset(REVERSE);
    await waitFor("a reset at both ends", () =>
      clientSide.error && serverSide.error ? true : undefined,
    );
    expect([clientSide.error, serverSide.error]).toEqual(["ECONNRESET", "ECONNRESET"]);
    await connected();
  });

  test("resets the connection if the target is not listening", async () => {
    proxies.placement.dial?.("n1", "n2", "127.0.0.1:1");
    const clientSide = dial();
    await waitFor("an error", () => clientSide.error);
    expect(clientSide.error).toBe("ECONNRESET");
  });

  test("cutting a link to an unknown node throws", () => {
    expect(() => proxies.cut({ from: "n1", to: "n9" })).toThrow("there is no link n1 → n9");
  });
});
