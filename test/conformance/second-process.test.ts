import { describe, expect, test } from "vitest";
import {
  untilConnected,
  echo,
  ECHO_TEXT,
  sendEcho,
  membersOnLoopback,
  N1,
  openPeer,
  unreachableReason,
  N2,
  until,
} from "./support/peers.ts";

const REFUSAL =
  "refused: another process runs as 'n2' at its address: each node id belongs to one process";

/** Members n1 and n2, and a second process that uses n2's id at another address. */
async function membersWithDuplicate() {
  const [member1, member2, extra] = await membersOnLoopback([N1, N2, N2]);
  if (member1 === undefined || member2 === undefined || extra === undefined)
    throw new Error("expected three members");
  return {
    all: [member1, member2],
    member1,
    member2,
    second: { ...member2, address: extra.address },
  };
}

describe("two processes with the same node id", () => {
  test("the process at the configured address stays connected, and the duplicate is rejected with a reason", async () => {
    const { all, member1, member2, second: duplicateMember } = await membersWithDuplicate();
    await using n1 = await openPeer(member1, all, { handler: echo });
    await using n2 = await openPeer(member2, all, { handler: echo });
    await untilConnected(n1.transport, N2);
    await untilConnected(n2.transport, N1);
    await using duplicate = await openPeer(duplicateMember, all);
    await until(
      "the handshake is rejected",
      () => unreachableReason(duplicate.transport, N1) === REFUSAL,
    );
    expect(await sendEcho(n2.transport, N1)).toBe(ECHO_TEXT);
    expect(await sendEcho(n1.transport, N2)).toBe(ECHO_TEXT);
    expect(n2.telemetry.count("peerConnections", N1, "lost")).toBe(0);
    const logged = n1.telemetry.lines.filter(({ message }) => message === "peer refused");
    expect(logged.map(({ fields }) => fields)).toEqual([
      { from: N2, refusal: REFUSAL.replace("refused: ", "") },
    ]);
  });

  test("a duplicate that connected first is disconnected once the real node starts at the configured address", async () => {
    const { all, member1, member2, second: duplicateMember } = await membersWithDuplicate();
    await using n1 = await openPeer(member1, all, { handler: echo });
    await using duplicate = await openPeer(duplicateMember, all);
    await untilConnected(duplicate.transport, N1);
    await using n2 = await openPeer(member2, all, { handler: echo });
    await until(
      "the handshake is rejected",
      () => unreachableReason(duplicate.transport, N1) === REFUSAL,
    );
    await untilConnected(n2.transport, N1);
    expect(await sendEcho(n2.transport, N1)).toBe(ECHO_TEXT);
    expect(await sendEcho(n1.transport, N2)).toBe(ECHO_TEXT);
  });

  test("a process restarted at the same address is accepted immediately", async () => {
    const { all, member1, member2 } = await membersWithDuplicate();
    await using n1 = await openPeer(member1, all, { handler: echo });
    for (let run = 0; run < 3; run += 1) {
      await using n2 = await openPeer(member2, all, { handler: echo });
      await untilConnected(n2.transport, N1);
      await untilConnected(n1.transport, N2);
      expect(await sendEcho(n2.transport, N1)).toBe(ECHO_TEXT);
    }
    expect(n1.telemetry.lines.filter(({ message }) => message === "peer refused")).toEqual([]);
  });
});
