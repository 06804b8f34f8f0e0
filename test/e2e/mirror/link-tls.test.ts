// The HTTPS client with which a mirror calls the other cluster, against a server that echoes the request.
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
import { startApi } from "../../unit/io/http/api.ts";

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
