// In the handshake each node announces its release, features and cluster identity. Once an upgrade is finalised, nodes
// of earlier releases are rejected.
import { expect, test } from "vitest";
import type { NodeInfo } from "../../../src/core/releases/features.ts";
import type { Finalisation } from "../../../src/core/layout/cluster-config.ts";
import type { RequestHandler } from "../../../src/ports/transport.ts";
import {
  sendRequest,
  connected,
  echo,
  ECHOED,
  echoOf,
  ONE,
  openPeer,
  pair,
  reasonOf,
  TWO,
  until,
} from "../support/peers.ts";

const nodeInfoFor = (release: string, identity?: string): NodeInfo => ({
  release,
  features: ["live-lists"],
  since: 5,
  identity,
});

test("peers exchange release and features in the handshake, and handlers receive the sender's", async () => {
  const { members, one, two } = await pair();
  const senders: unknown[] = [];
  const handler: RequestHandler = (payload, respond, sender) => {
    senders.push(sender);
    echo(payload, respond);
  };
  await using first = await openPeer(one, members, {
    nodeInfo: () => nodeInfoFor("0.6.0"),
    handler,
  });
  await using second = await openPeer(two, members, {
    nodeInfo: () => nodeInfoFor("0.7.1"),
    handler,
  });
  await connected(first.transport, TWO);
  await connected(second.transport, ONE);
  expect(first.transport.nodeInfoOf(TWO)).toEqual(nodeInfoFor("0.7.1"));
  expect(second.transport.nodeInfoOf(ONE)).toEqual(nodeInfoFor("0.6.0"));
  expect(await echoOf(first.transport, TWO)).toBe(ECHOED);
  expect(await echoOf(second.transport, ONE)).toBe(ECHOED);
  expect(senders).toEqual([nodeInfoFor("0.6.0"), nodeInfoFor("0.7.1")]);
});

test("a peer's announced release is discarded when it disconnects", async () => {
  const { members, one, two } = await pair();
  await using first = await openPeer(one, members);
  {
    await using _second = await openPeer(two, members, {
      nodeInfo: () => nodeInfoFor("0.6.0"),
    });
    await connected(first.transport, TWO);
    expect(first.transport.nodeInfoOf(TWO)).toEqual(nodeInfoFor("0.6.0"));
  }
  await until(
    "the peer is unreachable",
    () => first.transport.peerState(TWO).kind === "unreachable",
  );
  expect(first.transport.nodeInfoOf(TWO)).toBeUndefined();
  expect(sendRequest(first.transport, TWO, "still there?")).toEqual([{ kind: "not-sent" }]);
});

const OWN = "aaaaaaaaaaaaaaaa";
const FOREIGN = "bbbbbbbbbbbbbbbb";
const finalised = (identity: string) => ({
  finality: () => ({ release: "0.6.0", identity }),
  nodeInfo: () => nodeInfoFor("0.6.0", identity),
});

test("nodes of two clusters with the same name reject each other and log it once", async () => {
  const { members, one, two } = await pair();
  await using first = await openPeer(one, members, finalised(OWN));
  await using second = await openPeer(two, members, finalised(FOREIGN));
  const another = /^refused: 'n\d' belongs to another cluster of the same name .* correct --peers/;
  for (const [{ transport, telemetry }, peer] of [
    [first, TWO],
    [second, ONE],
  ] as const) {
    await until("the handshake is rejected", () => another.test(reasonOf(transport, peer)));
    const dials = telemetry.count("peerConnections", peer, "failed");
    await until("it has retried three times", () => {
      return telemetry.count("peerConnections", peer, "failed") > dials + 2;
    });
    const reasons = telemetry.lines.map(({ fields }) => String(fields["reason"]));
    expect(reasons.filter((reason) => another.test(reason))).toHaveLength(1);
    expect(telemetry.lines.filter(({ message }) => message === "peer refused")).toEqual([]);
  }
});

test("a 0.1.0 peer, which announces no release, is rejected, and both sides report why", async () => {
  const { members, one, two } = await pair();
  await using old = await openPeer(one, members);
  await using current = await openPeer(two, members, { finality: () => undefined });
  const earlier = "'n1' runs release 0.1.0, and 'n2' needs peers on 0.5.0 or later";
  await until("n1 is refused", () => reasonOf(old.transport, TWO).includes(earlier));
  await until("n2 refuses it", () => reasonOf(current.transport, ONE).startsWith(earlier));
  expect(old.telemetry.count("peerConnections", TWO, "connected")).toBe(0);
  expect(current.telemetry.count("peerConnections", ONE, "connected")).toBe(0);
});

test("finalising an upgrade closes open connections to earlier releases", async () => {
  const { members, one, two } = await pair();
  let finality: Finalisation | undefined;
  await using old = await openPeer(one, members, { nodeInfo: () => nodeInfoFor("0.5.0") });
  await using current = await openPeer(two, members, {
    nodeInfo: () => nodeInfoFor("0.6.0"),
    finality: () => finality,
  });
  await connected(old.transport, TWO);
  await connected(current.transport, ONE);
  finality = { release: "0.6.0", identity: OWN };
  current.transport.reach(members);
  await until("n2 refuses n1", () => /is final/.test(reasonOf(current.transport, ONE)));
  await until("n1 is refused", () => /is final/.test(reasonOf(old.transport, TWO)));
  const warnings = current.telemetry.lines.filter(({ level }) => level === "warn");
  expect(warnings).toHaveLength(1);
});
