// The dialler opens a peer connection with two HTTP requests: an offer, to which the listener responds with a
// challenge, and an upgrade, which proves knowledge of the cluster secret. An epoch is the version of the partition
// layout.
import { once } from "node:events";
import type { Socket } from "node:net";
import { describe, expect, test } from "vitest";
import { VERSION } from "../../../src/core/releases/build.ts";
import { utf8, utf8Text } from "../../../src/core/encoding/bytes.ts";
import { parseClusterId, parseNodeId } from "../../../src/core/ids.ts";
import { refusalKindOf } from "../../../src/core/membership/refusal-kind.ts";
import { PROTOCOL_VERSION } from "../../../src/core/messages/request.ts";
import { proofOf } from "../../../src/node/io/peer/handshake.ts";
import type { RequestHandler } from "../../../src/ports/transport.ts";
import {
  sendRequest,
  untilConnected,
  echo,
  ECHO_TEXT,
  sendEcho,
  membersOnLoopback,
  N1,
  openPeer,
  twoMembers,
  unreachableReason,
  withMemberAddress,
  N2,
  until,
} from "../support/peers.ts";
import {
  frame,
  helloHeadersFor,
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
    ["only the accepting node has a secret", {}, { secret: "right" }, /secret/],
    ["only the connecting node has a secret", { secret: "right" }, {}, /secret/],
    ["the clusters differ", blue, green, /this is cluster 'green', not 'blue'/],
  ])("is rejected when %s", async (_name, diallerOptions, listenerOptions, reason) => {
    const { members, member1, member2 } = await twoMembers();
    let requests = 0;
    const handler: RequestHandler = () => (requests += 1);
    await using listener = await openPeer(member2, members, { ...listenerOptions, handler });
    await using dialler = await openPeer(member1, members, diallerOptions);
    await until("the handshake is rejected", () =>
      reason.test(unreachableReason(dialler.transport, N2)),
    );
    expect(unreachableReason(dialler.transport, N2)).toMatch(/^refused: /);
    expect(sendRequest(dialler.transport, N2, "let me in")).toEqual([{ kind: "not-sent" }]);
    expect(dialler.telemetry.count("peerConnections", N2, "connected")).toBe(0);
    expect(dialler.telemetry.count("peerConnections", N2, "failed")).toBeGreaterThan(0);
    expect(dialler.telemetry.gauge("peerConnected", N2)).toBe(0);
    expect(listener.transport.peerState(N1).kind).toBe("unreachable");
    expect(requests).toBe(0);
  });

  test("is rejected when a different node listens at the address", async () => {
    const { members, member1, member2 } = await twoMembers();
    const three = parseNodeId("n3");
    const all = [...members, { id: three, zone: undefined, address: member2.address }];
    // n2 listens where n1 expects n3 as well.
    await using _listener = await openPeer(member2, all, { handler: echo });
    await using dialler = await openPeer(member1, all);
    await untilConnected(dialler.transport, N2);
    await until("n3 is refused", () =>
      unreachableReason(dialler.transport, three).includes("refused"),
    );
    expect(unreachableReason(dialler.transport, three)).toMatch(/this is node 'n2', not 'n3'/);
    expect(sendRequest(dialler.transport, three, "hello")).toEqual([{ kind: "not-sent" }]);
  });

  test("is rejected when the two nodes were started with different member lists", async () => {
    const { members, member1, member2 } = await twoMembers();
    const more = [...members, { id: parseNodeId("n3"), zone: undefined, address: member2.address }];
    await using _listener = await openPeer(member2, more, { handler: echo });
    await using dialler = await openPeer(member1, members);
    await until("the handshake is rejected", () =>
      /peer lists differ/.test(unreachableReason(dialler.transport, N2)),
    );
    expect(unreachableReason(dialler.transport, N2)).toMatch(/^refused: epoch 1-/);
  });

  test("rejects a non-member, and trusts its claim of a newer layout only if it knows the secret", async () => {
    const { members, member1, member2 } = await twoMembers();
    // `onLaterEpoch` warns a node that its own member list may be out of date. Nodes start at epoch 1.
    let laterEpochCalls = 0;
    const onLaterEpoch = (): void => void (laterEpochCalls += 1);
    await using _listener = await openPeer(member2, [member2], { secret: "right", onLaterEpoch });
    const claim = {
      release: VERSION,
      since: 0,
      identity: undefined,
      established: true,
    };
    const dialUntilRejected = async (secret: string, epoch: number): Promise<void> => {
      await using dialler = await openPeer(member1, members, {
        secret,
        epoch,
        nodeInfo: () => claim,
      });
      const isRefused = (): boolean => unreachableReason(dialler.transport, N2).includes("refused");
      await until("the handshake is rejected", isRefused);
    };
    await dialUntilRejected("wrong", 2);
    expect(laterEpochCalls).toBe(0);
    // The same epoch is reported only once.
    await dialUntilRejected("right", 2);
    await dialUntilRejected("right", 2);
    expect(laterEpochCalls).toBe(1);
  });

  test.each([
    ["trusts a member that remembers it", "right", { remembered: ["c".repeat(16)] }, 1],
    ["ignores a node that waits to be added", "right", {}, 0],
    ["ignores a node with another secret", "wrong", { remembered: ["c".repeat(16)] }, 0],
  ])(
    "of a node that lists only itself %s, at the same epoch",
    async (_name, secret, fields, expectedCalls) => {
      const { members, member1, member2 } = await twoMembers();
      let calls = 0;
      await using _listener = await openPeer(member2, [member2], {
        secret: "right",
        onLaterEpoch: () => void (calls += 1),
      });
      const info = {
        release: "0.8.0",
        since: 0,
        identity: undefined,
        established: true,
        ...fields,
      };
      await using dialler = await openPeer(member1, members, { secret, nodeInfo: () => info });
      await until(
        "the handshake is rejected",
        () => refusalKindOf(unreachableReason(dialler.transport, N2)) !== undefined,
      );
      expect(calls).toBe(expectedCalls);
    },
  );

  // The columns: the case, what the dialler announces about the listener, and the expected calls of `onLaterEpoch`.
  test.each([
    [
      "ignores its claim of a newer layout if it only invites the receiver to join",
      { established: false },
      0,
    ],
    [
      "trusts its claim of a newer layout if it lists the receiver as a member",
      { established: true },
      1,
    ],
  ])("rejects a node of another cluster, and %s", async (_name, fields, expectedCalls) => {
    const { members, member1, member2 } = await twoMembers();
    let laterEpochCalls = 0;
    await using _listener = await openPeer(member2, [member2], {
      onLaterEpoch: () => void (laterEpochCalls += 1),
      // `identity` identifies the cluster, and differs from the dialler's below.
      finalisation: () => ({ release: VERSION, identity: "b".repeat(16) }),
    });
    const handshakeData = {
      release: VERSION,
      since: 0,
      identity: "a".repeat(16),
      ...fields,
    };
    await using dialler = await openPeer(member1, members, {
      epoch: 2,
      nodeInfo: () => handshakeData,
    });
    const kind = () => refusalKindOf(unreachableReason(dialler.transport, N2));
    await until("the handshake is rejected", () => kind() === "other-cluster");
    expect(laterEpochCalls).toBe(expectedCalls);
  });

  test.each([
    ["secret", { secret: "another" }],
    ["other-cluster", { clusterId: parseClusterId("another") }],
    ["other-node", { id: parseNodeId("n9") }],
    ["peer-list", { weight: 2 }],
  ] as const)(
    "classifies the rejection as '%s' when the accepting node is configured with %j",
    async (kind, differing) => {
      const { members, member1, member2 } = await twoMembers();
      // An id or a weight belongs in the member list; a secret or a cluster id in the transport's options.
      const other = {
        ...member2,
        ...("id" in differing || "weight" in differing ? differing : {}),
      };
      const options = "secret" in differing || "clusterId" in differing ? differing : {};
      await using _listener = await openPeer(other, [member1, other], options);
      await using dialler = await openPeer(member1, members);
      await until("the handshake is rejected", () =>
        unreachableReason(dialler.transport, N2).startsWith("refused"),
      );
      expect(refusalKindOf(unreachableReason(dialler.transport, N2))).toBe(kind);
    },
  );

  test("is rejected when the connecting node is not a member", async () => {
    const { members, member2 } = await twoMembers();
    const [nonMember] = await membersOnLoopback([parseNodeId("n9")]);
    if (nonMember === undefined) throw new Error("expected one member");
    await using _listener = await openPeer(member2, members, { handler: echo });
    await using dialler = await openPeer(nonMember, members);
    await until("the handshake is rejected", () =>
      /not a member/.test(unreachableReason(dialler.transport, N2)),
    );
    expect(unreachableReason(dialler.transport, N2)).toBe("refused: 'n9' is not a member");
  });

  test("is rejected by a node that has left the cluster, with advice to restart it with an empty data directory", async () => {
    const { members, member1, member2 } = await twoMembers();
    await using left = await openPeer(member2, members);
    // `reach` sets the member list. An empty one tells n2 that it has left the cluster.
    left.transport.reach([]);
    // In n1's newer layout, n2 has been added back, but n2 has not restarted.
    await using dialler = await openPeer(member1, members, { epoch: 2 });
    await until("the handshake is rejected", () =>
      /has left/.test(unreachableReason(dialler.transport, N2)),
    );
    expect(unreachableReason(dialler.transport, N2)).toContain(
      "restart it with an empty data directory",
    );
  });

  test("is rejected with 403 when the connecting node has another protocol version", async () => {
    const { members, member2 } = await twoMembers();
    await using _listener = await openPeer(member2, members);
    using raw = await RawDialler.open(member2.address);
    const headers = { ...helloHeadersFor(N1, N2, members), "kv-peer-version": "1" };
    const { status, headers: responseHeaders } = await raw.offer(headers);
    expect(status).toBe(403);
    expect(decodeURIComponent(responseHeaders.get("kv-peer-refusal") ?? "")).toBe(
      `protocol version 1 is not ${PROTOCOL_VERSION}`,
    );
  });

  test("reports the peer's reason for rejecting a different protocol version", async () => {
    const { members, member1 } = await twoMembers();
    await using old = await openFakePeer({ refusal: "protocol version 1 is not 7" });
    await using dialler = await openPeer(member1, withMemberAddress(members, N2, old.address));
    await until("the handshake is rejected", () =>
      unreachableReason(dialler.transport, N2).includes("refused"),
    );
    expect(unreachableReason(dialler.transport, N2)).toBe("refused: protocol version 1 is not 7");
  });

  test("fails when the accepting node cannot prove that it knows the secret", async () => {
    const { members, member1 } = await twoMembers();
    await using impostor = await openFakePeer({ secret: "guess", serve: (s) => s.resume() });
    await using dialler = await openPeer(
      member1,
      withMemberAddress(members, N2, impostor.address),
      {
        secret: "right",
      },
    );
    await until("the handshake is rejected", () =>
      /secret/.test(unreachableReason(dialler.transport, N2)),
    );
    expect(unreachableReason(dialler.transport, N2)).toBe("the peer does not know the secret");
    expect(sendRequest(dialler.transport, N2, "hello")).toEqual([{ kind: "not-sent" }]);
    await until("its connection is closed", () => impostor.sockets[0]?.destroyed === true);
  });

  test("fails with ECONNREFUSED when nothing listens at the address", async () => {
    const { members, member1, member2 } = await twoMembers();
    await using dialler = await openPeer(member1, members);
    const where = `${member2.address.host}:${member2.address.port}`;
    await until("the dial has failed", () =>
      unreachableReason(dialler.transport, N2).includes(where),
    );
    expect(unreachableReason(dialler.transport, N2)).toContain("ECONNREFUSED");
  });

  test("fails when an unrelated HTTP server listens at the address", async () => {
    const { members, member1 } = await twoMembers();
    const { createServer } = await import("node:http");
    const server = createServer((_request, response) => response.end("hello, browser"));
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const bound = server.address();
    const port = bound !== null && typeof bound === "object" ? bound.port : 0;
    {
      const routed = withMemberAddress(members, N2, { host: "127.0.0.1", port });
      await using dialler = await openPeer(member1, routed);
      await until("the dial has failed", () => dialler.telemetry.lines.length > 0);
      expect(unreachableReason(dialler.transport, N2)).toBe(
        "the address is not a Quorate peer port",
      );
    }
    server.closeAllConnections();
    server.close();
  });

  test("times out when the peer accepts the connection but never responds", async () => {
    const { members, member1 } = await twoMembers();
    const { createServer } = await import("node:net");
    const sockets: Socket[] = [];
    const server = createServer((socket) => void sockets.push(socket.on("error", () => {})));
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const bound = server.address();
    const port = bound !== null && typeof bound === "object" ? bound.port : 0;
    {
      const routed = withMemberAddress(members, N2, { host: "127.0.0.1", port });
      await using dialler = await openPeer(member1, routed, { peerConnectTimeoutMs: 40 });
      await until("the dialler times out and retries", () => sockets.length > 1);
      expect(unreachableReason(dialler.transport, N2)).toBe("no handshake within 40 ms");
    }
    for (const socket of sockets) socket.destroy();
    server.close();
  });
});

describe("challenge-response authentication", () => {
  const secret = "a shared secret";

  test("a node survives an upgrade request that is reset before its body arrives", async () => {
    const { members, member1, member2 } = await twoMembers();
    await using _listener = await openPeer(member2, members, { secret, handler: echo });
    using raw = await RawDialler.open(member2.address);
    const headers = helloHeadersFor(N1, N2, members);
    await raw.offer(headers);
    raw.socket.write(upgradeText({ ...headers, "Content-Length": "5" }));
    raw.socket.resetAndDestroy();
    // An uncaught error fails the run.
    await using dialler = await openPeer(member1, members, { secret });
    await untilConnected(dialler.transport, N2);
    expect(await sendEcho(dialler.transport, N2)).toBe(ECHO_TEXT);
  });

  test("rejects a handshake replayed on a new connection", async () => {
    const { members, member1, member2 } = await twoMembers();
    const seen: string[] = [];
    const handler: RequestHandler = (payload, respond) => {
      seen.push(utf8Text(payload) ?? "");
      respond((writer) => writer.bytes(payload));
    };
    await using _listener = await openPeer(member2, members, { secret, handler });
    await using proxy = await openRecordingProxy(member2.address);
    {
      await using dialler = await openPeer(member1, withMemberAddress(members, N2, proxy.address), {
        secret,
      });
      await untilConnected(dialler.transport, N2);
      expect(await sendEcho(dialler.transport, N2)).toBe(ECHO_TEXT);
    }
    // The recording has three parts: the offer, the upgrade (both "GET /peer"), and the frames.
    const handshakeData = proxy.sentBytes();
    const upgradeAt = handshakeData.indexOf("GET /peer", 1);
    const framesAt = handshakeData.indexOf("\r\n\r\n", upgradeAt) + 4;
    expect(upgradeAt).toBeGreaterThan(0);
    expect(framesAt).toBeGreaterThan(upgradeAt);
    const offer = handshakeData.subarray(0, upgradeAt);
    const upgrade = handshakeData.subarray(upgradeAt, framesAt);
    for (const recorded of [[upgrade], [offer, upgrade], [handshakeData]]) {
      using raw = await RawDialler.open(member2.address);
      for (const part of recorded) {
        raw.socket.write(part);
        if (part === offer) await until("it is challenged", () => raw.received.includes("200 OK"));
      }
      await until("the handshake is rejected", () => raw.received.includes("403 Forbidden"));
      raw.socket.write(handshakeData.subarray(framesAt));
      await until("the connection is closed", () => raw.closed);
      expect(raw.received.includes("101 Switching")).toBe(false);
    }
    // Only the original request reached the handler.
    expect(seen).toHaveLength(1);
  });

  test.each([
    ["with", true],
    ["without", false],
  ])(
    "rejects a proof reused on a second connection, %s a request for a new challenge",
    async (_name, offersAgain) => {
      const { members, member2 } = await twoMembers();
      await using _listener = await openPeer(member2, members, { secret });
      const headers = helloHeadersFor(N1, N2, members);
      using first = await RawDialler.open(member2.address);
      const offer = await first.offer(headers);
      const challenge = offer.headers.get("kv-peer-challenge") ?? "";
      const proof = proofOf("dialler", { secret, challenge, headers });
      expect((await first.upgrade(headers, proof)).status).toBe(101);
      using second = await RawDialler.open(member2.address);
      if (offersAgain) await second.offer(headers);
      expect((await second.upgrade(headers, proof)).status).toBe(403);
    },
  );

  test("rejects an Upgrade request whose headers were changed after they were signed", async () => {
    const { members, member2 } = await twoMembers();
    await using _listener = await openPeer(member2, members, { secret });
    const headers = helloHeadersFor(N1, N2, members);
    const tampered = { ...headers, "kv-peer-nonce": "ffffffffffffffffffffffffffffffff" };
    using raw = await RawDialler.open(member2.address);
    const offer = await raw.offer(headers);
    const challenge = offer.headers.get("kv-peer-challenge") ?? "";
    const proof = proofOf("dialler", { secret, challenge, headers });
    expect((await raw.upgrade(tampered, proof)).status).toBe(403);
  });

  test("rejects a connecting node whose proof was computed for the accepting side", async () => {
    const { members, member2 } = await twoMembers();
    await using _listener = await openPeer(member2, members, { secret });
    const headers = helloHeadersFor(N1, N2, members);
    using raw = await RawDialler.open(member2.address);
    const offer = await raw.offer(headers);
    const challenge = offer.headers.get("kv-peer-challenge") ?? "";
    expect(
      (await raw.upgrade(headers, proofOf("listener", { secret, challenge, headers }))).status,
    ).toBe(403);
  });

  test("rejects an Upgrade request from a node that has not requested a challenge", async () => {
    const { members, member2 } = await twoMembers();
    await using _listener = await openPeer(member2, members, { secret });
    const headers = helloHeadersFor(N1, N2, members);
    using raw = await RawDialler.open(member2.address);
    const proof = proofOf("dialler", { secret, challenge: "", headers });
    expect((await raw.upgrade(headers, proof)).status).toBe(403);
  });

  test("rejects a connection that sends frames before it is authenticated", async () => {
    const { members, member2 } = await twoMembers();
    let requests = 0;
    await using _listener = await openPeer(member2, members, {
      secret,
      handler: () => (requests += 1),
    });
    const headers = helloHeadersFor(N1, N2, members);
    using raw = await RawDialler.open(member2.address);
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
