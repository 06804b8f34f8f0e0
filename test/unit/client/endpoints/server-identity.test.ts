import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import tls from "node:tls";
import { expect, onTestFinished, test, vi } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { needs, needsIpv6 } from "../../../support/needs.ts";
import { CertificateAuthority } from "../../../support/processes/certificate-authority.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

test.skipIf(!needs("openssl") || !needsIpv6()).each([
  ["IP:::1", { value: { ready: true } }],
  ["IP:::2,IP:127.0.0.1,DNS:localhost", { reason: { code: "certificate-untrusted" } }],
])(
  "the client checks an IPv6 endpoint against %s, even if Node.js takes the address for a name",
  async (names, result) => {
    const { checkServerIdentity } = tls;
    const faulty = vi
      .spyOn(tls, "checkServerIdentity")
      .mockImplementation((_, certificate) => checkServerIdentity("", certificate));
    onTestFinished(() => faulty.mockRestore());
    const authority = CertificateAuthority.create(temporaryFolder(), "ca");
    const { cert, key } = authority.issue(names);
    const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (_, reply) =>
      reply.end("ready\n"),
    );
    onTestFinished(() => server.close().closeAllConnections());
    await once(server.listen(0, "::1"), "listening");
    const url = `https://[::1]:${(server.address() as AddressInfo).port}`;
    const ca = readFileSync(authority.ca, "utf8");
    await using client = new KvClient({ endpoints: url, ca, timeoutMs: 60_000 });
    expect(await Promise.allSettled([client.admin.ready(url)])).toMatchObject([result]);
  },
);
