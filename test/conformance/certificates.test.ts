import { copyFile, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { flagOf } from "../../src/core/config/config.ts";
import { Certificates } from "../../src/node/io/certificates.ts";
import { systemClock } from "../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../src/simulation/adapters/recording-telemetry.ts";
import { AppliedFiles } from "../../src/node/io/files/watched-files.ts";
import {
  CertificateAuthority,
  type IssuedCertificate,
} from "../support/processes/certificate-authority.ts";
import { folderPrefix } from "../support/processes/leftovers.ts";
import { run } from "../support/processes/run.ts";
import { needs } from "../support/needs.ts";

describe.skipIf(!needs("openssl"))("certificate files", () => {
  let folder: string;
  let files: Readonly<Record<"tlsCert" | "tlsKey" | "tlsCa", string>>;
  let otherKey: string;

  beforeAll(async () => {
    folder = await mkdtemp(folderPrefix("test"));
    const testCa = CertificateAuthority.create(folder, "authority");
    const { cert, key } = testCa.issue("IP:127.0.0.1");
    files = { tlsCert: cert, tlsKey: key, tlsCa: testCa.ca };
    otherKey = testCa.issue("IP:127.0.0.1").key;
  });
  afterAll(() => rm(folder, { recursive: true, force: true }));

  const open = (overrides: Partial<typeof files> = {}) => {
    const modules = { clock: systemClock, telemetry: new RecordingTelemetry() };
    return Certificates.open({ ...files, ...overrides }, modules);
  };

  test("a matching certificate, key and CA are loaded, and the expiry is exported as a metric", async () => {
    const telemetry = new RecordingTelemetry();
    await Certificates.open(files, { clock: systemClock, telemetry });
    // They are issued for two days.
    const days = ((telemetry.gauge("certificateExpiry") ?? 0) - Date.now() / 1_000) / (24 * 3_600);
    expect(days).toBeGreaterThan(1.9);
    expect(days).toBeLessThanOrEqual(2);
  });

  test("the first expiry in the chain counts, and that of an unused or renewed CA does not", async () => {
    const expired = async (name: string): Promise<string> => {
      const [path, out] = [join(folder, name), join(folder, "expired")];
      run(
        "openssl",
        "x509",
        "-in",
        `${path}.pem`,
        "-key",
        `${path}.key`,
        "-days",
        "0",
        "-out",
        out,
      );
      return readFile(out, "utf8");
    };
    const statusWith = async (bundle: string) => {
      const [tlsCa, telemetry] = [join(folder, "bundle"), new RecordingTelemetry()];
      await writeFile(tlsCa, bundle);
      const { status } = await Certificates.open(
        { ...files, tlsCa },
        { clock: systemClock, telemetry },
      );
      expect(telemetry.gauge("certificateExpiry")).toBe(Date.parse(status.expiresAt) / 1_000);
      return { ...status, isValid: status.expiresInMs > 0 };
    };
    CertificateAuthority.create(folder, "unused");
    const [old, unused] = [await expired("authority"), await expired("unused")];
    const current = await readFile(files.tlsCa, "utf8");
    expect(await statusWith(old)).toMatchObject({ isValid: false, subject: "CN=authority" });
    expect(await statusWith(unused + old + current)).toMatchObject({
      isValid: true,
      trusted: true,
    });
    expect(await statusWith(unused)).toMatchObject({ isValid: true, trusted: false });
  });

  test("a reload does not replace the certificate with an expired one", async () => {
    const appliedFiles = new AppliedFiles();
    const certificates = await Certificates.open(files, {
      appliedFiles,
      clock: systemClock,
      telemetry: new RecordingTelemetry(),
    });
    const valid = certificates.credentials;
    const cert = run("openssl", "x509", "-in", files.tlsCert, "-key", files.tlsKey, "-days", "0");
    expect(() => appliedFiles.set("certificates", { ...valid, cert })).toThrow("has expired");
    expect(certificates.credentials).toBe(valid);
  });

  test("a reload keeps the certificate if peers would reject the new one", async () => {
    const [tlsCert, tlsKey] = [join(folder, "own.pem"), join(folder, "own.key")];
    const ca = CertificateAuthority.create(folder, "reloaded");
    const offer = async ({ cert, key }: IssuedCertificate): Promise<void> => {
      await copyFile(cert, tlsCert);
      await copyFile(key, tlsKey);
    };
    await offer(ca.issue("IP:127.0.0.1"));
    const appliedFiles = new AppliedFiles();
    const certificates = await Certificates.open(
      { asPeer: { host: "127.0.0.1" }, tlsCert, tlsKey, tlsCa: ca.ca },
      { appliedFiles, clock: systemClock, telemetry: new RecordingTelemetry() },
    );
    const valid = certificates.credentials;
    certificates.watch();
    onTestFinished(() => certificates.close());
    const reason = () => appliedFiles.checks[0]?.().unusable[0]?.reason ?? "";
    await offer(ca.issue("IP:127.0.0.2"));
    await expect.poll(reason, { timeout: 20_000 }).toMatch(/is not for 127.0.0.1.*kv cert renew/);
    await offer({ cert: files.tlsCert, key: files.tlsKey });
    await expect.poll(reason, { timeout: 20_000 }).toContain("fails a TLS handshake");
    expect(certificates.credentials).toBe(valid);
  });

  test("a reload does not replace the certificate with one that is not valid yet", async () => {
    const appliedFiles = new AppliedFiles();
    const modules = { appliedFiles, clock: systemClock, telemetry: new RecordingTelemetry() };
    const valid = (await Certificates.open(files, modules)).credentials;
    const wallMs = vi.spyOn(systemClock, "wallMs").mockReturnValue(Date.now() - 86_400_000);
    onTestFinished(() => wallMs.mockRestore());
    const renewed = { ...valid, cert: `${valid.cert}\n` };
    expect(() => appliedFiles.set("certificates", renewed)).toThrow("is not valid before");
  });

  test("a CA file may bundle several certificates, but is rejected if one is corrupt", async () => {
    const ca = await readFile(files.tlsCa, "utf8");
    const bundle = join(folder, "both");
    await writeFile(bundle, `the old one\n${ca}the new one\n${ca}`);
    await open({ tlsCa: bundle });
    const damaged = ca.split("\n").toSpliced(2, 1).join("\n");
    await writeFile(bundle, `${ca}${damaged}`);
    await expect(open({ tlsCa: bundle })).rejects.toMatchObject({ code: "option-invalid" });
  });

  test("an empty CA file is rejected, because Node.js would then trust its public CAs", async () => {
    const empty = join(folder, "empty");
    await writeFile(empty, "");
    await expect(open({ tlsCa: empty })).rejects.toThrow(
      `--tls-ca ${empty} contains no PEM certificate`,
    );
  });

  test("a key that does not match the certificate is rejected with an error that names its file", async () => {
    await expect(open({ tlsKey: otherKey })).rejects.toMatchObject({
      code: "option-invalid",
      message: `--tls-key ${otherKey} cannot be used with --tls-cert: key values mismatch`,
    });
  });

  test.each(["tlsCert", "tlsKey", "tlsCa"] as const)(
    "a missing or wrong %s file is rejected with its flag and path",
    async (name) => {
      const missing = join(folder, "none");
      const wrong = name === "tlsKey" ? files.tlsCert : files.tlsKey;
      for (const [file, expectedMessage] of [
        [missing, "cannot be read: Error: ENOENT"],
        [
          wrong,
          name === "tlsKey"
            ? "contains no unencrypted PEM private key"
            : "contains no PEM certificate",
        ],
      ] as const) {
        const error: unknown = await open({ [name]: file }).catch((reason: unknown) => reason);
        expect(error).toMatchObject({ code: "option-invalid" });
        expect(String(error)).toContain(`${flagOf(name)} ${file} ${expectedMessage}`);
      }
    },
  );
});
