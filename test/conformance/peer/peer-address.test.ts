// How the peer transport finds members whose address has changed. `reach(members)` gives it a new member list, as a
// configuration change does. Nothing listens on port 1, so it stands for a wrong address.
import { createServer } from "node:net";
import { expect, test } from "vitest";
import { parseNodeId } from "../../../src/core/ids.ts";
import { needs } from "../../support/needs.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { issueCertificates } from "../support/certified.ts";
import {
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

test("connects to a member once its wrong address is corrected", async () => {
  const { members, one, two } = await pair();
  await using _two = await openPeer(two, members, { handler: echo });
  const mistaken = withMemberAddress(members, TWO, { host: "127.0.0.1", port: 1 });
  await using dialler = await openPeer(one, mistaken, { peers: [] });
  // The join was cancelled and repeated with the right address, while the old link still exists.
  dialler.transport.reach(members);
  await connected(dialler.transport, TWO);
  expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
});

test("connects to a member that left and rejoined at another address", async () => {
  const { members, one, two } = await pair();
  await using _two = await openPeer(two, members, { handler: echo });
  // The peer list is stale, because `--peers` must not change once the node has data.
  const before = withMemberAddress(members, TWO, { host: "127.0.0.1", port: 1 });
  await using dialler = await openPeer(one, before);
  dialler.transport.reach([one]);
  dialler.transport.reach(members);
  await connected(dialler.transport, TWO);
  expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
});

test("distinguishes a stopped member from an unresponsive one", async () => {
  const { members, one, two } = await pair();
  await using dialler = await openPeer(one, members, { peerConnectTimeoutMs: 50 });
  const hasEnded = (): boolean | undefined => {
    const state = dialler.transport.peerState(TWO);
    return state.kind === "unreachable" ? state.hasEnded : undefined;
  };
  await until("the peer is seen as stopped", () => hasEnded() === true);
  const silent = createServer().listen(two.address.port, two.address.host);
  await until("the peer is seen as unresponsive", () => hasEnded() === false);
  expect(reasonOf(dialler.transport, TWO)).toBe("no handshake within 50 ms");
  silent.close();
});

test("connects to a moved member at the address that it announces", async () => {
  const { members, one, two } = await pair();
  const before = withMemberAddress(members, TWO, { host: "127.0.0.1", port: 1 });
  await using dialler = await openPeer(one, before);
  await using _moved = await openPeer(two, members, { handler: echo });
  await connected(dialler.transport, TWO);
  expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
});

test("two members that have moved find each other through a third that has not", async () => {
  const three = parseNodeId("n3");
  const members = await membersOnLoopback([ONE, TWO, three]);
  const [one, two, unmoved] = members;
  if (one === undefined || two === undefined || unmoved === undefined) throw new Error("expected three members");
  const nowhere = { host: "127.0.0.1", port: 1 };
  // Each is configured with its own new address and the other's old one.
  await using _unmoved = await openPeer(
    unmoved,
    withMemberAddress(withMemberAddress(members, ONE, nowhere), TWO, nowhere),
  );
  await using first = await openPeer(one, withMemberAddress(members, TWO, nowhere), {
    handler: echo,
  });
  await connected(first.transport, three);
  await using second = await openPeer(two, withMemberAddress(members, ONE, nowhere), {
    handler: echo,
  });
  await connected(first.transport, TWO);
  await connected(second.transport, ONE);
  expect(await echoOf(second.transport, ONE)).toBe(ECHOED);
});

test("a connection stays open when the configuration catches up with the member's new address", async () => {
  const { members, one, two } = await pair();
  const before = withMemberAddress(members, TWO, { host: "127.0.0.1", port: 1 });
  await using dialler = await openPeer(one, before);
  await using _moved = await openPeer(two, members, { handler: echo });
  await connected(dialler.transport, TWO);
  dialler.transport.reach(members);
  expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
  expect(dialler.telemetry.count("peerConnections", TWO, "lost")).toBe(0);
  // A process at any other address may predate a leave and rejoin, so its connection is closed.
  const [port = 0] = await freePorts(1);
  dialler.transport.reach(withMemberAddress(members, TWO, { host: "127.0.0.1", port }));
  await until(
    "the old connection is closed",
    () => dialler.telemetry.count("peerConnections", TWO, "lost") === 1,
  );
});

test("a connection stays open when the configuration replaces a host name with its IP address", async () => {
  const { members, one, two } = await pair();
  const byName = withMemberAddress(members, TWO, { host: "localhost", port: two.address.port });
  await using dialler = await openPeer(one, byName);
  await using moved = await openPeer(two, members, { handler: echo });
  await connected(dialler.transport, TWO);
  // After this, the dialler knows the address that the peer announces.
  await connected(moved.transport, ONE);
  dialler.transport.reach(members);
  expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
  expect(dialler.telemetry.count("peerConnections", TWO, "lost")).toBe(0);
});

test("logs a connection failure once for each address of a peer", async () => {
  const { members, one } = await pair();
  const before = withMemberAddress(members, TWO, { host: "127.0.0.1", port: 1 });
  await using dialler = await openPeer(one, before, { peers: members });
  const failed = (): number => dialler.telemetry.count("peerConnections", TWO, "failed");
  await until("each was tried three times", () => failed() >= 6);
  const logged = dialler.telemetry.lines.filter(({ message }) => message === "peer unreachable");
  expect(logged).toHaveLength(2);
});

test.skipIf(!needs("openssl"))(
  "with TLS, a moved member is accepted only with a certificate for its new address",
  async () => {
    const [own, ofClient, ofMoved] = await issueCertificates(
      "IP:127.0.0.1",
      "DNS:a-client",
      "IP:127.0.0.2",
    );
    const { members, one, two } = await pair();
    const moved = { ...two, address: { host: "127.0.0.2", port: two.address.port } };
    const now = withMemberAddress(members, TWO, moved.address);
    await using dialler = await openPeer(one, members, {
      certificates: own,
    });
    {
      // A client's certificate, for example. It names none of the member's addresses.
      await using stranger = await openPeer(moved, now, {
        certificates: ofClient,
      });
      await until("the handshake is rejected", () => reasonOf(stranger.transport, ONE).includes("refused"));
      expect(reasonOf(stranger.transport, ONE)).toMatch(/does not match/);
    }
    await using _moved = await openPeer(moved, now, {
      certificates: ofMoved,
      handler: echo,
    });
    await connected(dialler.transport, TWO);
    expect(await echoOf(dialler.transport, TWO)).toBe(ECHOED);
  },
);
