// Dialling a peer by name, over real sockets. The resolver is the test's own, and the timeouts count ticks.
import { once } from "node:events";
import net, { createServer, type Socket } from "node:net";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Member } from "../../../src/core/layout/member.ts";
import { needs } from "../../support/needs.ts";
import { issueCertificates } from "../support/certificates.ts";
import {
  N2,
  openPeer,
  twoMembers,
  unreachableReason,
  until,
  untilConnected,
  withMemberAddress,
} from "../support/peers.ts";
import { tickClock } from "../support/tick-clock.ts";

const LOOPBACK = "127.0.0.1";

/** Two members that list n2 as n2.test. */
async function namedMembers(): Promise<{
  members: readonly Member[];
  member1: Member;
  member2: Member;
}> {
  const two = await twoMembers();
  const named = { ...two.member2.address, host: "n2.test" };
  return { ...two, members: withMemberAddress(two.members, N2, named) };
}

test("a look-up that takes longer than the connect timeout leads to a connection", async () => {
  const { members, member1, member2 } = await namedMembers();
  const lookUp = (): Promise<string[]> =>
    new Promise((resolve) => tickClock.after(400, () => resolve([LOOPBACK])));
  await using _n2 = await openPeer(member2, members);
  await using n1 = await openPeer(member1, members, { lookUp, peerConnectTimeoutMs: 200 });
  await untilConnected(n1.transport, N2);
  expect(n1.transport.peerState(N2).dnsProblem).toBeUndefined();
});

test("a node that starts while DNS is down says so, and finds a peer that dials it", async () => {
  const { members, member1, member2 } = await namedMembers();
  const lookUp = (): Promise<never> => Promise.reject(new Error("EAI_AGAIN"));
  const dnsProblem = "DNS look-up failed: EAI_AGAIN";
  await using n1 = await openPeer(member1, members, { lookUp });
  await until("DNS is the reason", () => unreachableReason(n1.transport, N2) === dnsProblem);
  await using _n2 = await openPeer(member2, members);
  await untilConnected(n1.transport, N2);
  expect(n1.transport.peerState(N2)).toMatchObject({ dnsProblem });
});

test("a name that DNS denies is a problem of DNS while its peer is up, and a sign of its end afterwards", async () => {
  const { members, member1, member2 } = await namedMembers();
  const lookUp = (): Promise<never> =>
    Promise.reject(Object.assign(new Error(), { code: "ENOTFOUND" }));
  const dnsProblem = "DNS does not know n2.test (ENOTFOUND)";
  await using n1 = await openPeer(member1, members, { lookUp });
  {
    await using _n2 = await openPeer(member2, members);
    await untilConnected(n1.transport, N2);
    expect(n1.transport.peerState(N2)).toMatchObject({ dnsProblem });
  }
  await until("DNS is the reason", () =>
    unreachableReason(n1.transport, N2).startsWith(dnsProblem),
  );
  expect(n1.transport.peerState(N2)).toEqual({
    kind: "unreachable",
    reason: expect.any(String),
    hasEnded: true,
  });
});

test("a silent address delays a name's next one by 250 ms, whatever the default of Node.js", async () => {
  const { members, member1, member2 } = await namedMembers();
  const connect = vi.spyOn(net, "connect");
  onTestFinished(() => connect.mockRestore());
  await using _n2 = await openPeer(member2, members);
  await using n1 = await openPeer(member1, members, { lookUp: () => Promise.resolve([LOOPBACK]) });
  await untilConnected(n1.transport, N2);
  expect(connect).toHaveBeenCalledWith(
    expect.objectContaining({ host: "n2.test", autoSelectFamilyAttemptTimeout: 250 }),
  );
});

describe.skipIf(!needs("openssl"))("with TLS", () => {
  test.each([
    ["DNS:n2.test", /^$/],
    ["IP:127.0.0.1", /does not match/],
  ])(
    "a name's second address is tried, and the certificate (%s) is checked against the name",
    async (subject, reason) => {
      const [certificates] = await issueCertificates(`${subject},IP:${LOOPBACK}`);
      const { members, member1, member2 } = await namedMembers();
      const lookUp = (): Promise<string[]> => Promise.resolve(["127.0.0.2", LOOPBACK]);
      await using _n2 = await openPeer(member2, members, { certificates });
      await using n1 = await openPeer(member1, members, { certificates, lookUp });
      await until("the dial ends", () => reason.test(unreachableReason(n1.transport, N2)));
      expect(unreachableReason(n1.transport, N2)).toMatch(reason);
    },
  );

  test("the connect timeout closes a socket that is still connecting", async () => {
    const [certificates] = await issueCertificates(`IP:${LOOPBACK}`);
    const { members, member1, member2 } = await twoMembers();
    const silent = createServer((socket) => socket.on("error", () => {}).resume());
    onTestFinished(() => void silent.close());
    await once(silent.listen(member2.address), "listening");
    const accepted = once(silent, "connection") as Promise<[Socket]>;
    await using n1 = await openPeer(member1, members, { certificates, peerConnectTimeoutMs: 50 });
    const [socket] = await accepted;
    await new Promise<void>((resolve) => tickClock.after(200, resolve));
    expect(socket.destroyed).toBe(true);
    expect(unreachableReason(n1.transport, N2)).toBe("no handshake within 50 ms");
  });
});
