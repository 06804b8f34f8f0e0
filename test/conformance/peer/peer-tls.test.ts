import { beforeAll, describe, expect, test } from "vitest";
import type { Config } from "../../../src/core/config/config.ts";
import { parseNodeId } from "../../../src/core/ids.ts";
import type { Certificates } from "../../../src/node/io/certificates.ts";
import { needs } from "../../support/needs.ts";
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
  TWO,
  until,
} from "../support/peers.ts";
import type { OpenPeer } from "../support/peers.ts";

describe.skipIf(!needs("openssl"))("migrating peer connections to TLS", () => {
  let certificates: Certificates;
  let foreign: Certificates;

  beforeAll(async () => {
    [certificates] = await issueCertificates("IP:127.0.0.1");
    [foreign] = await issueCertificates("IP:127.0.0.1");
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
    for (const tls of ["all", "none", "all", undefined] as const) {
      for (const index of [1, 0, 2]) {
        await restart(index, tls);
        for (const [from, { transport }] of peers) {
          for (const to of ids.filter((id) => id !== from)) {
            // The first connection may still lead to the old process, and be about to close.
            let response: string | undefined;
            while (response !== ECHOED) {
              await connected(transport, to);
              response = await echoOf(transport, to);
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
      const { members, one, two } = await pair();
      await using secure = await openPeer(one, members, { certificates, tlsOptional });
      await using plain = await openPeer(two, members, { handler: echo });
      await until("the TLS node's dial has failed", () => /no TLS connection/.test(reasonOf(secure.transport, TWO)));
      await until("the plaintext node's dial has failed", () => reasonOf(plain.transport, ONE) !== "not connected yet");
      expect(plain.telemetry.count("peerConnections", ONE, "connected")).toBe(0);
      expect(secure.telemetry.count("peerConnections", TWO, "connected")).toBe(0);
    },
  );

  test("with optional TLS, an untrusted certificate is reported and causes no fallback to plaintext", async () => {
    const { members, one, two } = await pair();
    const tlsOptional = "all";
    await using right = await openPeer(one, members, { certificates, tlsOptional });
    await using wrong = await openPeer(two, members, { certificates: foreign, tlsOptional });
    await until("both report a certificate error", () =>
      [reasonOf(right.transport, TWO), reasonOf(wrong.transport, ONE)].every((reason) =>
        reason.includes("certificate"),
      ),
    );
    expect(right.telemetry.count("peerConnections", TWO, "connected")).toBe(0);
    expect(wrong.telemetry.count("peerConnections", ONE, "connected")).toBe(0);
  });
});
