// The dialler opens a peer connection with two HTTP requests: an offer, to which the listener responds with a
// challenge, and an upgrade, which proves knowledge of the cluster secret. An epoch is the version of the partition
// layout.
import { once } from "node:events";
import type { Socket } from "node:net";
import { describe, expect, test } from "vitest";
import { utf8, utf8Text } from "../../../src/core/encoding/bytes.ts";
import { parseClusterId, parseNodeId } from "../../../src/core/ids.ts";
import { refusalKindOf } from "../../../src/core/membership/refusal-kind.ts";
import { PROTOCOL_VERSION } from "../../../src/core/messages/request.ts";
import { proofOf } from "../../../src/node/io/peer/handshake.ts";
import type { RequestHandler } from "../../../src/ports/transport.ts";
import {
  sendRequest,
  connected,
  echo,
  ECHOED,
  echoOf,
  membersOnLoopback,
  ONE,
  openPeer,
  pair,
  reasonOf,
  withMemberAddress,
  TWO,
  until,
} from "../support/peers.ts";
import {
  frame,
  hello,
  openFakePeer,
  openRecordingProxy,
  RawDialler,
  upgradeText,
} from "../support/raw-peer.ts";

describe("the peer handshake", () => {
  const blue = { clusterId: parseClusterId("blue") };
  const green = { clusterId: parseClusterId("green") };

  test.each([
    ["the secrets differ", { secret: "guess" }, { secret: "right" }, /secret/],
    ["only the listener has a secret", {}, { secret: "right" }, /secret/],
    ["only the dialler has a secret", { secret: "right" }, {}, /secret/],
    ["the clusters differ", blue, green, /this is cluster 'green', not 'blue'/],
  ])("is rejected when %s", async (_name, ofDialler, ofListener, reason) => {
    const { members, one, two } = await pair();
    let requests = 0;
    const handler: RequestHandler = () => (requests += 1);
    await using listener = await openPeer(two, members, { ...ofListener, handler });
    await using dialler = await openPeer(one, members, ofDialler);
    await until("the handshake is rejected", () => reason.test(reasonOf(dialler.transport, TWO)));
    expect(reasonOf(dialler.transport, TWO)).toMatch(/^refused: /);
    expect(sendRequest(dialler.transport, TWO, "let me in")).toEqual([{ kind: "not-sent" }]);
    expect(dialler.telemetry.count("peerConnections", TWO, "connected")).toBe(0);
    expect(dialler.telemetry.count("peerConnections", TWO, "failed")).toBeGreaterThan(0);
    expect(dialler.telemetry.gauge("peerConnected", TWO)).toBe(0);
    expect(listener.transport.peerState(ONE).kind).toBe("unreachable");
    expect(requests).toBe(0);
  });

  test("is rejected when a different node listens at the address", async () => {
    const { members, one, two } = await pair();
    const three = parseNodeId("n3");
    const all = [...members, { id: three, zone: undefined, address: two.address }];
    // n2 listens where n1 expects n3 as well.
    await using _two = await openPeer(two, all, { handler: echo });
    await using dialler = await openPeer(one, all);
    await connected(dialler.transport, TWO);
    await until("n3 is refused", () => reasonOf(dialler.transport, three).includes("refused"));
    expect(reasonOf(dialler.transport, three)).toMatch(/this is node 'n2', not 'n3'/);
    expect(sendRequest(dialler.transport, three, "hello")).toEqual([{ kind: "not-sent" }]);
  });

  test("is rejected when the peer lists differ", async () => {
    const { members, one, two } = await pair();
    const more = [...members, { id: parseNodeId("n3"), zone: undefined, address: two.address }];
    await using _two = await openPeer(two, more, { handler: echo });
    await using dialler = await openPeer(one, members);
    await until("the handshake is rejected", () =>
      /peer lists differ/.test(reasonOf(dialler.transport, TWO)),
    );
    expect(reasonOf(dialler.transport, TWO)).toMatch(/^refused: epoch 1-/);
  });

  test("rejects an unknown dialler, and reports its newer epoch only if it knows the secret", async () => {
    const { members, one, two } = await pair();
    let laterEpochCalls = 0;
    const onLaterEpoch = (): void => void (laterEpochCalls += 1);
    await using _two = await openPeer(two, [two], { secret: "right", onLaterEpoch });
    const refused = async (secret: string, epoch: number): Promise<void> => {
      await using dialler = await openPeer(one, members, { secret, epoch });
      const isRefused = (): boolean => reasonOf(dialler.transport, TWO).includes("refused");
      await until("the handshake is rejected", isRefused);
    };
    await refused("wrong", 2);
    expect(laterEpochCalls).toBe(0);
    await refused("right", 2);
    await refused("right", 2);
    expect(laterEpochCalls).toBe(1);
  });

  test.each([
    ["only asks this node to join, and ignores its newer epoch", { established: false }, 0],
    ["counts this node as a member, and reports its newer epoch", { established: true }, 1],
    ["runs 0.5.0 and has never met this node, and ignores its newer epoch", {}, 0],
    [
      "runs 0.5.0 and remembers this node, and reports its newer epoch",
      { remembered: ["c".repeat(16)] },
      1,
    ],
  ])("rejects a dialler of another cluster that %s", async (_name, fields, expectedCalls) => {
    const { members, one, two } = await pair();
    let laterEpochCalls = 0;
    await using _two = await openPeer(two, [two], {
      onLaterEpoch: () => void (laterEpochCalls += 1),
      finality: () => ({ release: "0.5.0", identity: "b".repeat(16) }),
    });
    const handshakeData = {
      release: "0.5.0",
      features: [],
      since: 0,
      identity: "a".repeat(16),
      ...fields,
    };
    await using dialler = await openPeer(one, members, {
      epoch: 2,
      nodeInfo: () => handshakeData,
    });
    const kind = () => refusalKindOf(reasonOf(dialler.transport, TWO));
    await until("the handshake is rejected", () => kind() === "other-cluster");
    expect(laterEpochCalls).toBe(expectedCalls);
  });

  test.each([
    ["secret", { secret: "another" }],
    ["other-cluster", { clusterId: parseClusterId("another") }],
    ["other-node", { id: parseNodeId("n9") }],
    ["peer-list", { weight: 2 }],
  ] as const)(
    "classifies the rejection as '%s' when the listener has %j",
    async (kind, differing) => {
      const { members, one, two } = await pair();
      const other = { ...two, ...("id" in differing || "weight" in differing ? differing : {}) };
      const options = "secret" in differing || "clusterId" in differing ? differing : {};
      await using _two = await openPeer(other, [one, other], options);
      await using dialler = await openPeer(one, members);
      await until("the handshake is rejected", () =>
        reasonOf(dialler.transport, TWO).startsWith("refused"),
      );
      expect(refusalKindOf(reasonOf(dialler.transport, TWO))).toBe(kind);
    },
  );

  test("is rejected when the dialler is not a member", async () => {
    const { members, two } = await pair();
    const [stranger] = await membersOnLoopback([parseNodeId("n9")]);
    if (stranger === undefined) throw new Error("expected one member");
    await using _two = await openPeer(two, members, { handler: echo });
    await using dialler = await openPeer(stranger, members);
    await until("the handshake is rejected", () =>
      /not a member/.test(reasonOf(dialler.transport, TWO)),
    );
    expect(reasonOf(dialler.transport, TWO)).toBe("refused: 'n9' is not a member");
  });

  test("is rejected when the listener left the cluster and was added back without a restart", async () => {
    const { members, one, two } = await pair();
    await using left = await openPeer(two, members);
    left.transport.reach([]);
    await using dialler = await openPeer(one, members, { epoch: 2 });
    await until("the handshake is rejected", () =>
      /has left/.test(reasonOf(dialler.transport, TWO)),
    );
    expect(reasonOf(dialler.transport, TWO)).toContain("restart it with an empty data directory");
  });

  test("is rejected with 403 when the dialler has another protocol version", async () => {
    const { members, two } = await pair();
    await using _two = await openPeer(two, members);
    using raw = await RawDialler.open(two.address);
    const headers = { ...hello(ONE, TWO, members), "kv-peer-version": "1" };
    const { status, headers: said } = await raw.offer(headers);
    expect(status).toBe(403);
    expect(decodeURIComponent(said.get("kv-peer-refusal") ?? "")).toBe(
      `protocol version 1 is not ${PROTOCOL_VERSION}`,
    );
  });

  test("reports the listener's reason when the protocol versions differ", async () => {
    const { members, one } = await pair();
    await using old = await openFakePeer({ refusal: "protocol version 1 is not 7" });
    await using dialler = await openPeer(one, withMemberAddress(members, TWO, old.address));
    await until("the handshake is rejected", () =>
      reasonOf(dialler.transport, TWO).includes("refused"),
    );
    expect(reasonOf(dialler.transport, TWO)).toBe("refused: protocol version 1 is not 7");
  });

  test("fails when the listener cannot prove that it knows the secret", async () => {
    const { members, one } = await pair();
    await using impostor = await openFakePeer({ knows: "guess", serve: (s) => s.resume() });
    await using dialler = await openPeer(one, withMemberAddress(members, TWO, impostor.address), {
      secret: "right",
    });
    await until("the handshake is rejected", () => /secret/.test(reasonOf(dialler.transport, TWO)));
    expect(reasonOf(dialler.transport, TWO)).toBe("the peer does not know the secret");
    expect(sendRequest(dialler.transport, TWO, "hello")).toEqual([{ kind: "not-sent" }]);
    await until("its connection is closed", () => impostor.sockets[0]?.destroyed === true);
  });

  test("fails with ECONNREFUSED when nothing listens at the address", async () => {
    const { members, one, two } = await pair();
    await using dialler = await openPeer(one, members);
    const where = `${two.address.host}:${two.address.port}`;
    await until("the dial has failed", () => reasonOf(dialler.transport, TWO).includes(where));
    expect(reasonOf(dialler.transport, TWO)).toContain("ECONNREFUSED");
  });

  test("fails when an unrelated HTTP server listens at the address", async () => {
    const { members, one } = await pair();
    const { createServer } = await import("node:http");
    const server = createServer((_request, response) => response.end("hello, browser"));
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const bound = server.address();
    const port = bound !== null && typeof bound === "object" ? bound.port : 0;
    {
      const routed = withMemberAddress(members, TWO, { host: "127.0.0.1", port });
      await using dialler = await openPeer(one, routed);
      await until("the dial has failed", () => dialler.telemetry.lines.length > 0);
      expect(reasonOf(dialler.transport, TWO)).toBe("the address is not a Quorate peer port");
    }
    server.closeAllConnections();
    server.close();
  });

  test("times out when the listener accepts the connection but never responds", async () => {
    const { members, one } = await pair();
    const { createServer } = await import("node:net");
    const sockets: Socket[] = [];
    const server = createServer((socket) => void sockets.push(socket.on("error", () => {})));
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const bound = server.address();
    const port = bound !== null && typeof bound === "object" ? bound.port : 0;
    {
      const routed = withMemberAddress(members, TWO, { host: "127.0.0.1", port });
      await using dialler = await openPeer(one, routed, { peerConnectTimeoutMs: 40 });
      await until("the dialler times out and retries", () => sockets.length > 1);
      expect(reasonOf(dialler.transport, TWO)).toBe("no handshake within 40 ms");
    }
    for (const socket of sockets) socket.destroy();
    server.close();
  });
});

describe("challenge-response authentication", () => {
  const secret = "a shared secret";

  test("rejects a handshake replayed on a new connection", async () => {
    const { members, one, two } = await pair();
    const seen: string[] = [];
    const handler: RequestHandler = (payload, answer) => {
      seen.push(utf8Text(payload) ?? "");
      answer((writer) => writer.bytes(payload));
    };
    await using _two = await openPeer(two, members, { secret, handler });
    await using proxy = await openRecordingProxy(two.address);
    {
      await using dialler = await openPeer(one, withMemberAddress(members, TWO, proxy.address), {
        secret,
      });
      await connected(dialler.transport, TWO);
      expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
    }
    const handshakeData = proxy.sentBytes();
    const upgradeAt = handshakeData.indexOf("GET /peer", 1);
    const framesAt = handshakeData.indexOf("\r\n\r\n", upgradeAt) + 4;
    expect(upgradeAt).toBeGreaterThan(0);
    expect(framesAt).toBeGreaterThan(upgradeAt);
    const offer = handshakeData.subarray(0, upgradeAt);
    const upgrade = handshakeData.subarray(upgradeAt, framesAt);
    for (const recorded of [[upgrade], [offer, upgrade], [handshakeData]]) {
      using raw = await RawDialler.open(two.address);
      for (const part of recorded) {
        raw.socket.write(part);
        if (part === offer) await until("it is challenged", () => raw.received.includes("200 OK"));
      }
      await until("the handshake is rejected", () => raw.received.includes("403 Forbidden"));
      raw.socket.write(handshakeData.subarray(framesAt));
      await until("the connection is closed", () => raw.closed);
      expect(raw.received.includes("101 Switching")).toBe(false);
    }
    expect(seen).toHaveLength(1);
  });

  test.each([
    ["with", true],
    ["without", false],
  ])(
    "rejects a challenge that an earlier upgrade used, %s a new offer",
    async (_name, offersAgain) => {
      const { members, two } = await pair();
      await using _two = await openPeer(two, members, { secret });
      const headers = hello(ONE, TWO, members);
      using first = await RawDialler.open(two.address);
      const offer = await first.offer(headers);
      const challenge = offer.headers.get("kv-peer-challenge") ?? "";
      const proof = proofOf("dialler", { secret, challenge, headers });
      expect((await first.upgrade(headers, proof)).status).toBe(101);
      using second = await RawDialler.open(two.address);
      if (offersAgain) await second.offer(headers);
      expect((await second.upgrade(headers, proof)).status).toBe(403);
    },
  );

  test("rejects an upgrade whose headers differ from those that the proof covers", async () => {
    const { members, two } = await pair();
    await using _two = await openPeer(two, members, { secret });
    const headers = hello(ONE, TWO, members);
    const tampered = { ...headers, "kv-peer-nonce": "ffffffffffffffffffffffffffffffff" };
    using raw = await RawDialler.open(two.address);
    const offer = await raw.offer(headers);
    const challenge = offer.headers.get("kv-peer-challenge") ?? "";
    const proof = proofOf("dialler", { secret, challenge, headers });
    expect((await raw.upgrade(tampered, proof)).status).toBe(403);
  });

  test("rejects a listener's proof presented by a dialler", async () => {
    const { members, two } = await pair();
    await using _two = await openPeer(two, members, { secret });
    const headers = hello(ONE, TWO, members);
    using raw = await RawDialler.open(two.address);
    const offer = await raw.offer(headers);
    const challenge = offer.headers.get("kv-peer-challenge") ?? "";
    expect(
      (await raw.upgrade(headers, proofOf("listener", { secret, challenge, headers }))).status,
    ).toBe(403);
  });

  test("rejects an upgrade request from a dialler that has not requested a challenge", async () => {
    const { members, two } = await pair();
    await using _two = await openPeer(two, members, { secret });
    const headers = hello(ONE, TWO, members);
    using raw = await RawDialler.open(two.address);
    const proof = proofOf("dialler", { secret, challenge: "", headers });
    expect((await raw.upgrade(headers, proof)).status).toBe(403);
  });

  test("frames sent along with the upgrade, before the proof was checked, are refused", async () => {
    const { members, two } = await pair();
    let requests = 0;
    await using _two = await openPeer(two, members, { secret, handler: () => (requests += 1) });
    const headers = hello(ONE, TWO, members);
    using raw = await RawDialler.open(two.address);
    const offer = await raw.offer(headers);
    const challenge = offer.headers.get("kv-peer-challenge") ?? "";
    const proof = proofOf("dialler", { secret, challenge, headers });
    const upgrade = upgradeText({ ...headers, "kv-peer-proof": proof });
    raw.socket.write(Buffer.concat([Buffer.from(upgrade), frame(1, utf8("a frame"))]));
    await until("the handshake is rejected", () => raw.received.includes("403"));
    await until("the connection is closed", () => raw.closed);
    expect(requests).toBe(0);
  });
});
