// --tls-optional says who may still use plaintext: "all" (peers and clients), "clients" or "none".
import { beforeAll, describe, expect, test } from "vitest";
import type { Config } from "../../../src/core/config/config.ts";
import { parseNodeId } from "../../../src/core/ids.ts";
import type { Certificates } from "../../../src/node/io/certificates.ts";
import { needs } from "../../support/needs.ts";
import { issueCertificates } from "../support/certificates.ts";
import {
  untilConnected,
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
    const peers = new Map<string, OpenPeer>();
    const restart = async (
      index: number,
      tls: Config["tlsOptional"] | undefined,
    ): Promise<void> => {
      const member = members[index];
      if (member === undefined) throw new Error("expected three members");
      await peers.get(member.id)?.transport.close();
      const options = tls === undefined ? {} : { certificates, tlsOptional: tls };
      peers.set(member.id, await openPeer(member, members, { ...options, handler: echo }));
    };
    for (const index of [0, 1, 2]) await restart(index, undefined);
    // Four rolling restarts: TLS optional, TLS required, TLS optional, no TLS.
    for (const tls of ["all", "none", "all", undefined] as const) {
      for (const index of [1, 0, 2]) {
        await restart(index, tls);
        for (const [from, { transport }] of peers) {
          for (const to of ids.filter((id) => id !== from)) {
            // The first connection may still lead to the old process, and be about to close.
            let response: string | undefined;
            while (response !== ECHO_TEXT) {
              await untilConnected(transport, to);
              response = await sendEcho(transport, to);
            }
          }
        }
      }
    }
    expect([...peers.keys()].toSorted()).toEqual(ids);
    for (const { transport } of peers.values()) await transport.close();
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
