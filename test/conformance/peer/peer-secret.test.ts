// Rotation of the cluster secret. A node accepts its current and its previous secrets. `signer` is the index of the one
// that it signs tokens with: 0 for the current secret, 1 for the previous one.
import { expect, test } from "vitest";
import type { ClusterSecret, Secret } from "../../../src/core/access/cluster-secret.ts";
import { parseNodeId } from "../../../src/core/ids.ts";
import { FRESH_SESSION } from "../../../src/core/session/session.ts";
import { SessionTokens } from "../../../src/core/session/session-tokens.ts";
import {
  CLUSTER,
  untilConnected,
  membersOnLoopback,
  N1,
  openPeer,
  twoMembers,
  unreachableReason,
  N2,
  until,
  type OpenPeer,
} from "../support/peers.ts";

/** The current secret, then the previous ones. */
type Secrets = readonly [Secret, ...Secret[]];

/** Session tokens as a node with this secret signs and verifies them. */
function tokensOf(secret: ClusterSecret): SessionTokens {
  return new SessionTokens(secret.macKeys(CLUSTER), () => secret.signer);
}

test.each<[string, Secret]>([
  ["a secret", "old"],
  ["no secret", undefined],
])(
  "rolling restarts take three nodes from %s to a new secret, with no peer or token rejected",
  async (_name, old) => {
    const ids = ["n1", "n2", "n3"].map(parseNodeId);
    const members = await membersOnLoopback(ids);
    const peers = new Map<string, OpenPeer>();
    const everStarted: OpenPeer[] = [];
    const restart = async (index: number, [secret, ...previous]: Secrets): Promise<void> => {
      const member = members[index];
      if (member === undefined) throw new Error("expected three members");
      await peers.get(member.id)?.transport.close();
      const peer = await openPeer(member, members, { secret, previous });
      peers.set(member.id, peer);
      everStarted.push(peer);
    };
    const expectHealthy = async (): Promise<void> => {
      for (const [from, { transport }] of peers) {
        for (const to of ids) if (to !== from) await untilConnected(transport, to);
      }
      for (const issuer of peers.values()) {
        const token = tokensOf(issuer.secret).tokenOf(FRESH_SESSION);
        for (const { secret } of peers.values()) {
          expect(tokensOf(secret).parse(token)).toEqual(FRESH_SESSION);
        }
      }
    };
    for (const index of [0, 1, 2]) await restart(index, [old]);
    const [tokenBeforeRotation = ""] = [...peers.values()].map(({ secret }) =>
      tokensOf(secret).tokenOf(FRESH_SESSION),
    );
    // Two rolling restarts, each with its secrets and node order: add the new secret, then drop the old one.
    const steps: readonly (readonly [Secrets, readonly number[]])[] = [
      [
        ["new", old],
        [0, 1, 2],
      ],
      [["new"], [2, 0, 1]],
    ];
    for (const [secrets, order] of steps) {
      for (const index of order) {
        await restart(index, secrets);
        await expectHealthy();
        if (secrets.length > 1) {
          // Old tokens stay valid while the old secret is listed. `parse` would throw otherwise.
          for (const { secret } of peers.values()) tokensOf(secret).parse(tokenBeforeRotation);
        }
      }
    }
    // No peer was rejected during the rotation.
    const refused = everStarted.flatMap(({ telemetry }) =>
      telemetry.lines.filter(({ message }) => message === "peer refused"),
    );
    expect(refused).toEqual([]);
    for (const { transport } of peers.values()) await transport.close();
  },
);

test.each(["new", "old"])(
  "during secret rotation, a node connects at the first attempt to a peer that has only the %s secret",
  async (peerSecret) => {
    const { members, member1, member2 } = await twoMembers();
    await using _listener = await openPeer(member2, members, { secret: peerSecret });
    await using dialler = await openPeer(member1, members, {
      secret: "new",
      previous: ["old"],
    });
    await untilConnected(dialler.transport, N2);
    expect(dialler.secret.signer).toBe(peerSecret === "new" ? 0 : 1);
    expect(dialler.telemetry.count("peerConnections", N2, "failed")).toBe(0);
  },
);

test("a node signs tokens with the new secret once the last member that has only the old one leaves", async () => {
  const { members, member1, member2 } = await twoMembers();
  await using _old = await openPeer(member2, members, { secret: "old" });
  await using dialler = await openPeer(member1, members, { secret: "new", previous: ["old"] });
  await untilConnected(dialler.transport, N2);
  expect(dialler.secret.signer).toBe(1);
  // Removes n2 from the member list.
  dialler.transport.reach([member1]);
  expect(dialler.secret.signer).toBe(0);
});

test("a node with neither the old nor the new secret is rejected, and no secret is logged", async () => {
  const { members, member1, member2 } = await twoMembers();
  await using listener = await openPeer(member2, members, { secret: "new", previous: ["old"] });
  await using dialler = await openPeer(member1, members, { secret: "s3cret" });
  await until("the handshake is rejected", () =>
    unreachableReason(dialler.transport, N2).includes("refused"),
  );
  expect(unreachableReason(dialler.transport, N2)).toBe(
    "refused: the peer does not accept this node's secret",
  );
  const refusal = { from: N1, refusal: "the proof is wrong: the secrets differ" };
  await until("it is logged", () =>
    listener.telemetry.lines.some(({ message }) => message === "peer refused"),
  );
  expect(listener.telemetry.lines).toContainEqual(
    expect.objectContaining({ message: "peer refused", fields: refusal }),
  );
  expect(JSON.stringify([listener.telemetry.lines, dialler.telemetry.lines])).not.toMatch(
    /s3cret|"new"|"old"/,
  );
});
