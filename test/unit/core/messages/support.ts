// Generators and helpers for the property tests of the peer wire format.

import * as fc from "fast-check";
import {
  UNKNOWN_REASONS,
  REFUSALS,
  type ReplicaResponse,
  type Failure,
} from "../../../../src/core/response.ts";
import { hex } from "../../../../src/core/encoding/bytes.ts";
import { ByteWriter, DecodeError } from "../../../../src/core/encoding/codec.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import { parseBucketName, parseNodeId, parseWriteId } from "../../../../src/core/ids.ts";
import { LIST_ENTRIES_MAX } from "../../../../src/core/listing/merge-pages.ts";
import { LOG_ENTRIES_MAX } from "../../../../src/core/messages/changes.ts";
import type { ReadResponse } from "../../../../src/core/messages/response.ts";
import { encodeRequest, type PeerRequest } from "../../../../src/core/messages/request.ts";
import { partitionOfRecordKey, recordKey } from "../../../../src/core/record-key.ts";
import type { KvRecord } from "../../../../src/core/version/record.ts";
import type { Update } from "../../../../src/core/version/update.ts";
import { clientWriteOf, type WriteFields } from "../../../../src/core/version/client-write.ts";
import type { WriteIdHash } from "../../../../src/core/version/write-identity.ts";
import {
  bucketName,
  key,
  newLwwRecord,
  recordKeys,
  timestamp,
  version,
} from "../support/arbitraries.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import type { Envelope } from "../../../../src/core/messages/envelope.ts";
import { MEMBERS_MAX } from "../../../../src/core/layout/member-change.ts";

interface Message {
  readonly envelope: Envelope;
  readonly request: PeerRequest;
}

export const u32 = fc.nat(0xffffffff);
export const envelope: fc.Arbitrary<Envelope> = fc.record({
  epoch: fc.record({ number: u32, hash: u32 }),
  remainingMs: u32,
});

/** The envelope's position in a request: after the kind, before the key's length and the key. */
export const ENVELOPE = { start: 1, byteLength: 12 };

export const keyed = fc.tuple(recordKeys, version).map(([key, of]) => ({
  key,
  record: newLwwRecord(key, of),
}));
export const write: fc.Arbitrary<PeerRequest> = fc
  .tuple(keyed, fc.constantFrom("sync" as const, "async" as const))
  .map(([{ key, record }, durability]) => ({ kind: "write", key, record, durability }));
const repair: fc.Arbitrary<PeerRequest> = keyed.map((of) => ({ kind: "repair", ...of }));
const idHash = fc.constantFrom("0123456789abcdef", "ffffffffffffffff") as fc.Arbitrary<WriteIdHash>;
export const queryRequest: fc.Arbitrary<PeerRequest> = fc
  .tuple(
    fc.constantFrom("read" as const, "digest" as const, "timestamp" as const),
    recordKeys,
    idHash,
  )
  .map(([kind, key, hash]) => (kind === "timestamp" ? { kind, key, idHash: hash } : { kind, key }));
const directory = fc.record({
  directoryId: fc.constantFrom("0123456789abcdef", "ffffffffffffffff"),
  startEpoch: u32,
  position: fc.maxSafeNat(),
});
const ids = fc.array(
  directory.map(({ directoryId }) => directoryId),
  { minLength: 1, maxLength: 16 },
);
const remembered = fc
  .tuple(directory, fc.option(ids, { nil: undefined }))
  .map(([of, succeeded]) => (succeeded === undefined ? of : { ...of, succeeded }));
const heartbeat: fc.Arbitrary<PeerRequest> = fc
  .record({
    from: fc.constantFrom("n1", "a-node-with-a-name").map(parseNodeId),
    directory,
    remembered: fc.option(remembered, { nil: undefined }),
  })
  .map((it) => ({ kind: "heartbeat", heartbeat: it }));
const scan: fc.Arbitrary<PeerRequest> = fc
  .record({
    partition: fc.nat(255),
    after: fc.option(recordKeys, { nil: undefined }),
    bucket: fc.option(fc.constantFrom("default", "a.b-c").map(parseBucketName), { nil: undefined }),
    isPartial: fc.boolean(),
    knownPage: fc.option(
      fc.record({
        through: fc.option(recordKeys, { nil: undefined }),
        digest: fc.constantFrom(undefined, "\u0000\u00ff".repeat(16)),
      }),
    ),
  })
  .map(({ bucket, knownPage, isPartial, ...range }) => ({
    kind: "scan",
    scan: {
      ...range,
      ...(bucket && { bucket }),
      ...(knownPage && { knownPage: { ...knownPage } }),
      ...(isPartial && { isPartial }),
    },
  }));
const clusterConfig: fc.Arbitrary<PeerRequest> = fc
  .constantFrom(
    { ask: "get" } as const,
    { ask: "adopt", document: { version: 2, buckets: {}, removed: ["gone"] } } as const,
    {
      ask: "change",
      change: { kind: "put", name: parseBucketName("b"), properties: { w: 2 }, expect: "any" },
    } as const,
    { ask: "change", change: { kind: "remove", name: parseBucketName("b") } } as const,
  )
  .map((fields) => ({ kind: "document", question: fields }));
export const list: fc.Arbitrary<PeerRequest & { kind: "list" }> = fc
  .record({
    bucket: bucketName,
    prefix: fc.oneof(fc.constant(new Uint8Array(0)), key),
    after: fc.option(key, { nil: undefined }),
    partitions: fc.uniqueArray(fc.nat(255), { minLength: 1 }),
    entriesMax: fc.integer({ min: 1, max: LIST_ENTRIES_MAX }),
    withRecent: fc.boolean(),
    aliveAt: fc.option(timestamp, { nil: undefined }),
    extension: fc.constantFrom(
      {},
      { namesOnly: true },
      { delimiter: Buffer.from("::") },
      { count: { keysMax: 64_000, msMax: 100, comparesRecords: true } },
    ),
  })
  .map(({ partitions, entriesMax, withRecent, aliveAt, extension, ...range }) => ({
    kind: "list",
    list: {
      range,
      entriesMax,
      withRecent,
      partitions: partitions.toSorted((a, b) => a - b),
      ...(aliveAt !== undefined && { aliveAt, ...extension }),
    },
  }));
/** A list request for specific keys. */
const keyLookup: fc.Arbitrary<PeerRequest & { kind: "list" }> = fc
  .tuple(bucketName, fc.array(key, { minLength: 1, maxLength: 3 }))
  .map(([bucket, keys]) => {
    const partitions = new Set(keys.map((it) => partitionOfRecordKey(recordKey(bucket, it))));
    const range = { bucket, prefix: new Uint8Array(0), after: undefined };
    const fields = { entriesMax: keys.length, withRecent: false, keys };
    const list = { range, partitions: [...partitions].toSorted((a, b) => a - b), ...fields };
    return { kind: "list", list };
  });
const flagOrAbsent = fc.constantFrom(true, undefined);
const forward: fc.Arbitrary<PeerRequest & { kind: "forward" }> = fc
  .record({
    key: recordKeys,
    of: version,
    ttlSeconds: fc.option(fc.integer({ min: 1 }), { nil: undefined }),
    durability: fc.constantFrom("sync" as const, "async" as const),
    w: fc.integer({ min: 1, max: MEMBERS_MAX }),
    context: fc.option(
      version.map(({ actor, timestamp }) => new Map([[actor, timestamp]])),
      { nil: undefined },
    ),
    keepTtl: flagOrAbsent,
    isPermanent: flagOrAbsent,
    expiresBy: fc.option(fc.maxSafeNat(), { nil: undefined }),
    mustNotGrow: flagOrAbsent,
    sent: fc.constantFrom(
      { sentAfter: undefined, isRetry: false },
      { sentAfter: -5, isRetry: false },
      { sentAfter: 7, isRetry: true },
    ),
    asked: fc.constantFrom(
      { action: "read", condition: undefined } as const,
      { action: "repair", condition: undefined } as const,
      ...[undefined, { ifMatch: ["*"] }, { ifNoneMatch: ['"a-b"'] }].map(
        (condition) => ({ action: "write", condition }) as const,
      ),
    ),
    update: fc.constantFrom<Update | undefined>(
      undefined,
      { kind: "touch" },
      { kind: "increment", delta: -3, min: -9, attempt: "retry" },
    ),
  })
  .map(({ key: at, of: { writeId, content }, asked, sent, w, durability, context, ...others }) => {
    // A new field does not compile until it is generated here, and then fails the round trip until it is encoded.
    const fields: WriteFields = {
      ...others,
      content,
      update: content === undefined ? others.update : undefined,
      ttlSeconds: others.ttlSeconds && others.ttlSeconds / 1_000,
    };
    const { action, condition } = asked;
    const whole = clientWriteOf(writeId, fields, { ...sent, durability, context, condition });
    return { kind: "forward", forward: { action, key: at, write: whole, w } };
  });
const forwardMany: fc.Arbitrary<PeerRequest> = fc
  .tuple(
    fc.constantFrom("forward-many" as const, "forward-streamed" as const),
    fc.array(forward, { minLength: 1, maxLength: 3 }),
  )
  .map(([kind, all]) => ({ kind, requests: all.map((it) => it.forward) }));
const log: fc.Arbitrary<PeerRequest> = fc
  .record({
    bucket: bucketName,
    prefix: fc.oneof(fc.constant(new Uint8Array(0)), key),
    since: fc.maxSafeNat(),
    deliveredUpTo: timestamp,
    position: fc.option(
      fc.oneof(
        fc.constant("end" as const),
        fc.record({ directory: fc.constant("0123456789abcdef"), number: fc.maxSafeNat() }),
      ),
      { nil: undefined },
    ),
    entriesMax: fc.integer({ min: 0, max: LOG_ENTRIES_MAX }),
    withMetadata: fc.boolean(),
    withLast: fc.boolean(),
  })
  .map(({ withLast, ...it }) => ({ kind: "log", log: { ...it, ...(withLast && { withLast }) } }));
const nodeId = fc.constantFrom("n1", "c1-0a1b2c").map(parseNodeId);
const coordinatorHeartbeat: fc.Arbitrary<PeerRequest> = fc
  .record({ from: nodeId, configVersion: fc.nat(), isLeaving: fc.boolean() })
  .map((heartbeatFields) => ({ kind: "coordinator-heartbeat", heartbeat: heartbeatFields }));
const missed: fc.Arbitrary<PeerRequest> = fc
  .record({ replica: nodeId, keys: fc.array(recordKeys, { maxLength: 5 }) })
  .map((it) => ({ kind: "missed", missed: it }));
const report: fc.Arbitrary<PeerRequest> = fc.constantFrom(
  { kind: "report" },
  { kind: "usage" },
  { kind: "purge" },
  { kind: "pause", json: Uint8Array.of(0x7b, 0x7d) },
  { kind: "mirror", json: Uint8Array.of(0x7b, 0x7d) },
  { kind: "sizes", bucket: DEFAULT_BUCKET },
  { kind: "history", history: { partition: 7, cursor: { run: "a.1", next: 300 } } },
  { kind: "convergence", action: "show" },
  { kind: "convergence", action: "repair" },
  { kind: "gc", action: "flush" },
  { kind: "gc", action: "show" },
  { kind: "gc", action: "compact" },
);
const TREE = { partition: 255, bucket: parseBucketName("a.b-c") };
const tree: fc.Arbitrary<PeerRequest> = nodeId
  .chain((from) =>
    fc.constantFrom(
      { kind: "behind" },
      { kind: "partitions", from },
      { kind: "buckets", partition: 0 },
      { kind: "leaves", ...TREE },
      { kind: "keys", ...TREE, slotRange: { first: 16, end: 4_096 }, after: undefined },
    ),
  )
  .map((it) => ({ kind: "tree", tree: it }));
const reportRequest: fc.Arbitrary<PeerRequest> = fc
  .record({ from: nodeId, report: fc.uint8Array({ maxLength: 20 }) })
  .map((reportFields) => ({ kind: "peer-report", message: reportFields }));
const turn: fc.Arbitrary<PeerRequest> = fc
  .record({
    key: recordKeys,
    writeId: fc.constantFrom("w", "write-1").map(parseWriteId),
    action: fc.constantFrom("wait", "pass"),
  })
  .map((it) => ({ kind: "turn", turn: it }));
export const message: fc.Arbitrary<Message> = fc.record({
  envelope,
  request: fc.oneof(
    write,
    repair,
    forward,
    forwardMany,
    queryRequest,
    heartbeat,
    coordinatorHeartbeat,
    missed,
    report,
    reportRequest,
    turn,
    scan,
    tree,
    list,
    keyLookup,
    log,
    clusterConfig,
  ),
});

export function encoded(encode: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter(16);
  encode(writer);
  return Uint8Array.from(writer.written());
}

export function requestBytes({ envelope: header, request }: Message): Uint8Array {
  return encoded((writer) => encodeRequest(writer, header, request));
}

/** Converts bytes to hex, so that views and copies of the same bytes compare equal. */
export function plain({ envelope: header, request }: Message): unknown {
  switch (request.kind) {
    case "heartbeat":
    case "coordinator-heartbeat":
    case "report":
    case "convergence":
    case "purge":
    case "gc":
    case "usage":
    case "sizes":
    case "history":
    case "tree":
      return [header, request];
    case "mirror":
    case "pause":
      return [header, hex(request.json)];
    case "peer-report":
      return [header, request.message.from, hex(request.message.report)];
    case "turn":
      return [header, { ...request.turn, key: hex(request.turn.key) }];
    case "missed":
      return [header, request.missed.replica, request.missed.keys.map(hex)];
    case "document":
      return [header, request.question];
    case "scan":
      return [header, request.scan.partition, hex(request.scan.after ?? new Uint8Array(0))];
    case "list": {
      const { range, keys, ...rest } = request.list;
      const { bucket, prefix, after } = range;
      return [header, rest, bucket, hex(prefix), after && hex(after), keys?.map(hex)];
    }
    case "log": {
      const { prefix, ...rest } = request.log;
      return [header, rest, hex(prefix)];
    }
    case "read":
    case "digest":
      return [header, request.kind, hex(request.key)];
    case "read-many":
    case "digest-many":
      return [header, request.kind, request.keys.map(hex)];
    case "timestamp-many":
      return [header, request.queries.map(({ key, idHash }) => [hex(key), idHash])];
    case "write-many":
      return [
        header,
        request.durability,
        request.writes.map(({ key, record }) => [hex(key), hex(record.bytes)]),
      ];
    case "forward-many":
    case "forward-streamed":
      return request.requests.map((it) =>
        plain({ envelope: header, request: { kind: "forward", forward: it } }),
      );
    case "vote-many":
      return request.requests.map((it) => plain({ envelope: header, request: it }));
    case "promise":
      return [header, request.kind, hex(request.key), request.ballot, request.purpose];
    case "accept": {
      const { kind, key, record, purpose } = request;
      return [header, kind, hex(key), hex(record.bytes), purpose];
    }
    case "timestamp":
      return [header, request.kind, hex(request.key), request.idHash];
    case "forward": {
      const { key, write: sent, ...others } = request.forward;
      const { content, context, ...fields } = sent;
      const rest = { ...others, ...fields };
      const value = content && hex(content.value);
      return [
        header,
        hex(key),
        rest,
        content && { ...content, value },
        [...(context ?? [])],
        value,
      ];
    }
    case "repair":
      return [header, request.kind, hex(request.key), hex(request.record.bytes)];
    case "write":
      return [header, request.durability, hex(request.key), hex(request.record.bytes)];
  }
}

/** The result of `decode`, or undefined on a DecodeError. Other errors propagate. */
export function tryDecode<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Every truncation of the payload. */
export function truncationsOf(payload: Uint8Array): Uint8Array[] {
  return Array.from(payload.keys(), (length) => payload.subarray(0, length));
}

export function readOf(
  record: KvRecord | undefined,
  clock = 5 as HlcTimestamp,
): ReplicaResponse<ReadResponse> {
  return { kind: "ok", value: { record, clock } };
}

export const FAILURES: readonly Failure[] = [
  ...REFUSALS.map((reason): Failure => ({ kind: "refused", reason })),
  ...UNKNOWN_REASONS.map((reason): Failure => ({ kind: "unknown", reason })),
];
