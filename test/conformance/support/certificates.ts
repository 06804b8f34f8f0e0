import { mkdtemp, rm } from "node:fs/promises";
import { Certificates } from "../../../src/node/io/certificates.ts";
import { systemClock } from "../../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { folderPrefix } from "../../support/processes/leftovers.ts";

/**
 * Certificates issued by one new CA, loaded as a node loads them.
 * @param names the subject alternative name of each, e.g. `IP:127.0.0.1`
 */
export async function issueCertificates<const Names extends readonly string[]>(
  ...names: Names
): Promise<{ readonly [K in keyof Names]: Certificates }> {
  const folder = await mkdtemp(folderPrefix("test"));
  const testCa = CertificateAuthority.create(folder, "authority");
  const opened = await Promise.all(
    names.map((name) => {
      const { cert, key } = testCa.issue(name);
      const files = { tlsCert: cert, tlsKey: key, tlsCa: testCa.ca };
      return Certificates.open(files, { clock: systemClock, telemetry: new RecordingTelemetry() });
    }),
  );
  await rm(folder, { recursive: true });
  return opened as { readonly [K in keyof Names]: Certificates };
}
