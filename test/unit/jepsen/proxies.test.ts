// The TCP proxies that inject network faults between nodes. Here n1 is the client and n2 the server.
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { Proxies } from "../../../src/harness/links/proxies.ts";
import { waitFor } from "../../support/processes/real-kv.ts";

const FORWARD = { from: "n1", to: "n2" };
const REVERSE = { from: "n2", to: "n1" };

/** One end of a connection, and all that has arrived there. */
class End {
  readonly socket: Socket;
  text = "";
  isOver = false;
  error: string | undefined;

  constructor(socket: Socket) {
    this.socket = socket;
    socket.setEncoding("utf8");
    socket.on("data", (text: string) => (this.text += text));
    socket.on("end", () => (this.isOver = true));
    socket.on("error", (error: NodeJS.ErrnoException) => (this.error = error.code));
  }

  async hears(text: string): Promise<void> {
    await waitFor(`'${text}' at one end`, () => (this.text === text ? true : undefined));
  }
}

let proxies: Proxies;
let close: (() => Promise<unknown> | void)[] = [];
/** What n2 has accepted, in order. */
let accepted: End[] = [];
let port = 0;

beforeEach(async () => {
  accepted = [];
  const server = createServer({ allowHalfOpen: true }, (socket) => accepted.push(new End(socket)));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  proxies = await Proxies.start(["n1", "n2", "n3"]);
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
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

function dial(): End {
  const end = new End(connect({ port, host: "127.0.0.1", allowHalfOpen: true }));
  close.push(() => void end.socket.destroy());
  return end;
}

async function connected(): Promise<readonly [End, End]> {
  const before = accepted.length;
  const near = dial();
  const far = await waitFor("a connection at n2", () => accepted[before]);
  return [near, far];
}

describe("a proxied link", () => {
  test("forwards all bytes and then the half-close, in both directions", async () => {
    const [near, far] = await connected();
    const much = "x".repeat(3 * 1024 * 1024);
    near.socket.end(much);
    await far.hears(much);
    await waitFor("the end at n2", () => (far.isOver ? true : undefined));
    expect(near.isOver).toBe(false);
    far.socket.end("bye");
    await near.hears("bye");
    await waitFor("the end at n1", () => (near.isOver ? true : undefined));
    expect([near.text, near.error, far.error]).toEqual(["bye", undefined, undefined]);
  });

  test.each([
    ["forward", FORWARD, 0],
    ["reverse", REVERSE, 1],
  ] as const)(
    "a cut in the %s direction buffers that direction's data until it is restored",
    async (_, cut, mute) => {
      const ends = await connected();
      const [silenced, heard] = [ends[mute], ends[1 - mute]];
      if (silenced === undefined || heard === undefined) throw new Error("there are two ends");
      proxies.cut(cut);
      silenced.socket.write("one ");
      silenced.socket.write("two");
      heard.socket.write("hello");
      await silenced.hears("hello");
      expect(heard.text).toBe("");
      proxies.restore(cut);
      await heard.hears("one two");
      expect(silenced.text).toBe("hello");
    },
  );

  test.each([
    ["all forward traffic", FORWARD, "everything"],
    ["all reverse traffic", REVERSE, "everything"],
    ["connects", FORWARD, "connects"],
  ] as const)("blocking %s delays new connections until the link heals", async (_, link, what) => {
    await connected();
    proxies.cut(link, what);
    const late = dial();
    late.socket.write("late");
    await once(late.socket, "connect");
    expect(accepted).toHaveLength(1);
    proxies.heal();
    const second = await waitFor("the second connection", () => accepted[1]);
    await second.hears("late");
  });

  test("blocking connects affects neither the other direction nor open connections", async () => {
    proxies.cut(REVERSE, "connects");
    const [near, far] = await connected();
    proxies.cut(FORWARD, "connects");
    near.socket.write("still there");
    await far.hears("still there");
    expect(accepted).toHaveLength(1);
  });

  test("is unaffected by cuts between other nodes", async () => {
    proxies.cut({ from: "n1", to: "n3" });
    proxies.cut({ from: "n3", to: "n1" });
    const [near, far] = await connected();
    near.socket.write("hello");
    await far.hears("hello");
    expect(far.text).toBe("hello");
  });

  test("resets a connection from a third node that has learned its address", async () => {
    const [own] = await connected();
    own.socket.write("GET / HTTP/1.1\r\nkv-peer-from: n1\r\n\r\n");
    const [strange, far] = await connected();
    strange.socket.write("GET / HTTP/1.1\r\nkv-peer-from: n3\r\n\r\n");
    await waitFor("both ends to hear", () => (strange.error && far.error ? true : undefined));
    expect([far.text, own.error]).toEqual(["", undefined]);
  });

  test("delays data by the configured time and preserves its order", async () => {
    const [near, far] = await connected();
    proxies.delay(FORWARD, 50);
    const sent = performance.now();
    near.socket.write("slow ");
    await waitFor("the proxy to have it", () =>
      near.socket.writableLength === 0 ? true : undefined,
    );
    await far.hears("slow ");
    expect(performance.now() - sent).toBeGreaterThanOrEqual(50);
    proxies.delay(FORWARD, 0);
    near.socket.write("fast");
    await far.hears("slow fast");
  });

  test("a reset reaches both ends, and new connections still work", async () => {
    const [near, far] = await connected();
    proxies.reset(REVERSE);
    await waitFor("both ends to hear", () => (near.error && far.error ? true : undefined));
    expect([near.error, far.error]).toEqual(["ECONNRESET", "ECONNRESET"]);
    await connected();
  });

  test("resets the connection if the target is not listening", async () => {
    proxies.placement.dial?.("n1", "n2", "127.0.0.1:1");
    const near = dial();
    await waitFor("an error", () => near.error);
    expect(near.error).toBe("ECONNRESET");
  });

  test("cutting a link to an unknown node throws", () => {
    expect(() => proxies.cut({ from: "n1", to: "n9" })).toThrow("there is no link n1 → n9");
  });
});
