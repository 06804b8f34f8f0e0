import { describe, expect, test } from "vitest";
import {
  connected,
  echo,
  ECHOED,
  echoOf,
  membersOnLoopback,
  ONE,
  openPeer,
  reasonOf,
  TWO,
  until,
} from "./support/peers.ts";

const REFUSAL =
  "refused: another process runs as 'n2' at its address: each node id belongs to one process";

/** Members n1 and n2, and a second process that uses n2's id at another address. */
async function members() {
  const [one, two, spare] = await membersOnLoopback([ONE, TWO, TWO]);
  if (one === undefined || two === undefined || spare === undefined) throw new Error("expected three members");
  return { all: [one, two], one, two, second: { ...two, address: spare.address } };
}

describe("two processes with the same node id", () => {
  test("the process at the configured address stays connected, and the duplicate is rejected with a reason", async () => {
    const { all, one, two, second } = await members();
    await using n1 = await openPeer(one, all, { handler: echo });
    await using n2 = await openPeer(two, all, { handler: echo });
    await connected(n1.transport, TWO);
    await connected(n2.transport, ONE);
    await using other = await openPeer(second, all);
    await until("the handshake is rejected", () => reasonOf(other.transport, ONE) === REFUSAL);
    expect(await echoOf(n2.transport, ONE)).toBe(ECHOED);
    expect(await echoOf(n1.transport, TWO)).toBe(ECHOED);
    expect(n2.telemetry.count("peerConnections", ONE, "lost")).toBe(0);
    const logged = n1.telemetry.lines.filter(({ message }) => message === "peer refused");
    expect(logged.map(({ fields }) => fields)).toEqual([
      { from: TWO, refusal: REFUSAL.replace("refused: ", "") },
    ]);
  });

  test("a duplicate that connected first is dropped once the configured address responds", async () => {
    const { all, one, two, second } = await members();
    await using n1 = await openPeer(one, all, { handler: echo });
    await using other = await openPeer(second, all);
    await connected(other.transport, ONE);
    await using n2 = await openPeer(two, all, { handler: echo });
    await until("the handshake is rejected", () => reasonOf(other.transport, ONE) === REFUSAL);
    await connected(n2.transport, ONE);
    expect(await echoOf(n2.transport, ONE)).toBe(ECHOED);
    expect(await echoOf(n1.transport, TWO)).toBe(ECHOED);
  });

  test("a process restarted at the same address is accepted immediately", async () => {
    const { all, one, two } = await members();
    await using n1 = await openPeer(one, all, { handler: echo });
    for (let run = 0; run < 3; run += 1) {
      await using n2 = await openPeer(two, all, { handler: echo });
      await connected(n2.transport, ONE);
      await connected(n1.transport, TWO);
      expect(await echoOf(n2.transport, ONE)).toBe(ECHOED);
    }
    expect(n1.telemetry.lines.filter(({ message }) => message === "peer refused")).toEqual([]);
  });
});
