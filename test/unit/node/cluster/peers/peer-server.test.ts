// `PeerServer` decodes requests from other nodes, passes them to the local replica, and encodes its
// responses.

import { describe, expect, test } from "vitest";
import { hex, utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../../../../src/core/encoding/codec.ts";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import type { NodeInfo } from "../../../../../src/core/releases/node-info.ts";
import { timestampOfMs, type HlcTimestamp } from "../../../../../src/core/hlc.ts";
import {
  parseBucketName,
  parseKey,
  parseNodeId,
  parseWriteId,
  type ActorId,
} from "../../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../../src/core/layout/cluster-config.ts";
import {
  decodeTimestampQueryResponse,
  decodeReadResponse,
  decodeWriteResponse,
} from "../../../../../src/core/messages/response.ts";
import { decodeHeartbeatResponse } from "../../../../../src/core/messages/heartbeat.ts";
import type { SequencerRequest } from "../../../../../src/core/messages/sequencer.ts";
import { encodeRequest, type PeerRequest } from "../../../../../src/core/messages/request.ts";
import { ballotOf } from "../../../../../src/core/version/strong/ballot.ts";
import type { Sequencer } from "../../../../../src/ports/sequencer.ts";
import { requestVote, type PeerHandler } from "../../../../../src/ports/peer-handler.ts";
import { FutureTimestamps } from "../../../../../src/node/cluster/membership/future-timestamps.ts";
import { gather } from "../../../../../src/core/response.ts";
import {
  PeerServer,
  type Call,
  type RequestHandlers,
} from "../../../../../src/node/cluster/peers/peer-server.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";
import { newerFormatRecord } from "../../../../support/fakes/newer-version.ts";
import { storageKeyOf, writeOf } from "../../support.ts";
import { clientWriteOf, PLAIN_ATTEMPT } from "../../../../../src/core/version/client-write.ts";
import type { WriteIdHash } from "../../../../../src/core/version/write-identity.ts";
import { replicaHandlers } from "../../../../../src/node/cluster/peers/replica-handlers.ts";

const CONFIG = firstClusterConfig(parsePeers("n1=n1:1,n2=n2:1,n3=n3:1"));
const KEY = storageKeyOf("k");
const WRITE = writeOf("k", "value");
const READ = { record: WRITE.record, clock: timestampOfMs(7) };
const TIMESTAMP_RESPONSE = {
  newest: timestampOfMs(9),
  known: { timestamp: timestampOfMs(8), contentHash: 5 },
};
const HEARTBEAT_RESPONSE = {
  directory: { directoryId: "0123456789abcdef", startEpoch: 7, position: 3 },
  configVersion: 4,
  wallMs: 1_700_000_000_000,
  resynchronising: false,
  readOnly: true,
  transferring: false,
  drain: { oldestEpoch: 1, cause: "requests" } as const,
  now: 5,
  watermark: {
    fence: timestampOfMs(3),
    compared: timestampOfMs(2),
    local: timestampOfMs(1),
    highestFence: timestampOfMs(4),
  },
};

/** A server that records the calls to its replica. `replica` supplies the responses. */
function setUp(replica: Partial<PeerHandler & Sequencer> = {}) {
  const time = new VirtualTime({ drain, wallMs: 0 });
  const telemetry = new RecordingTelemetry();
  // A call to the replica is recorded as [kind, key, deadline, detail, record bytes].
  const calls: unknown[][] = [];
  const recordingReplica: PeerHandler = {
    read(key, deadline, onResponse) {
      calls.push(["read", key, deadline]);
      replica.read?.(key, deadline, onResponse);
    },
    digest(key, deadline, onResponse) {
      calls.push(["digest", key, deadline]);
      replica.digest?.(key, deadline, onResponse);
    },
    queryTimestamp(question, deadline, onResponse) {
      calls.push(["timestamp", question.key, deadline, question.idHash]);
      replica.queryTimestamp?.(question, deadline, onResponse);
    },
    promise(request, deadline, onResponse) {
      calls.push(["promise", request.key, deadline, request.ballot]);
      replica.promise?.(request, deadline, onResponse);
    },
    accept(request, deadline, onResponse) {
      calls.push(["accept", request.key, deadline, undefined, request.record.bytes]);
      replica.accept?.(request, deadline, onResponse);
    },
    write(write, deadline, onResponse) {
      const { key, record, durability, purpose } = write;
      const kind = purpose === "repair" ? "repair" : "write";
      calls.push([kind, key, deadline, durability, record.bytes]);
      replica.write?.(write, deadline, onResponse);
    },
    readMany(keys, deadline, onResponse) {
      calls.push(["read-many", keys[0], deadline]);
      gather(
        keys,
        (key, onKey: Parameters<PeerHandler["read"]>[2]) => replica.read?.(key, deadline, onKey),
        onResponse,
      );
    },
    digestMany(keys, deadline, onResponse) {
      calls.push(["digest-many", keys[0], deadline]);
      gather(keys, (key, onKey) => replica.digest?.(key, deadline, onKey), onResponse);
    },
    queryTimestamps(queries, deadline, onResponse) {
      calls.push(["timestamp-many", queries[0]?.key, deadline, queries[0]?.idHash]);
      gather(
        queries,
        (query, onKey) => replica.queryTimestamp?.(query, deadline, onKey),
        onResponse,
      );
    },
    writeMany({ writes, durability }, deadline, onResponse) {
      calls.push(["write-many", writes[0]?.key, deadline, durability]);
      gather(
        writes,
        (write, onKey) =>
          replica.write?.({ ...write, durability, purpose: "client" }, deadline, onKey),
        onResponse,
      );
    },
    voteMany(requests, deadline, onResponse) {
      gather(
        requests,
        (request, onKey) => requestVote(recordingReplica, request, deadline, onKey),
        onResponse,
      );
    },
    list(request, deadline, onResponse) {
      calls.push(["list", request.range.after, deadline, request.entriesMax]);
      replica.list?.(request, deadline, onResponse);
    },
    log(request, deadline, onResponse) {
      calls.push(["log", request.bucket, deadline, request.entriesMax]);
      replica.log?.(request, deadline, onResponse);
    },
  };
  const keyHandlers = replicaHandlers({
    sequencer: {
      turn: (request, deadline) => calls.push(["turn", request.key, deadline, request.writeId]),
      sequenceMany(requests, deadline, onResponse) {
        calls.push([
          "forward-many",
          requests[0]?.key,
          deadline,
          requests[0]?.write.identity.writeId,
        ]);
        gather(
          requests,
          (request, onKey) => replica.sequence?.(request, deadline, onKey),
          onResponse,
        );
      },
      sequenceStreamed: () => undefined,
      sequence(request, deadline, onResponse) {
        calls.push(["forward", request.key, deadline, request.write.identity.writeId]);
        replica.sequence?.(request, deadline, onResponse);
      },
    },
    replica: recordingReplica,
    clusterConfig: () => CONFIG,
    highestWatermark: () => 7 as HlcTimestamp,
    futureTimestamps: new FutureTimestamps(
      { clockOffsetMaxMs: 500 },
      { clock: time.clock(), telemetry },
    ),
  });
  const respondWithJson = (_: unknown, { respond }: Call<Uint8Array>) =>
    respond({ kind: "ok", value: utf8("{}") });
  const handlers: RequestHandlers = {
    ...keyHandlers,
    history: ({ history: { cursor } }, { respond }) =>
      respond({ kind: "ok", value: { cursor, ended: true, knownMs: Infinity, entries: utf8("") } }),
    tree: (_, { respond }) => respond({ kind: "ok", value: { kind: "behind" } }),
    scan: (_, { respond }) =>
      respond({ kind: "ok", value: { page: { entries: [], ended: true }, isBusy: false } }),
    document: ({ question }, { respond }) => {
      calls.push(["document", question]);
      respond({ kind: "ok", value: { kind: "document", document: { version: 4 } } });
    },
    heartbeat: ({ heartbeat }, { respond }) => {
      calls.push(["heartbeat", heartbeat]);
      respond({ kind: "ok", value: HEARTBEAT_RESPONSE });
    },
    "coordinator-heartbeat": ({ heartbeat }, { respond }) => {
      calls.push(["coordinator-heartbeat", heartbeat]);
      respond({ kind: "ok", value: HEARTBEAT_RESPONSE });
    },
    missed: ({ missed }, { respond }) => {
      calls.push(["missed", missed]);
      respond({ kind: "ok", value: "applied" });
    },
    "peer-report": ({ message }, { respond }) => {
      calls.push(["peer-report", message]);
      respond({ kind: "ok", value: "applied" });
    },
    report: respondWithJson,
    convergence: respondWithJson,
    gc: respondWithJson,
    sizes: respondWithJson,
    mirror: respondWithJson,
    pause: respondWithJson,
    purge: respondWithJson,
    usage: respondWithJson,
  };
  const server = new PeerServer({
    clock: time.clock(),
    clusterConfig: () => CONFIG,
    handlers,
    isDirectoryVerified: () => false,
    telemetry,
  });
  const responses: Uint8Array[] = [];
  return {
    time,
    telemetry,
    calls,
    responses,
    handle: (payload: Uint8Array, sender?: NodeInfo) =>
      server.handle(
        payload,
        (encode) => {
          const writer = new ByteWriter();
          encode(writer);
          responses.push(writer.written());
        },
        sender,
      ),
  };
}

function encoded(
  request: PeerRequest,
  { remainingMs = 1_000, epoch = CONFIG.layout.epoch } = {},
): Uint8Array {
  const writer = new ByteWriter();
  encodeRequest(writer, { epoch, remainingMs }, request);
  return Uint8Array.from(writer.written());
}

const NEWER_PEER: NodeInfo = {
  release: "9.0.0",
  since: 0,
  identity: undefined,
};
const WRITTEN = {
  content: { value: utf8("v"), contentType: undefined, contentEncoding: undefined },
  ttlSeconds: undefined,
};
const SEQUENCER_REQUEST: SequencerRequest = {
  action: "write",
  key: KEY,
  write: clientWriteOf(parseWriteId("write-1"), WRITTEN, PLAIN_ATTEMPT),
  w: 2,
};
const BALLOT = ballotOf({
  timestamp: timestampOfMs(5),
  actor: "0123456789abcdef01234567" as ActorId,
});
const LIST = {
  range: { bucket: parseBucketName("b"), prefix: new Uint8Array(0), after: parseKey(KEY) },
  partitions: [0, 255],
  entriesMax: 7,
  withRecent: false,
};
const REQUESTS: readonly PeerRequest[] = [
  { kind: "read", key: KEY },
  { kind: "timestamp", key: KEY, idHash: "0123456789abcdef" as WriteIdHash },
  { kind: "write", key: KEY, record: WRITE.record, durability: "sync" },
  { kind: "write", key: KEY, record: WRITE.record, durability: "async" },
  { kind: "digest", key: KEY },
  { kind: "repair", key: KEY, record: WRITE.record },
  { kind: "forward", forward: SEQUENCER_REQUEST },
  { kind: "forward-many", requests: [SEQUENCER_REQUEST, SEQUENCER_REQUEST] },
  { kind: "list", list: LIST },
  { kind: "read-many", keys: [KEY, KEY] },
  { kind: "digest-many", keys: [KEY] },
  { kind: "timestamp-many", queries: [{ key: KEY, idHash: "0123456789abcdef" as WriteIdHash }] },
  { kind: "write-many", writes: [{ key: KEY, record: WRITE.record }], durability: "async" },
];

describe("a valid request from a peer", () => {
  test.each(REQUESTS)("reaches the replica: $kind", (request) => {
    const { handle, calls } = setUp();
    handle(encoded(request));
    expect(calls).toHaveLength(1);
    const [kind, key, , detail, bytes] = calls[0] ?? [];
    expect([kind, Buffer.from(key as Uint8Array)]).toEqual([request.kind, Buffer.from(KEY)]);
    // The `detail` that `setUp` records for each kind, such as the durability, write id or page size.
    const expected = {
      read: undefined,
      digest: undefined,
      timestamp: "0123456789abcdef",
      write: request.kind === "write" ? request.durability : undefined,
      repair: "sync",
      "read-many": undefined,
      "digest-many": undefined,
      "timestamp-many": "0123456789abcdef",
      "write-many": "async",
      heartbeat: undefined,
      scan: undefined,
      history: undefined,
      tree: undefined,
      "coordinator-heartbeat": undefined,
      missed: undefined,
      report: undefined,
      usage: undefined,
      purge: undefined,
      sizes: undefined,
      mirror: undefined,
      pause: undefined,
      convergence: undefined,
      gc: undefined,
      "peer-report": undefined,
      document: undefined,
      forward: "write-1",
      "forward-many": "write-1",
      "forward-streamed": undefined,
      "vote-many": undefined,
      turn: "write-1",
      list: 7,
      log: 9,
      promise: BALLOT,
      accept: undefined,
    };
    expect(detail).toBe(expected[request.kind]);
    const hasRecord = request.kind === "write" || request.kind === "repair";
    const sent = hasRecord ? Buffer.from(WRITE.record.bytes) : undefined;
    expect(bytes === undefined ? undefined : Buffer.from(bytes as Uint8Array)).toEqual(sent);
  });

  test.each(REQUESTS)(
    "has its remaining time converted to a deadline on the local clock: $kind",
    async (request) => {
      const { handle, calls, time } = setUp();
      await time.advance(5_000);
      handle(encoded(request, { remainingMs: 250 }));
      handle(encoded(request, { remainingMs: 0 }));
      handle(encoded(request, { remainingMs: 0.25 }));
      // Rounded up: a replica does not give up earlier than its coordinator.
      expect(calls.map(([, , deadline]) => deadline)).toEqual([5_250, 5_000, 5_001]);
    },
  );

  test("gets the replica's response unchanged, whether immediate or deferred", () => {
    const later: (() => void)[] = [];
    const { handle, responses } = setUp({
      read: (_key, _deadline, onResponse) => onResponse({ kind: "ok", value: READ }),
      queryTimestamp: (_key, _deadline, onResponse) => {
        later.push(() => onResponse({ kind: "ok", value: TIMESTAMP_RESPONSE }));
      },
      write: (_write, _deadline, onResponse) => onResponse({ kind: "ok", value: "applied" }),
    });
    // A read, a timestamp query and a write. Only the query's response is deferred.
    for (const request of REQUESTS.slice(0, 3)) handle(encoded(request));
    const [read, write] = responses;
    expect(decodeReadResponse(new ByteReader(read ?? utf8("")), KEY)).toMatchObject({
      kind: "ok",
      value: { record: { timestamp: WRITE.record.timestamp }, clock: READ.clock },
    });
    expect(decodeWriteResponse(new ByteReader(write ?? utf8("")))).toEqual({
      kind: "ok",
      value: "applied",
    });
    for (const respond of later) respond();
    expect(decodeTimestampQueryResponse(new ByteReader(responses[2] ?? utf8("")))).toEqual({
      kind: "ok",
      value: TIMESTAMP_RESPONSE,
    });
  });

  test.each([
    { kind: "refused", reason: "overloaded" },
    { kind: "refused", reason: "damaged-record" },
    { kind: "unknown", reason: "storage-error" },
  ] as const)("gets the replica's failure with its reason: $reason", (failure) => {
    // A failure has the same encoding for every kind of request, so `decodeWriteResponse` reads them all.
    const fail = (_a: unknown, _b: unknown, onResponse: (response: typeof failure) => void) =>
      onResponse(failure);
    const { handle, responses } = setUp({
      read: fail,
      digest: fail,
      queryTimestamp: fail,
      write: fail,
      sequence: fail,
      list: fail,
    });
    for (const request of REQUESTS) handle(encoded(request));
    expect(responses.map((response) => decodeWriteResponse(new ByteReader(response)))).toEqual(
      REQUESTS.map(() => failure),
    );
  });
});

test.each(["newer-record", "newer-message"] as const)(
  "a replica's rejection of data in a newer release's format (%s) is returned unchanged to the requesting peer",
  (reason) => {
    const { handle, responses } = setUp({
      read: (_key, _deadline, onResponse) => onResponse({ kind: "refused", reason }),
    });
    handle(encoded({ kind: "read", key: KEY }));
    expect(responses.map((response) => decodeWriteResponse(new ByteReader(response)))).toEqual([
      { kind: "refused", reason },
    ]);
  },
);

describe("a heartbeat", () => {
  const heartbeat = {
    from: parseNodeId("n2"),
    directory: HEARTBEAT_RESPONSE.directory,
    remembered: undefined,
  };

  test("is passed to the handler and answered with the node's state", () => {
    const { handle, calls, responses } = setUp();
    handle(encoded({ kind: "heartbeat", heartbeat }));
    expect(calls).toEqual([["heartbeat", heartbeat]]);
    expect(decodeHeartbeatResponse(responses[0] ?? utf8(""))).toEqual(HEARTBEAT_RESPONSE);
  });

  test("is rejected if the sender has a different partition layout", () => {
    const { handle, calls, responses } = setUp();
    const { number, hash } = CONFIG.layout.epoch;
    handle(encoded({ kind: "heartbeat", heartbeat }, { epoch: { number, hash: hash + 1 } }));
    expect(calls).toEqual([]);
    expect(() => decodeHeartbeatResponse(responses[0] ?? utf8(""))).toThrow(DecodeError);
  });
});

describe("a write with a timestamp ahead of the local clock", () => {
  const write = (aheadMs: number): Uint8Array => {
    // The local clock starts at 0, so the timestamp equals the lead.
    const { record } = writeOf("k", "value", aheadMs);
    return encoded({ kind: "write", key: KEY, record, durability: "sync" });
  };

  test("is always applied, and is counted if it is more than 500 ms ahead", () => {
    const { handle, calls, telemetry } = setUp();
    for (const aheadMs of [500, 501, 60_000]) handle(write(aheadMs));
    expect(calls.map(([kind]) => kind)).toEqual(["write", "write", "write"]);
    expect(telemetry.count("timestampsAhead")).toBe(2);
  });

  test("is logged at most once every 10 s", async () => {
    const { handle, telemetry, time } = setUp();
    for (let i = 0; i < 100; i++) handle(write(60_000));
    expect(telemetry.lines).toHaveLength(1);
    expect(telemetry.lines[0]).toMatchObject({ level: "warn", fields: { aheadMs: 60_000 } });
    await time.advance(9_999);
    handle(write(60_000));
    expect(telemetry.lines).toHaveLength(1);
    await time.advance(1);
    handle(write(80_000));
    expect(telemetry.lines).toHaveLength(2);
    expect(telemetry.count("timestampsAhead")).toBe(102);
  });
});

describe("an invalid request from a peer", () => {
  const damaged = { kind: "refused", reason: "damaged-message" };

  test.each(REQUESTS)(
    "is rejected as damaged-message if truncated at any byte ($kind)",
    (request) => {
      const intact = encoded(request);
      const { handle, responses, calls } = setUp();
      for (let length = 0; length < intact.byteLength; length++) handle(intact.slice(0, length));
      expect(calls).toEqual([]);
      expect(responses.map((response) => decodeWriteResponse(new ByteReader(response)))).toEqual(
        Array.from({ length: intact.byteLength }, () => damaged),
      );
    },
  );

  test.each(REQUESTS)(
    "is rejected as damaged-message if it has trailing bytes ($kind)",
    (request) => {
      const { handle, responses, calls } = setUp();
      handle(Buffer.concat([encoded(request), Buffer.of(0)]));
      expect(calls).toEqual([]);
      expect(responses.map((response) => decodeWriteResponse(new ByteReader(response)))).toEqual([
        damaged,
      ]);
    },
  );

  test("with one flipped bit never delivers a corrupt key or record to the replica", () => {
    const intact = encoded({ kind: "write", key: KEY, record: WRITE.record, durability: "sync" });
    const { handle, calls } = setUp();
    for (let bit = 0; bit < intact.byteLength * 8; bit++) {
      const flipped = Uint8Array.from(intact);
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      handle(flipped);
    }
    // The flips that get through are in the kind, the remaining time or the configuration version.
    const records = calls.filter(([kind]) => kind === "write").map((write) => write[4]);
    expect(new Set(calls.map(([, key]) => hex(key as Uint8Array)))).toEqual(new Set([hex(KEY)]));
    expect(new Set(records.map((bytes) => hex(bytes as Uint8Array)))).toEqual(
      new Set([hex(WRITE.record.bytes)]),
    );
  });

  test.each([
    ["an unknown kind", 0],
    ["another unknown kind", 99],
  ])("is rejected as newer-message if it has %s", (_name, kind) => {
    const payload = encoded({ kind: "read", key: KEY });
    payload[0] = kind;
    const { handle, responses, calls } = setUp();
    handle(payload);
    expect(calls).toEqual([]);
    expect(decodeReadResponse(new ByteReader(responses[0] ?? utf8("")), KEY)).toEqual({
      kind: "refused",
      reason: "newer-message",
    });
  });

  test("in a newer format is logged once, and rejected as newer-message", () => {
    const { record } = WRITE;
    const later = encoded({
      kind: "write",
      key: KEY,
      record: newerFormatRecord(KEY, record),
      durability: "sync",
    });
    const unknown = encoded({ kind: "read", key: KEY });
    // The first byte is the request kind.
    unknown[0] = 99;
    for (const payload of [later, unknown]) {
      const { handle, responses, calls, telemetry } = setUp();
      handle(payload, NEWER_PEER);
      handle(payload, NEWER_PEER);
      expect(calls).toEqual([]);
      const newer = { kind: "refused", reason: "newer-message" };
      expect(responses.map((response) => decodeWriteResponse(new ByteReader(response)))).toEqual([
        newer,
        newer,
      ]);
      expect(telemetry.lines).toMatchObject([{ level: "warn", fields: { release: "9.0.0" } }]);
    }
  });

  test("is rejected as epoch-mismatch if the sender has a different partition layout with the same version number", () => {
    const { number, hash } = CONFIG.layout.epoch;
    const { handle, responses, calls } = setUp();
    const epoch = { number, hash: (hash ^ 1) >>> 0 };
    for (const request of REQUESTS) handle(encoded(request, { epoch }));
    expect(calls).toEqual([]);
    expect(responses.map((response) => decodeWriteResponse(new ByteReader(response)))).toEqual(
      responses.map(() => ({ kind: "refused", reason: "epoch-mismatch" })),
    );
    expect(responses).toHaveLength(REQUESTS.length);
  });
});
