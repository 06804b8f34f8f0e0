import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { describe, expect, test } from "vitest";
import { utf8, utf8Text } from "../../../src/core/encoding/bytes.ts";
import { parseNodeId } from "../../../src/core/ids.ts";
import { NOT_IN_FLIGHT } from "../../../src/core/limits/in-flight.ts";
import { payloadBytesMax } from "../../../src/core/messages/request.ts";
import { sleep } from "../../../src/ports/clock.ts";
import type { RequestHandler } from "../../../src/ports/transport.ts";
import type { PeerTransport } from "../../../src/node/io/peer/peer-transport.ts";
import { drain } from "../../support/virtual/virtual-cluster.ts";
import {
  ask,
  connected,
  echo,
  ECHOED,
  echoOf,
  membersOnLoopback,
  ONE,
  openPeer,
  pair,
  reasonOf,
  rerouted,
  TWO,
  until,
  VALUE_BYTES_MAX,
} from "../support/peers.ts";
import {
  frame,
  framed,
  frameHeader,
  hello,
  openFakePeer,
  RawDialler,
  requestText,
  upgradeText,
} from "../support/raw-peer.ts";
import { tickClock } from "../support/tick-clock.ts";

const MiB = 1024 * 1024;
const PAYLOAD_BYTES_MAX = payloadBytesMax(VALUE_BYTES_MAX);

async function closes(transport: PeerTransport): Promise<boolean> {
  let closed = false;
  const closing = transport.close().then(() => {
    closed = true;
  });
  await until("the node is closed", () => closed);
  await closing;
  return closed;
}

describe("a peer port lives through what strangers and broken peers send", () => {
  const BROKEN: readonly (readonly [string, Buffer])[] = [
    ["a frame far over the bound", frameHeader(2 ** 31)],
    ["a frame one byte over the bound", frameHeader(PAYLOAD_BYTES_MAX + 1)],
    ["a frame too short for a correlation", framed(Buffer.from([1, 2]))],
    ["a frame of no bytes", framed(Buffer.alloc(0))],
    ["a damaged frame", damagedFrame()],
    ["text", Buffer.from("GET / HTTP/1.1\r\nHost: x\r\n\r\n")],
  ];

  test.each(BROKEN)("%s closes that connection and no other", async (_name, bytes) => {
    const three = parseNodeId("n3");
    const members = await membersOnLoopback([ONE, TWO, three]);
    const [one, two] = members;
    if (one === undefined || two === undefined) throw new Error("three members were asked for");
    await using _two = await openPeer(two, members, { handler: echo });
    await using dialler = await openPeer(one, members);
    await connected(dialler.transport, TWO);
    using raw = await RawDialler.open(two.address);
    expect((await raw.shakeHands(hello(three, TWO, members), undefined)).status).toBe(101);
    raw.socket.write(bytes);
    await until("the connection is closed", () => raw.closed);
    expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
    expect(dialler.telemetry.count("peerConnections", TWO, "lost")).toBe(0);
  });

  test.each(BROKEN)(
    "%s in an answer ends the requests of that connection",
    async (_name, bytes) => {
      const { members, one } = await pair();
      await using fake = await openFakePeer({
        serve: (socket) => socket.once("data", () => socket.write(bytes)),
      });
      await using dialler = await openPeer(one, rerouted(members, TWO, fake.address));
      await connected(dialler.transport, TWO);
      const replies = ask(dialler.transport, TWO, "hello");
      await until("it is answered", () => replies.length > 0);
      expect(replies).toEqual([{ kind: "unknown", reason: "connection-lost" }]);
      await connected(dialler.transport, TWO);
    },
  );

  test("a payload as large as the bound is taken, and so is its answer", async () => {
    const { members, one, two } = await pair();
    await using _two = await openPeer(two, members, { handler: echo });
    await using dialler = await openPeer(one, members);
    await connected(dialler.transport, TWO);
    const replies = ask(dialler.transport, TWO, new Uint8Array(PAYLOAD_BYTES_MAX).fill(7));
    await until("it is answered", () => replies.length > 0);
    expect(replies[0]).toMatchObject({ kind: "payload" });
    const [reply] = replies;
    expect(reply?.kind === "payload" && reply.payload.byteLength).toBe(PAYLOAD_BYTES_MAX);
  });

  test("whoever sends a frame for a long time hears meanwhile that it is arriving", async () => {
    const { members, one, two } = await pair();
    await using _two = await openPeer(two, members, { handler: echo });
    using raw = await RawDialler.open(two.address);
    expect((await raw.shakeHands(hello(one.id, TWO, members), undefined)).status).toBe(101);
    const long = frame(1, new Uint8Array(50_000).fill(7));
    let at = 0;
    await until("there is a sign of life", () => {
      raw.socket.write(long.subarray(at, at + 10));
      at += 10;
      return raw.received.length > 0;
    });
    expect(at).toBeLessThan(long.length);
    expect(raw.received.readUInt32BE(8)).toBe(NOT_IN_FLIGHT);
    raw.socket.write(long.subarray(at));
    await until("it is answered", () => raw.received.length >= long.length);
  });

  test("a burst of large answers leaves piece by piece, and no more requests are taken than can be answered", async () => {
    const { members, one, two } = await pair();
    let asked = 0;
    const value = new Uint8Array(MiB).fill(7);
    const handler: RequestHandler = (_, answer) => {
      asked += 1;
      answer((writer) => writer.bytes(value));
    };
    await using _two = await openPeer(two, members, { handler });
    using raw = await RawDialler.open(two.address);
    expect((await raw.shakeHands(hello(one.id, TWO, members), undefined)).status).toBe(101);
    raw.socket.pause();
    const request = frame(1, utf8("give"));
    raw.socket.write(Buffer.concat(Array.from({ length: 300 }, () => request)));
    await until("it is asked", () => asked > 0);
    await drain();
    expect(asked).toBeLessThan(100);
    raw.socket.removeAllListeners("data").resume();
    await until("all are answered", () => asked === 300);
  });

  test("answers to requests that were never sent are ignored", async () => {
    const { members, one } = await pair();
    await using fake = await openFakePeer({
      serve: (socket) =>
        socket.on("data", (chunk: Buffer) => {
          const correlation = chunk.readUInt32BE(8);
          socket.write(
            Buffer.concat([
              frame((correlation + 7) >>> 0, utf8("a stranger's")),
              frame(correlation, utf8("yours")),
              frame(correlation, utf8("yours again")),
            ]),
          );
        }),
    });
    await using dialler = await openPeer(one, rerouted(members, TWO, fake.address));
    await connected(dialler.transport, TWO);
    const replies = ask(dialler.transport, TWO, "hello");
    await until("it is answered", () => replies.length > 0);
    expect(await echoOf(dialler.transport, TWO)).toBe("yours");
    expect(replies.map((reply) => reply.kind === "payload" && utf8Text(reply.payload))).toEqual([
      "yours",
    ]);
  });

  test("a message that the handler cannot stand costs its connection, not the node", async () => {
    const { members, one, two } = await pair();
    const handler: RequestHandler = (payload, answer) => {
      if (utf8Text(payload) === "poison") throw new Error("a bug in the handler");
      answer((writer) => writer.bytes(payload));
    };
    await using _two = await openPeer(two, members, { handler });
    await using dialler = await openPeer(one, members);
    await connected(dialler.transport, TWO);
    const replies = ask(dialler.transport, TWO, "poison");
    await until("it is answered", () => replies.length > 0);
    expect(replies).toEqual([{ kind: "unknown", reason: "connection-lost" }]);
    await connected(dialler.transport, TWO);
    expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
  });

  const STRANGE: readonly (readonly [string, string | Buffer])[] = [
    ["a request for another path", requestText({}, "/metrics")],
    ["a request without a hello", requestText({})],
    ["an upgrade without a hello", upgradeText({})],
    ["an upgrade to something else", requestText({ Connection: "Upgrade", Upgrade: "websocket" })],
    ["noise", Buffer.from(Array.from({ length: 4_096 }, (_, i) => (i * 89 + 3) & 0xff))],
    ["half a request", "GET /peer HTTP/1.1\r\nkv-peer-fr"],
    ["headers without end", `GET /peer HTTP/1.1\r\n${"x-filler: 1234567890\r\n".repeat(1_000)}`],
  ];

  describe.each(STRANGE)("%s", (_name, bytes) => {
    test.each(["keeps its end open", "closes its end", "resets the connection"])(
      "and the stranger %s: the node goes on and can be closed",
      async (then) => {
        const { members, one, two } = await pair();
        const listener = await openPeer(two, members, { handler: echo });
        await using dialler = await openPeer(one, members);
        await connected(dialler.transport, TWO);
        using raw = await RawDialler.open(two.address);
        await new Promise((resolve) => raw.socket.write(bytes, resolve));
        if (then === "closes its end") raw.socket.end();
        if (then === "resets the connection") raw.socket.resetAndDestroy();
        expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
        expect(await closes(listener.transport)).toBe(true);
      },
    );
  });

  test("a stranger who connects and says nothing does not keep the node from closing", async () => {
    const { members, two } = await pair();
    const listener = await openPeer(two, members);
    const socket = connect(two.address.port, two.address.host);
    socket.on("error", () => {});
    await once(socket, "connect");
    try {
      expect(await closes(listener.transport)).toBe(true);
    } finally {
      socket.destroy();
    }
  });
});

describe("connections", () => {
  test("a silent peer loses its connection after peerSilenceMs: open requests become unknown", async () => {
    const { members, one } = await pair();
    await using mute = await openFakePeer({ serve: (socket) => socket.resume() });
    await using dialler = await openPeer(one, rerouted(members, TWO, mute.address), {
      peerSilenceMs: 150,
    });
    await connected(dialler.transport, TWO);
    const asked = [1, 2, 3].map((i) => ask(dialler.transport, TWO, `request ${i}`));
    await until("all are answered", () => asked.every((replies) => replies.length > 0));
    for (const replies of asked) {
      expect(replies).toEqual([{ kind: "unknown", reason: "connection-lost" }]);
    }
    await until("the connection is closed", () => mute.sockets[0]?.destroyed === true);
    expect(dialler.telemetry.count("peerConnections", TWO, "lost")).toBe(1);
    const warnings = dialler.telemetry.lines.filter(({ level }) => level === "warn");
    expect(warnings.map(({ fields }) => fields["reason"])).toContain(
      "no response for 150 ms with requests in flight",
    );
  });

  test("a peer is not silent while its answer comes, however long that takes", async () => {
    const { members, one } = await pair();
    const dribble = async (socket: Socket, answer: Buffer): Promise<void> => {
      for (const byte of answer) {
        socket.write(Buffer.of(byte));
        await sleep(tickClock, 30);
      }
    };
    await using slow = await openFakePeer({
      serve: (socket) => void socket.once("data", (asked: Buffer) => void dribble(socket, asked)),
    });
    await using dialler = await openPeer(one, rerouted(members, TWO, slow.address), {
      peerSilenceMs: 300,
    });
    await connected(dialler.transport, TWO);
    const replies = ask(dialler.transport, TWO, "a question of some length");
    await until("it is answered", () => replies.length > 0);
    expect(replies).toMatchObject([{ kind: "payload" }]);
  });

  test("a peer without requests open may be silent for as long as it likes", async () => {
    const { members, one } = await pair();
    await using fake = await openFakePeer({ serve: answerAll });
    await using dialler = await openPeer(one, rerouted(members, TWO, fake.address), {
      peerSilenceMs: 40,
    });
    await connected(dialler.transport, TWO);
    expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
    const quietUntil = tickClock.now() + 200;
    await until("it was quiet", () => tickClock.now() > quietUntil);
    expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
    expect(fake.sockets).toHaveLength(1);
  });

  test("300 messages sent in one tick leave in one write, 300 answers too", async () => {
    const { members, one, two } = await pair();
    using writes = countWrites();
    await using listener = await openPeer(two, members, { handler: echo });
    await using dialler = await openPeer(one, members);
    await connected(dialler.transport, TWO);
    await connected(listener.transport, ONE);
    writes.byLocalPort.clear();
    const asked = Array.from({ length: 300 }, (_, i) => ask(dialler.transport, TWO, `${i}`));
    await until("all are answered", () => asked.every((replies) => replies.length > 0));
    const { port } = two.address;
    const counts = [...writes.byLocalPort].toSorted(([a], [b]) => +(a === port) - +(b === port));
    expect(counts).toEqual([
      [expect.any(Number), 1],
      [port, 1],
    ]);
  });

  test("with peerQueueBytesMax queued the next is not-sent and counted", async () => {
    const { members, one } = await pair();
    await using stuck = await openFakePeer({ serve: (socket) => socket.pause() });
    await using dialler = await openPeer(one, rerouted(members, TWO, stuck.address), {
      peerQueueBytesMax: 2 * 1024 * 1024,
      peerSilenceMs: 60_000,
    });
    await connected(dialler.transport, TWO);
    const payload = new Uint8Array(512 * 1024);
    // A peer that does not read: what the system does not take stays queued, and the bound holds.
    let refused = false;
    await until("the queue is full for good", () => {
      refused = ask(dialler.transport, TWO, payload)[0]?.kind === "not-sent";
      return refused && dialler.telemetry.count("refused", "peerQueueBytesMax") > 20;
    });
    expect(dialler.transport.peerState(TWO).kind).toBe("connected");
  });

  test("a small request passes the large ones that wait; these end as not-sent with the connection", async () => {
    const { members, one } = await pair();
    await using slow = await openFakePeer({ serve: (socket) => socket.pause() });
    await using dialler = await openPeer(one, rerouted(members, TWO, slow.address), {
      peerSilenceMs: 60_000,
    });
    await connected(dialler.transport, TWO);
    // Far more than the system's own buffers take.
    const large = Array.from({ length: 60 }, () => ask(dialler.transport, TWO, Buffer.alloc(MiB)));
    await turnsOfTheEventLoop(8);
    ask(dialler.transport, TWO, "small");
    const [socket] = slow.sockets;
    let before = 0;
    socket?.on("data", (chunk: Buffer) => {
      if (chunk.includes("small")) socket.destroy();
      else before += chunk.length;
    });
    socket?.resume();
    await until("the small one has arrived", () => socket?.destroyed === true);
    expect(before).toBeLessThan((large.length / 2) * MiB);
    await until("all are answered", () => large.every((replies) => replies.length === 1));
    const kinds = large.map(([reply]) => reply?.kind);
    expect([kinds[0], kinds.at(-1)]).toEqual(["unknown", "not-sent"]);
  });

  test("of the large requests that a dead connection does not take, only the first is unknown", async () => {
    const { members, one } = await pair();
    await using dying = await openFakePeer({ serve: (socket) => socket.resume() });
    await using dialler = await openPeer(one, rerouted(members, TWO, dying.address));
    await connected(dialler.transport, TWO);
    await until("the peer has its end", () => dying.sockets.length === 1);
    dying.sockets[0]?.resetAndDestroy();
    // In the same turn of the event loop, so writing shows the end before reading does.
    const large = [1, 2, 3].map(() => ask(dialler.transport, TWO, Buffer.alloc(MiB)));
    await until("all are answered", () => large.every((replies) => replies.length === 1));
    const kinds = large.map(([reply]) => reply?.kind);
    expect(kinds).toEqual(["unknown", "not-sent", "not-sent"]);
  });

  test("a peer that takes no answers is not given more and more of them", async () => {
    const { members, two } = await pair();
    const answer = new Uint8Array(VALUE_BYTES_MAX);
    let answered = 0;
    await using _two = await openPeer(two, members, {
      peerQueueBytesMax: 2 * VALUE_BYTES_MAX,
      handler: (_payload, send) => {
        answered += 1;
        send((writer) => writer.bytes(answer));
      },
    });
    using greedy = await RawDialler.open(two.address);
    await greedy.shakeHands(hello(ONE, TWO, members), undefined);
    greedy.socket.pause();
    // Far more than the queue and the system's own buffers together.
    const requests = 200;
    let asked = 0;
    await until("all are asked, or it is cut off", () => {
      asked += 1;
      if (asked <= requests) greedy.socket.write(frame(asked, utf8("more")));
      return greedy.closed || answered === requests || asked === 2 * requests;
    });
    expect(answered).toBeLessThan(requests);
  });

  test("bytes that wait for a slow peer stay what they were while more are sent", async () => {
    const { members, one } = await pair();
    const received: Buffer[] = [];
    await using slow = await openFakePeer({ serve: (socket) => socket.pause() });
    await using dialler = await openPeer(one, rerouted(members, TWO, slow.address), {
      peerSilenceMs: 60_000,
    });
    await connected(dialler.transport, TWO);
    const payloads = Array.from({ length: 300 }, (_, i) => Buffer.alloc(40_000, i % 251));
    for (const payload of payloads) {
      ask(dialler.transport, TWO, payload);
      await turnsOfTheEventLoop(8);
    }
    const [socket] = slow.sockets;
    socket?.on("data", (chunk: Buffer) => received.push(chunk));
    socket?.resume();
    const expected = Buffer.concat(payloads.map((payload, i) => frame(i, payload)));
    const arrived = () => received.reduce((sum, { byteLength }) => sum + byteLength, 0);
    await until("all have arrived", () => arrived() === expected.byteLength);
    expect(Buffer.compare(Buffer.concat(received), expected)).toBe(0);
  });

  test("of two connections of one peer the later one counts", async () => {
    const { members, two } = await pair();
    await using _two = await openPeer(two, members, { handler: echo });
    const headers = hello(ONE, TWO, members);
    using first = await RawDialler.open(two.address);
    await first.shakeHands(headers, undefined);
    using second = await RawDialler.open(two.address);
    await second.shakeHands(headers, undefined);
    await until("the first is closed", () => first.closed);
    second.socket.write(frame(9, utf8("hello")));
    await until("it is answered", () => second.received.byteLength > 0);
    expect(second.received).toEqual(frame(9, utf8("hello")));
  });

  test("frames may arrive in any pieces", async () => {
    const { members, two } = await pair();
    await using _two = await openPeer(two, members, { handler: echo });
    using raw = await RawDialler.open(two.address);
    raw.socket.setNoDelay(true);
    await raw.shakeHands(hello(ONE, TWO, members), undefined);
    const sent = Buffer.concat([3, 1, 4, 1, 5].map((n, i) => frame(i, Buffer.alloc(n * 7, n))));
    for (const byte of sent)
      await new Promise((resolve) => raw.socket.write(Buffer.of(byte), resolve));
    await until("all are answered", () => raw.received.byteLength === sent.byteLength);
    expect(raw.received).toEqual(sent);
  });

  test("whoever is dialled by a peer dials back at once, whatever its own pause", async () => {
    const { members, one, two } = await pair();
    await using early = await openPeer(one, members, { peerReconnectDelayMs: 60_000 });
    await until("it has failed", () => reasonOf(early.transport, TWO).includes("ECONNREFUSED"));
    await using late = await openPeer(two, members, { handler: echo });
    await connected(late.transport, ONE);
    await connected(early.transport, TWO);
    expect(await echoOf(early.transport, TWO)).toBe(ECHOED);
  });

  test("a peer that is refused again and again for one reason is logged once", async () => {
    const { members, one, two } = await pair();
    await using listener = await openPeer(two, members, { secret: "right" });
    await using dialler = await openPeer(one, members, { secret: "guess" });
    const dials = () => dialler.telemetry.count("peerConnections", TWO, "failed");
    await until("it has tried four times", () => dials() >= 4);
    const refusals = listener.telemetry.lines.filter(({ message }) => message === "peer refused");
    expect(refusals).toHaveLength(1);
  });

  test("whoever goes by a member's name and is refused for ever new reasons does not fill the log", async () => {
    const { members, two } = await pair();
    await using listener = await openPeer(two, members);
    const begun = tickClock.now();
    for (let i = 0; i < 20; i++) {
      using raw = await RawDialler.open(two.address);
      const said = { ...hello(ONE, TWO, members), "kv-peer-cluster": `cluster-${i}` };
      expect((await raw.upgrade(said, "no proof")).status).toBe(403);
    }
    const seconds = Math.ceil((tickClock.now() - begun) / 1_000);
    const refusals = listener.telemetry.lines.filter(({ message }) => message === "peer refused");
    expect(refusals.length).toBeLessThanOrEqual(seconds);
  });

  test("the secret is neither logged nor part of a reason", async () => {
    const { members, one, two } = await pair();
    await using listener = await openPeer(two, members, { secret: "swordfish" });
    await using dialler = await openPeer(one, members, { secret: "sunflower" });
    await until("it is refused", () => /secret/.test(reasonOf(dialler.transport, TWO)));
    const told = JSON.stringify([listener.telemetry.lines, dialler.telemetry.lines]);
    expect(told).toContain("refused");
    expect(told).not.toMatch(/swordfish|sunflower/);
  });
});

/** Counts the writes of every socket of this process, by its own port. */
function countWrites(): Disposable & { readonly byLocalPort: Map<number | undefined, number> } {
  const byLocalPort = new Map<number | undefined, number>();
  const watch = (socket: Socket): void => {
    const write = socket.write.bind(socket) as (...args: unknown[]) => boolean;
    socket.write = (...args: unknown[]) => {
      byLocalPort.set(socket.localPort, (byLocalPort.get(socket.localPort) ?? 0) + 1);
      return write(...args);
    };
  };
  const onServerSocket = (message: unknown): void => watch((message as { socket: Socket }).socket);
  const onClientSocket = (message: unknown): void => {
    const { socket } = message as { socket: Socket };
    // Not before: connecting puts the original method back.
    socket.once("connect", () => watch(socket));
  };
  subscribe("net.server.socket", onServerSocket);
  subscribe("net.client.socket", onClientSocket);
  return {
    byLocalPort,
    [Symbol.dispose]() {
      unsubscribe("net.server.socket", onServerSocket);
      unsubscribe("net.client.socket", onClientSocket);
    },
  };
}

async function turnsOfTheEventLoop(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await drain();
}

/** Answers each frame with itself. */
function answerAll(socket: Socket): void {
  socket.on("data", (chunk: Buffer) => socket.write(chunk));
}

/** Whole but for one bit of its payload. */
function damagedFrame(): Buffer {
  const bytes = frame(1, utf8("payload"));
  bytes[bytes.byteLength - 1] = (bytes.at(-1) ?? 0) ^ 1;
  return bytes;
}
