// The HTTPS client with which a mirror calls the other cluster, against a server that echoes the request.
import { readFileSync } from "node:fs";
import { Client } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { utf8, utf8Text } from "../../../src/core/encoding/bytes.ts";
import { messageOf } from "../../../src/core/errors.ts";
import { parseBucketName } from "../../../src/core/ids.ts";
import { Certificates } from "../../../src/node/io/certificates.ts";
import { HttpMirrorLink } from "../../../src/node/io/mirror/http-mirror-link.ts";
import { systemClock } from "../../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { startApi } from "../../unit/node/http/api.ts";

test("a mirror needs both --mirror-ca and a client certificate to reach a cluster that requires mutual TLS", async () => {
  const testCa = CertificateAuthority.create(temporaryFolder(), "ca");
  const { cert: tlsCert, key: tlsKey } = testCa.issue("IP:127.0.0.1");
  const modules = { clock: systemClock, telemetry: new RecordingTelemetry() };
  const certificates = await Certificates.open({ tlsCert, tlsKey, tlsCa: testCa.ca }, modules);
  const api = await startApi({
    certificates,
    options: { tlsClients: "verified" },
    mirrors: { serve: async (_, bytes) => bytes },
  });
  onTestFinished(() => api.drain());
  const peer = {
    bucket: parseBucketName("carts"),
    urls: [`https://127.0.0.1:${api.address.port}`],
  };
  // Returns the response's text, or the error message.
  const request = async (mirrorCa: string | undefined, clientCertificates?: Certificates) => {
    const link = await HttpMirrorLink.open(
      { mirrorCa },
      { ...modules, certificates: clientCertificates },
    );
    return link
      .request(peer, utf8("echo"), 60_000)
      .then(utf8Text, messageOf)
      .finally(() => link.close());
  };
  expect(await request(undefined, certificates)).toContain("not trusted (check --mirror-ca");
  expect(await request(testCa.ca)).toContain("denied access: no certificate was sent");
  expect(await request(testCa.ca, certificates)).toBe("echo");
});

test("a certificate from --mirror-client-ca counts only on the replication route", async () => {
  // The manual gives every CA the same name.
  const create = (): CertificateAuthority => CertificateAuthority.create(temporaryFolder(), "ca");
  const [own, otherSite, unknown] = [create(), create(), create()];
  const { cert: tlsCert, key: tlsKey } = own.issue("IP:127.0.0.1");
  const api = await startApi({
    certificates: await Certificates.open(
      { tlsCert, tlsKey, tlsCa: own.ca, mirrorClientCa: otherSite.ca },
      { clock: systemClock, telemetry: new RecordingTelemetry() },
    ),
    options: { tlsClients: "verified" },
    mirrors: { serve: async (_, bytes) => bytes },
  });
  const statusesWith = async (issuer: CertificateAuthority): Promise<number[]> => {
    const { cert, key } = issuer.issue("DNS:client");
    const connect = { ca: readFileSync(own.ca), cert: readFileSync(cert), key: readFileSync(key) };
    const client = new Client(`https://127.0.0.1:${api.address.port}`, { connect });
    onTestFinished(() => client.destroy());
    const pull = { method: "POST", path: "/v1/mirrors/carts/replication", body: "x" };
    const statuses: number[] = [];
    // The last one resumes the TLS session.
    for (const request of [pull, pull, { method: "GET", path: "/v1/cluster", reset: true }, pull]) {
      const { body, statusCode } = await client.request(request);
      await body.dump();
      statuses.push(statusCode);
    }
    return statuses;
  };
  expect(await statusesWith(own)).toEqual([200, 200, 200, 200]);
  expect(await statusesWith(otherSite)).toEqual([200, 200, 403, 200]);
  expect(await statusesWith(unknown)).toEqual([403, 403, 403, 403]);
});
