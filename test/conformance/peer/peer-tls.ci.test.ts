// --tls-optional says who may still use plaintext: "all" (peers and clients), "clients" or "none".
import { beforeAll, describe, expect, test } from "vitest";
import type { Config } from "../../../src/core/config/config.ts";
import { parseNodeId, type NodeId } from "../../../src/core/ids.ts";
import type { Certificates } from "../../../src/node/io/certificates.ts";
import { eventually } from "../../support/eventually.ts";
import { needs } from "../../support/needs.ts";
import { issueCertificates } from "../support/certificates.ts";
import {
  echo,
  ECHO_TEXT,
  sendEcho,
  membersOnLoopback,
  N1,
  openPeer,
  twoMembers,
  unreachableReason,
  N2,
  until,
  type OpenPeer,
} from "../support/peers.ts";
import { Wiretap } from "../support/wiretap.ts";

describe.skipIf(!needs("openssl"))("migrating peer connections to TLS", () => {
  let certificates: Certificates;
  let untrustedCertificates: Certificates;

  beforeAll(async () => {
    [certificates] = await issueCertificates("IP:127.0.0.1");
    [untrustedCertificates] = await issueCertificates("IP:127.0.0.1");
  });

  test("rolling restarts take three nodes from plaintext to TLS and back", async () => {
    const ids = ["n1", "n2", "n3"].map(parseNodeId);
    const members = await membersOnLoopback(ids);
    const taps = await Promise.all(members.map(({ address }) => Wiretap.open(address)));
    const tapped = members.map((member, index) => ({
      ...member,
      address: taps[index]?.address ?? member.address,
    }));
    const peers = new Map<string, OpenPeer>();
    const withTls = new Set<string>();
    const restart = async (
      index: number,
      tls: Config["tlsOptional"] | undefined,
    ): Promise<void> => {
      const member = members[index];
      if (member === undefined) throw new Error("expected three members");
      await peers.get(member.id)?.transport.close();
      const options = tls === undefined ? {} : { certificates, tlsOptional: tls };
      if (tls === undefined) withTls.delete(member.id);
      else withTls.add(member.id);
      peers.set(member.id, await openPeer(member, tapped, { ...options, handler: echo }));
    };
    const expectEcho = async (from: string, { transport }: OpenPeer, to: NodeId): Promise<void> => {
      for (const tap of taps) tap.traffic = "";
      // The first connection may still lead to the old process, and be about to close.
      await eventually(async () => expect(await sendEcho(transport, to)).toBe(ECHO_TEXT));
      const { traffic = "" } = taps[ids.indexOf(to)] ?? {};
      expect(traffic, "the request must pass the wiretap").not.toBe("");
      const isEncrypted = withTls.has(from) && withTls.has(to);
      expect(traffic.includes(ECHO_TEXT), `${from} → ${to} is plaintext`).toBe(!isEncrypted);
    };
    for (const index of [0, 1, 2]) await restart(index, undefined);
    // Four rolling restarts: TLS optional, TLS required, TLS optional, no TLS.
    for (const tls of ["all", "none", "all", undefined] as const) {
      for (const index of [1, 0, 2]) {
        await restart(index, tls);
        for (const [from, peer] of peers) {
          for (const to of ids.filter((id) => id !== from)) await expectEcho(from, peer, to);
        }
      }
    }
    for (const { transport } of peers.values()) await transport.close();
    for (const tap of taps) tap.close();
  });

  test.each(["none", "clients"] as const)(
    "with --tls-optional %s, no plaintext peer connection is made in either direction",
    async (tlsOptional) => {
      const { members, member1, member2 } = await twoMembers();
      await using secure = await openPeer(member1, members, { certificates, tlsOptional });
      await using plain = await openPeer(member2, members, { handler: echo });
      await until("the TLS node's dial has failed", () =>
        /no TLS connection/.test(unreachableReason(secure.transport, N2)),
      );
      await until(
        "the plaintext node's dial has failed",
        () => unreachableReason(plain.transport, N1) !== "not connected yet",
      );
      expect(plain.telemetry.count("peerConnections", N1, "connected")).toBe(0);
      expect(secure.telemetry.count("peerConnections", N2, "connected")).toBe(0);
    },
  );

  test("with optional TLS, an untrusted certificate is reported and causes no fallback to plaintext", async () => {
    const { members, member1, member2 } = await twoMembers();
    const tlsOptional = "all";
    await using trusted = await openPeer(member1, members, { certificates, tlsOptional });
    await using untrusted = await openPeer(member2, members, {
      certificates: untrustedCertificates,
      tlsOptional,
    });
    await until("both report a certificate error", () =>
      [unreachableReason(trusted.transport, N2), unreachableReason(untrusted.transport, N1)].every(
        (reason) => reason.includes("certificate"),
      ),
    );
    expect(trusted.telemetry.count("peerConnections", N2, "connected")).toBe(0);
    expect(untrusted.telemetry.count("peerConnections", N1, "connected")).toBe(0);
  });
});
