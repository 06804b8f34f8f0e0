import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type AddressInfo, type Socket } from "node:net";
import { connect } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { Certificates } from "../../../src/node/io/certificates.ts";
import { systemClock } from "../../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { eventually } from "../../support/eventually.ts";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

async function firstBytes(socket: Socket): Promise<void> {
  await eventually(() => expect(socket.bytesRead).toBeGreaterThan(0));
}

// A member whose workers are unavailable serves a connection like this.
test.skipIf(!needs("openssl"))(
  "a handshake that begins after the client's first message succeeds on a flowing socket",
  async () => {
    const authority = CertificateAuthority.create(temporaryFolder(), "authority");
    const { cert, key } = authority.issue("IP:127.0.0.1");
    const certificates = await Certificates.open(
      { tlsCa: authority.ca, tlsCert: cert, tlsKey: key },
      { clock: systemClock, telemetry: new RecordingTelemetry() },
    );
    const server = certificates.createServer(
      { allowPlaintext: false, headersTimeout: 60_000, requestCert: false },
      (socket, begin) => void firstBytes(socket).then(begin),
    );
    await using listener = createServer((socket) => server.emit("connection", socket.resume()));
    await once(listener.listen(0, "127.0.0.1"), "listening");
    const { port } = listener.address() as AddressInfo;
    const client = connect({ host: "127.0.0.1", port, ca: readFileSync(authority.ca) });
    onTestFinished(() => void client.destroy());
    await once(client, "secureConnect");
    expect(client.authorized).toBe(true);
    client.destroy();
  },
);
