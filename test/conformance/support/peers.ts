import { ClusterSecret, type Secret } from "../../../src/core/access/cluster-secret.ts";
import { utf8, utf8Text } from "../../../src/core/encoding/bytes.ts";
import type { NodeInfo } from "../../../src/core/releases/node-info.ts";
import { parseClusterId, parseNodeId, type ClusterId, type NodeId } from "../../../src/core/ids.ts";
import type { Backlog } from "../../../src/core/limits/backlog.ts";
import type { Finalisation } from "../../../src/core/layout/cluster-config.ts";
import { FIRST_EPOCH_NUMBER, Layout } from "../../../src/core/layout/layout.ts";
import type { Member } from "../../../src/core/layout/member.ts";
import { refusalOfPeer } from "../../../src/core/membership/peer-rejection.ts";
import { payloadBytesMax } from "../../../src/core/messages/request.ts";
import type { Reply, RequestHandler } from "../../../src/ports/transport.ts";
import type { Certificates } from "../../../src/node/io/certificates.ts";
import {
  PeerTransport,
  type PeerTransportOptions,
} from "../../../src/node/io/peer/peer-transport.ts";
import { systemRng } from "../../../src/node/io/system-rng.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { eventually } from "../../support/eventually.ts";
import { tickClock } from "./tick-clock.ts";

export const N1 = parseNodeId("n1");
export const N2 = parseNodeId("n2");
const LONG_MS = 60_000;

export const ECHO_TEXT = "are you there?";

export const echo: RequestHandler = (payload, respond) =>
  respond((writer) => writer.bytes(payload));

export const CLUSTER: ClusterId = parseClusterId("conformance");
export const VALUE_BYTES_MAX = 1024 * 1024;

/** Polls until a condition that depends on real sockets is true. */
export async function until(what: string, condition: () => boolean): Promise<void> {
  await eventually(() => {
    if (!condition()) throw new Error(`timed out waiting until ${what}`);
  });
}

/** Members on free ports of loopback. */
export async function membersOnLoopback(ids: readonly NodeId[]): Promise<readonly Member[]> {
  const ports = await freePorts(ids.length);
  return ids.map((id, i) => ({
    id,
    zone: undefined,
    address: { host: "127.0.0.1", port: ports[i] ?? 0 },
  }));
}

type Options = Partial<Omit<PeerTransportOptions, "identity">> & {
  readonly backlog?: Backlog;
  readonly clusterId?: ClusterId;
  readonly secret?: Secret;
  /** Previous secrets that the peer also accepts. */
  readonly previous?: readonly Secret[];
  readonly certificates?: Certificates | undefined;
  readonly lookUp?: () => Promise<readonly string[]>;
  /** The peer's epoch number. */
  readonly epoch?: number;
  readonly onLaterEpoch?: () => void;
  /** The release that the peer announces. Release 0.1.0 announces none. */
  readonly nodeInfo?: () => NodeInfo;
  /** The finalised release. Without this option, the peer checks neither release nor cluster identity. */
  readonly finalisation?: () => Finalisation | undefined;
};

export interface OpenPeer extends AsyncDisposable {
  readonly secret: ClusterSecret;
  readonly transport: PeerTransport;
  readonly telemetry: RecordingTelemetry;
}

/** Opens a real transport for a member, with short timeouts by default. */
export async function openPeer(
  member: Member,
  members: readonly Member[],
  opts: Options & { readonly handler?: RequestHandler } = {},
): Promise<OpenPeer> {
  const {
    backlog,
    handler = () => {},
    clusterId = CLUSTER,
    secret,
    previous = [],
    certificates,
    lookUp,
    ...others
  } = opts;
  const {
    epoch = FIRST_EPOCH_NUMBER,
    onLaterEpoch = () => {},
    nodeInfo,
    finalisation,
    ...options
  } = others;
  const telemetry = new RecordingTelemetry();
  const layout = new Layout({ number: epoch, members });
  const shared = new ClusterSecret(secret, ...previous);
  const transport = new PeerTransport(
    {
      identity: { id: member.id, clusterId, secret: shared },
      address: member.address,
      peers: members,
      tlsOptional: "none",
      payloadBytesMax: payloadBytesMax(VALUE_BYTES_MAX),
      peerQueueBytesMax: 64 * 1024 * 1024,
      peerInFlightMax: 1_000,
      peerConnectTimeoutMs: 2_000,
      peerSilenceMs: 1_000,
      peerReconnectDelayMs: 5,
      ...options,
    },
    {
      backlog,
      clock: tickClock,
      rng: systemRng(),
      telemetry,
      resolve:
        lookUp &&
        ((_name, _options, done) =>
          void lookUp().then(
            (ips) =>
              done(
                null,
                ips.map((address) => ({ address, family: 4 })),
              ),
            (error: Error) => done(error, []),
          )),
      certificates,
    },
  );
  await transport.open({
    layout: () => layout,
    onLaterEpoch,
    handler,
    ...(nodeInfo && { nodeInfo }),
    refusalOfPeer: (peer, presented) =>
      finalisation &&
      refusalOfPeer(
        { id: member.id, finalisation: finalisation(), wallMs: Date.now() },
        { peer, nodeInfo: presented },
      ),
  });
  return { secret: shared, transport, telemetry, [Symbol.asyncDispose]: () => transport.close() };
}

export function sendRequest(
  transport: PeerTransport,
  to: NodeId,
  payload: Uint8Array | string,
): Reply[] {
  const replies: Reply[] = [];
  transport.send(to, {
    deadline: tickClock.now() + LONG_MS,
    encode: (writer) => writer.bytes(typeof payload === "string" ? utf8(payload) : payload),
    onReply: (reply) => replies.push(reply),
  });
  return replies;
}

export function untilConnected(transport: PeerTransport, peer: NodeId): Promise<void> {
  return until(`${peer} is connected`, () => transport.peerState(peer).kind === "connected");
}

export function unreachableReason(transport: PeerTransport, peer: NodeId): string {
  const state = transport.peerState(peer);
  return state.kind === "unreachable" ? state.reason : "";
}

export async function sendEcho(
  transport: PeerTransport,
  peer: NodeId,
): Promise<string | undefined> {
  const replies = sendRequest(transport, peer, ECHO_TEXT);
  await until("the response arrives", () => replies.length > 0);
  return replies[0]?.kind === "payload" ? utf8Text(replies[0].payload) : undefined;
}

/** Two members, n1 and n2. */
export async function twoMembers(): Promise<{
  members: readonly Member[];
  member1: Member;
  member2: Member;
}> {
  const members = await membersOnLoopback([N1, N2]);
  const [member1, member2] = members;
  if (member1 === undefined || member2 === undefined) throw new Error("expected two members");
  return { members, member1, member2 };
}

/** The same members with one address changed. Addresses do not affect the epoch. */
export function withMemberAddress(
  members: readonly Member[],
  id: NodeId,
  address: Member["address"],
) {
  return members.map((member) => (member.id === id ? { ...member, address } : member));
}
