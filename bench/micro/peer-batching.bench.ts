import { afterAll, bench, describe } from "vitest";
import { ClusterSecret } from "../../src/core/access/cluster-secret.ts";
import { parseClusterId, parseNodeId } from "../../src/core/ids.ts";
import { FIRST_EPOCH_NUMBER, Layout } from "../../src/core/layout/layout.ts";
import type { Member } from "../../src/core/layout/layout.ts";
import { payloadBytesMax } from "../../src/core/messages/request.ts";
import { PeerTransport } from "../../src/node/io/peer/peer-transport.ts";
import { systemClock } from "../../src/node/io/system-clock.ts";
import { systemRng } from "../../src/node/io/system-rng.ts";
import type { RequestHandler } from "../../src/ports/transport.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import { silentTelemetry } from "./silent-telemetry.ts";

const PAYLOAD = new Uint8Array(150).fill(7);
const LONG_MS = 3_600_000;
const CONNECT_TRIES_MAX = 500;
const echo: RequestHandler = (payload, answer) => answer((writer) => writer.bytes(payload));

/** Two members on loopback; the second responds to the first. */
async function openPair(): Promise<{ asking: PeerTransport; close: () => Promise<void> }> {
  const ids = ["n1", "n2"].map((id) => parseNodeId(id));
  const ports = await freePorts(ids.length);
  const members = ids.map((id, index): Member => ({
    id,
    zone: undefined,
    address: { host: "127.0.0.1", port: ports[index] ?? 0 },
  }));
  const layout = new Layout({ number: FIRST_EPOCH_NUMBER, members });
  const [asking, answering] = await Promise.all(
    members.map(async ({ id, address }) => {
      const transport = new PeerTransport(
        {
          identity: {
            id,
            clusterId: parseClusterId("bench"),
            secret: new ClusterSecret(undefined),
          },
          address,
          peers: members,
          tlsOptional: "none",
          payloadBytesMax: payloadBytesMax(1024 * 1024),
          peerQueueBytesMax: 64 * 1024 * 1024,
          peerInFlightMax: 10_000,
          peerConnectTimeoutMs: 2_000,
          peerSilenceMs: 10_000,
          peerReconnectDelayMs: 5,
        },
        {
          clock: systemClock,
          rng: systemRng(),
          telemetry: silentTelemetry(),
        },
      );
      await transport.open({ layout: () => layout, handler: echo });
      return transport;
    }),
  );
  if (asking === undefined || answering === undefined) throw new Error("two members");
  await connected(asking);
  return {
    asking,
    close: async () => {
      await asking.close();
      await answering.close();
    },
  };
}

async function connected(transport: PeerTransport): Promise<void> {
  for (let tries = 0; tries < CONNECT_TRIES_MAX; tries += 1) {
    if (transport.peerState(parseNodeId("n2")).kind === "connected") return;
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  throw new Error("the pair did not connect");
}

describe.each([1, 64, 512])(
  "peer link over loopback, %i requests of 150 bytes at once",
  async (requests) => {
    const { asking, close } = await openPair();
    afterAll(close);
    const askOne = (): Promise<void> =>
      new Promise((resolve, reject) =>
        asking.send(parseNodeId("n2"), {
          deadline: systemClock.now() + LONG_MS,
          encode: (writer) => writer.bytes(PAYLOAD),
          onReply: ({ kind }) => (kind === "payload" ? resolve() : reject(new Error(kind))),
        }),
      );
    bench("leave together and are answered, both ends in this process", async () => {
      await Promise.all(Array.from({ length: requests }, askOne));
    });
  },
);
