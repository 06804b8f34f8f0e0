// In the handshake each node announces its release and cluster identity. Once an upgrade is finalised, nodes
// of earlier releases are rejected.
// The option `nodeInfo` is what a node announces. `finalisation` returns its finalised release, if any; without that option
// a node checks neither release nor identity.
import { expect, test } from "vitest";
import type { NodeInfo } from "../../../src/core/releases/node-info.ts";
import type { Finalisation } from "../../../src/core/layout/cluster-config.ts";
import type { RequestHandler } from "../../../src/ports/transport.ts";
import {
  sendRequest,
  untilConnected,
  echo,
  ECHO_TEXT,
  sendEcho,
  N1,
  openPeer,
  twoMembers,
  unreachableReason,
  N2,
  until,
} from "../support/peers.ts";

const nodeInfoFor = (release: string, identity?: string): NodeInfo => ({
  release,
  since: 5,
  identity,
});

test("peers learn each other's release in the handshake, and pass it to request handlers", async () => {
  const { members, member1, member2 } = await twoMembers();
  const senders: unknown[] = [];
  const handler: RequestHandler = (payload, respond, sender) => {
    senders.push(sender);
    echo(payload, respond);
  };
  await using first = await openPeer(member1, members, {
    nodeInfo: () => nodeInfoFor("0.8.0"),
    handler,
  });
  await using second = await openPeer(member2, members, {
    nodeInfo: () => nodeInfoFor("0.9.1"),
    handler,
  });
  await untilConnected(first.transport, N2);
  await untilConnected(second.transport, N1);
  expect(first.transport.nodeInfoOf(N2)).toEqual(nodeInfoFor("0.9.1"));
  expect(second.transport.nodeInfoOf(N1)).toEqual(nodeInfoFor("0.8.0"));
  expect(await sendEcho(first.transport, N2)).toBe(ECHO_TEXT);
  expect(await sendEcho(second.transport, N1)).toBe(ECHO_TEXT);
  expect(senders).toEqual([nodeInfoFor("0.8.0"), nodeInfoFor("0.9.1")]);
});

test("a peer's announced release is discarded when it disconnects", async () => {
  const { members, member1, member2 } = await twoMembers();
  await using first = await openPeer(member1, members);
  {
    await using _second = await openPeer(member2, members, {
      nodeInfo: () => nodeInfoFor("0.8.0"),
    });
    await untilConnected(first.transport, N2);
    expect(first.transport.nodeInfoOf(N2)).toEqual(nodeInfoFor("0.8.0"));
  }
  await until(
    "the peer is unreachable",
    () => first.transport.peerState(N2).kind === "unreachable",
  );
  expect(first.transport.nodeInfoOf(N2)).toBeUndefined();
  expect(sendRequest(first.transport, N2, "still there?")).toEqual([{ kind: "not-sent" }]);
});

const OWN_CLUSTER_IDENTITY = "aaaaaaaaaaaaaaaa";
const OTHER_CLUSTER_IDENTITY = "bbbbbbbbbbbbbbbb";
const finalised = (identity: string) => ({
  finalisation: () => ({ release: "0.12.0", identity }),
  nodeInfo: () => nodeInfoFor("0.12.0", identity),
});

test("nodes of two clusters with the same name reject each other and log it once", async () => {
  const { members, member1, member2 } = await twoMembers();
  await using first = await openPeer(member1, members, finalised(OWN_CLUSTER_IDENTITY));
  await using second = await openPeer(member2, members, finalised(OTHER_CLUSTER_IDENTITY));
  const otherClusterRefusal =
    /^refused: 'n\d' belongs to another cluster of the same name .* correct --peers/;
  for (const [{ transport, telemetry }, peer] of [
    [first, N2],
    [second, N1],
  ] as const) {
    await until("the handshake is rejected", () =>
      otherClusterRefusal.test(unreachableReason(transport, peer)),
    );
    const dials = telemetry.count("peerConnections", peer, "failed");
    await until("it has retried three times", () => {
      return telemetry.count("peerConnections", peer, "failed") > dials + 2;
    });
    const reasons = telemetry.lines.map(({ fields }) => String(fields["reason"]));
    expect(reasons.filter((reason) => otherClusterRefusal.test(reason))).toHaveLength(1);
    // A node logs its own failed dial, and does not log the peer's dial as well.
    expect(telemetry.lines.filter(({ message }) => message === "peer refused")).toEqual([]);
  }
});

test("a 0.1.0 peer, which announces no release, is rejected, and both sides report why", async () => {
  const { members, member1, member2 } = await twoMembers();
  await using old = await openPeer(member1, members);
  await using current = await openPeer(member2, members, { finalisation: () => undefined });
  const earlier = "'n1' runs release 0.1.0, and 'n2' needs peers on 0.12.0 or later";
  await until("n1 is refused", () => unreachableReason(old.transport, N2).includes(earlier));
  await until("n2 refuses it", () => unreachableReason(current.transport, N1).startsWith(earlier));
  expect(old.telemetry.count("peerConnections", N2, "connected")).toBe(0);
  expect(current.telemetry.count("peerConnections", N1, "connected")).toBe(0);
});

test("finalising an upgrade closes open connections to earlier releases", async () => {
  const { members, member1, member2 } = await twoMembers();
  let finalisation: Finalisation | undefined;
  await using old = await openPeer(member1, members, { nodeInfo: () => nodeInfoFor("0.12.0") });
  await using current = await openPeer(member2, members, {
    nodeInfo: () => nodeInfoFor("0.13.0"),
    finalisation: () => finalisation,
  });
  await untilConnected(old.transport, N2);
  await untilConnected(current.transport, N1);
  finalisation = { release: "0.13.0", identity: OWN_CLUSTER_IDENTITY };
  // Setting the member list, as a configuration change does, makes n2 check its peers again.
  current.transport.reach(members);
  await until("n2 refuses n1", () => /is final/.test(unreachableReason(current.transport, N1)));
  await until("n1 is refused", () => /is final/.test(unreachableReason(old.transport, N2)));
  const warnings = current.telemetry.lines.filter(({ level }) => level === "warn");
  expect(warnings).toHaveLength(1);
});
