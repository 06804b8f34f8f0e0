// Fuzzes the peer port of n1 in a real cluster. The test stops n3 and connects under its id.
// A handshake is two HTTP requests: an offer, which gets a challenge (200), and an upgrade with a proof of the secret
// (101 if accepted). Frames follow: length, checksum and correlation id (4 bytes each), then the request.
import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { VERSION } from "../../src/core/releases/build.ts";
import { parsePeers } from "../../src/core/config/config.ts";
import { parseClusterId, parseNodeId } from "../../src/core/ids.ts";
import { FIRST_EPOCH_NUMBER, Layout, type Epoch } from "../../src/core/layout/layout.ts";
import {
  CHALLENGE_HEADER,
  helloHeaders,
  PROOF_HEADER,
  proofOf,
} from "../../src/node/io/peer/handshake.ts";
import { nodeInfoHeaders } from "../../src/node/io/peer/node-info-headers.ts";
import {
  frame,
  RawDialler,
  requestText,
  upgradeText,
  type Headers,
} from "../conformance/support/raw-peer.ts";
import { message, requestBytes } from "../unit/core/messages/support.ts";
import {
  generateCases,
  heapUsedBytes,
  waitUntilAtMost,
  openSocketCount,
  sendMalformedInputs,
  tally,
  type MalformedInput,
} from "../support/processes/malformed-input.ts";
import {
  membersOf,
  startCluster,
  waitConnected,
  type Cluster,
} from "../support/processes/cluster.ts";
import type { ClusterNode } from "../support/processes/cluster-node.ts";
import { needsLinuxFile } from "../support/needs.ts";
import { send } from "../support/http/raw-http.ts";

const HANDSHAKE_CASES = 1_500;
const FRAME_CASES = 700;
const FRAME_HEADER_BYTES = 8;
const HEAP_GROWTH_BYTES_MAX = 48 * 1024 * 1024;
const SECRET = "the right one";

let cluster: Cluster;
let node: ClusterNode;
let peer = { host: "127.0.0.1", port: 0 };
/** The handshake headers that n3 sends when it dials n1. */
let validHeaders: Headers = {};
let epoch: Epoch;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, nodeEnv: () => ({ KV_SECRET: SECRET }) });
  node = cluster.node("n1");
  const members = await membersOf(node);
  const peers = parsePeers(members.map((it) => `${it.id}=${it.peerAddress}`).join(","));
  peer = peers.find(({ id }) => id === "n1")?.address ?? peer;
  ({ epoch } = new Layout({ number: FIRST_EPOCH_NUMBER, members: peers }));
  validHeaders = {
    ...helloHeaders({
      from: parseNodeId("n3"),
      to: parseNodeId("n1"),
      clusterId: parseClusterId("test"),
      epoch,
      nonce: "0123456789abcdef0123456789abcdef",
      run: "0011223344556677",
    }),
    ...nodeInfoHeaders({ release: VERSION, since: 0, identity: undefined }),
  };
});
afterAll(() => cluster.stop());

async function expectServing(): Promise<void> {
  await waitConnected(node);
  const port = Number(new URL(node.url).port);
  expect((await send({ port, target: "/livez" })).status).toBe(200);
  const target = "/v1/kv/default/after";
  const body = String(Math.random());
  expect((await send({ port, target: `${target}?w=all`, method: "PUT", body })).status).toBe(204);
  expect((await send({ port, target: `${target}?r=all` })).body).toBe(body);
  expect(node.running).toBe(true);
}

/** One to three bits to flip, each as [byte offset, bit]. */
const flips = (length: number) =>
  fc.array(fc.tuple(fc.nat(length - 1), fc.nat(7)), { minLength: 1, maxLength: 3 });
const bytes = fc.uint8Array({ maxLength: 300 }).map((it) => Buffer.from(it).toString("latin1"));

function flipped(text: string, changes: readonly (readonly [number, number])[]): string {
  const flippedBytes = Buffer.from(text, "latin1");
  for (const [at, bit] of changes) flippedBytes[at] = (flippedBytes[at] ?? 0) ^ (1 << bit);
  return flippedBytes.toString("latin1");
}

/** Handshakes without a valid proof of the secret, all of which must be rejected. */
function invalidHandshakes(): fc.Arbitrary<MalformedInput> {
  const offer = requestText(validHeaders);
  const proof = "0".repeat(64);
  const upgrade = upgradeText({ ...validHeaders, [PROOF_HEADER]: proof });
  const wrong = fc
    .tuple(fc.constantFrom(...Object.keys(validHeaders)), bytes)
    .map(([name, value]) => ({ ...validHeaders, [name]: value.replaceAll(/[\r\n]/g, "") }));
  const kinds: Readonly<Record<string, fc.Arbitrary<string>>> = {
    garbage: bytes,
    flippedOffer: flips(offer.length).map((it) => flipped(offer, it)),
    flippedUpgrade: flips(upgrade.length).map((it) => flipped(upgrade, it)),
    wrongOffer: wrong.map((it) => requestText(it)),
    wrongUpgrade: wrong.map((it) => upgradeText({ ...it, [PROOF_HEADER]: proof })),
    offerThenFalseProof: bytes.map((more) => `${offer}${upgrade}${more}`),
    truncated: fc.nat(upgrade.length - 1).map((length) => upgrade.slice(0, length)),
    otherPath: fc
      .constantFrom("/", "*", "/metrics", "http://n1/peer", "/peer/../x")
      .map((path) => requestText(validHeaders, path)),
    flood: fc
      .integer({ min: 1, max: 3_000 })
      .map((count) => offer.replace("\r\n\r\n", `\r\n${"a:b\r\n".repeat(count)}\r\n`)),
    body: fc
      .constantFrom("5", "9999999999", "x")
      .map((length) =>
        offer
          .replace("GET", "POST")
          .replace("\r\n\r\n", `\r\nContent-Length: ${length}\r\n\r\nvalue`),
      ),
  };
  const sendMode = fc.oneof(
    { weight: 15, arbitrary: fc.constant("end" as const) },
    { weight: 1, arbitrary: fc.constant("hold" as const) },
  );
  return fc.oneof(
    ...Object.entries(kinds).map(([kind, arbitrary]) =>
      fc.record<MalformedInput>({ kind: fc.constant(kind), bytes: arbitrary, sendMode }),
    ),
  );
}

/** Stops n3 during the callback, because n1 accepts no second peer with the id of a live node. */
async function withoutN3(action: () => Promise<void>): Promise<void> {
  const { n3 } = cluster.nodes;
  await n3?.stop();
  await action();
  n3?.start();
  await n3?.waitReady();
  await expectServing();
}

test.skipIf(!needsLinuxFile("/proc/self/fd"))(
  `${HANDSHAKE_CASES} unauthenticated peer connections are all rejected and closed, and leak no sockets or memory`,
  () =>
    withoutN3(async () => {
      const before = { sockets: openSocketCount(node.pid), heap: await heapUsedBytes(node.url) };
      const inputResults = await sendMalformedInputs(
        await generateCases(invalidHandshakes(), HANDSHAKE_CASES),
        peer.port,
      );
      expect(inputResults).toHaveLength(HANDSHAKE_CASES);
      expect(inputResults.filter(({ received }) => / 101 /.test(received))).toEqual([]);
      const unexpected = inputResults.filter(
        ({ received }) => !/^($|HTTP\/1\.1 (200|400|403|408|431) )/.test(received),
      );
      expect(unexpected).toEqual([]);
      await waitUntilAtMost("open sockets", before.sockets, () => openSocketCount(node.pid));
      await waitUntilAtMost("heap bytes", before.heap + HEAP_GROWTH_BYTES_MAX, () =>
        heapUsedBytes(node.url),
      );
      const statuses = ({ received }: { received: string }) =>
        [...received.matchAll(/^HTTP\/1\.1 (\d+)/gm)].map(([, status]) => status);
      for (const line of tally(inputResults, statuses)) console.info(line);
    }),
);

function framed(body: Uint8Array, { length = body.byteLength, sum = crc32(body) } = {}): Buffer {
  const header = Buffer.alloc(8);
  header.writeUInt32BE(length, 0);
  header.writeUInt32BE(sum, 4);
  return Buffer.concat([header, body]);
}

const flippedBytes = (
  validBytes: Uint8Array,
  changes: readonly (readonly [number, number])[],
): Buffer => Buffer.from(flipped(Buffer.from(validBytes).toString("latin1"), changes), "latin1");

/** Encoded peer requests of every kind, with bits flipped. */
const flippedFrames = fc
  .tuple(fc.nat(0xffffffff), message)
  .map(([correlation, it]) => frame(correlation, requestBytes(it)))
  .chain((validBytes) =>
    flips(validBytes.byteLength).map((changes) => flippedBytes(validBytes, changes)),
  );
/** Bits are flipped before the checksum is computed, so only the decoder can detect the corruption. */
const flippedBodies = fc
  .tuple(fc.nat(0xffffffff), message)
  .map(([correlation, { envelope, request }]) => {
    // Use the cluster's epoch, so that the request passes the epoch check.
    const validEnvelope = { ...envelope, epoch };
    return frame(correlation, requestBytes({ envelope: validEnvelope, request }));
  })
  .map((validBytes) => validBytes.subarray(FRAME_HEADER_BYTES))
  .chain((body) => flips(body.byteLength).map((changes) => framed(flippedBytes(body, changes))));

/** Corrupt frames that a faulty member might send after a valid handshake. */
const frames = fc.oneof(
  fc.record({ kind: fc.constant("request with flipped bits"), bytes: flippedFrames }),
  fc.record({
    kind: fc.constant("request with flipped bits and a valid checksum"),
    bytes: flippedBodies,
  }),
  fc.record({
    kind: fc.constant("garbage"),
    bytes: fc.uint8Array({ maxLength: 300 }).map((it) => Buffer.from(it)),
  }),
  fc.record({
    kind: fc.constant("valid frame with a random body"),
    bytes: fc.uint8Array({ maxLength: 300 }).map((it) => framed(it)),
  }),
  fc.record({
    kind: fc.constant("known request kind with a random body"),
    bytes: fc
      // The wire codes of some request kinds.
      .tuple(fc.constantFrom(3, 5, 6, 9, 10, 12, 15, 17, 24, 27), fc.uint8Array({ maxLength: 200 }))
      .map(([kind, rest]) => framed(Buffer.concat([Buffer.of(0, 0, 0, 1, kind), rest]))),
  }),
  fc.record({
    kind: fc.constant("wrong checksum"),
    bytes: fc
      .uint8Array({ minLength: 1, maxLength: 99 })
      .map((it) => framed(it, { sum: (crc32(it) ^ 1) >>> 0 })),
  }),
  fc.record({
    kind: fc.constant("too long"),
    bytes: fc
      .integer({ min: 2 ** 28, max: 2 ** 32 - 1 })
      .map((length) => framed(Buffer.of(1), { length })),
  }),
  fc.record({
    kind: fc.constant("truncated"),
    bytes: fc.uint8Array({ minLength: 1, maxLength: 99 }).map((it) => framed(it).subarray(0, -1)),
  }),
);

test.skipIf(!needsLinuxFile("/proc/self/fd"))(
  `${FRAME_CASES} corrupt frames from an authenticated peer leak no sockets or memory, and the cluster keeps serving`,
  () =>
    withoutN3(async () => {
      const before = { sockets: openSocketCount(node.pid), heap: await heapUsedBytes(node.url) };
      const counts = new Map<string, number>();
      for (const { kind, bytes: sent } of await generateCases(frames, FRAME_CASES)) {
        using dialler = await RawDialler.open(peer);
        expect((await dialler.handshake(validHeaders, SECRET)).status).toBe(101);
        dialler.socket.end(sent);
        // n1 must close the connection, whatever it has received.
        if (!dialler.closed) await new Promise((resolve) => dialler.socket.once("close", resolve));
        counts.set(kind, (counts.get(kind) ?? 0) + 1);
      }
      expect([...counts.values()].reduce((sum, it) => sum + it, 0)).toBe(FRAME_CASES);
      console.info(JSON.stringify(Object.fromEntries(counts)));
      await waitUntilAtMost("open sockets", before.sockets, () => openSocketCount(node.pid));
      await waitUntilAtMost("heap bytes", before.heap + HEAP_GROWTH_BYTES_MAX, () =>
        heapUsedBytes(node.url),
      );
    }),
);

test("a handshake proof is rejected when it is replayed on another connection", () =>
  withoutN3(async () => {
    using first = await RawDialler.open(peer);
    const offer = await first.offer(validHeaders);
    const challenge = offer.headers.get(CHALLENGE_HEADER) ?? "";
    const proof = proofOf("dialler", { secret: SECRET, challenge, headers: validHeaders });
    for (let i = 0; i < 100; i += 1) {
      using again = await RawDialler.open(peer);
      await again.offer(validHeaders);
      expect((await again.upgrade(validHeaders, proof)).status).toBe(403);
    }
    expect((await first.upgrade(validHeaders, proof)).status).toBe(101);
  }));
