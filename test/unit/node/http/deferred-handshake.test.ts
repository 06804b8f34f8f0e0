import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type AddressInfo, type Socket } from "node:net";
import { connect } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { SendTimes } from "../../../../src/node/http/request/send-times.ts";
import { Certificates } from "../../../../src/node/io/certificates.ts";
import { systemClock } from "../../../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { eventually } from "../../../support/eventually.ts";
import { needs } from "../../../support/needs.ts";
import { CertificateAuthority } from "../../../support/processes/certificate-authority.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { startApi } from "./api.ts";

async function firstBytes(socket: Socket): Promise<void> {
  await eventually(() => expect(socket.bytesRead).toBeGreaterThan(0));
}

test.skipIf(!needs("openssl"))(
  "in a worker, a handshake succeeds although the socket has read the client's first message",
  async () => {
    const authority = CertificateAuthority.create(temporaryFolder(), "authority");
    const { cert, key } = authority.issue("IP:127.0.0.1");
    const certificates = await Certificates.open(
      { tlsCa: authority.ca, tlsCert: cert, tlsKey: key },
      { clock: systemClock, telemetry: new RecordingTelemetry() },
    );
    const worker = await startApi({ certificates });
    const adopt = (socket: Socket): void =>
      worker.adopt(socket, new SendTimes(systemClock).share());
    await using listener = createServer(
      (socket) => void firstBytes(socket).then(() => adopt(socket)),
    );
    await once(listener.listen(0, "127.0.0.1"), "listening");
    const { port } = listener.address() as AddressInfo;
    const client = connect({ host: "127.0.0.1", port, ca: readFileSync(authority.ca) });
    onTestFinished(() => void client.destroy());
    await once(client, "secureConnect");
    expect(client.authorized).toBe(true);
    client.destroy();
  },
);
