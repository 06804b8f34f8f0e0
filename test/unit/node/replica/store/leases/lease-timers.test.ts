// A replica times each lease (a TTL on a strong key) on its monotonic clock. A lease is "requested"
// (exclusive at the client's request), "inferred" (any other conditional write) or "plain".
// Exclusive leases, such as locks, must not end early when a wall clock jumps. `leftMs` returns
// undefined if the wall clock has to decide.

import { expect, test } from "vitest";
import { ByteReader } from "../../../../../../src/core/encoding/codec.ts";
import { EMPTY_BYTES, hex } from "../../../../../../src/core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../../../src/core/ids.ts";
import {
  decodeVoteResponse,
  encodeVoteResponse,
} from "../../../../../../src/core/messages/response.ts";
import { encodeRecord } from "../../../../../../src/core/version/lww/lww-record.ts";
import { recordOf } from "../../../../../../src/core/version/record.ts";
import { ballotOf } from "../../../../../../src/core/version/strong/ballot.ts";
import { leaseOf, type LeaseKind } from "../../../../../../src/core/version/strong/lease.ts";
import { encodeStrong } from "../../../../../../src/core/version/strong/strong-record.ts";
import { LEASE_INDEX } from "../../../../../../src/node/replica/store/indexes/key-index.ts";
import { LeaseTimers } from "../../../../../../src/node/replica/store/leases/lease-timers.ts";
import { storageKeyOf } from "../../../../../support/virtual/virtual-node.ts";
import { encoded } from "../../../../core/messages/support.ts";
import { ReplicaHarness } from "../../../support.ts";

const KEY = storageKeyOf("k");

/** A register with a lease of 5 s. All have the same timestamp. */
function leasedRecord(
  writeId: string,
  { key = KEY, kind = "requested" as LeaseKind, ms = 5_000 } = {},
) {
  const dot = { timestamp: 1 as HlcTimestamp, actor: parseActorId("a".repeat(24)) };
  const identity = { ...dot, writeId: parseWriteId(writeId) };
  const content = { value: EMPTY_BYTES, contentType: undefined, contentEncoding: undefined };
  const version = {
    ...identity,
    content,
    expiresAt: 2,
    lease: leaseOf(identity, ms, kind),
  };
  const registerValue = encodeRecord(key, version, EMPTY_BYTES);
  return encodeStrong(key, {
    intents: [],
    promised: ballotOf(dot),
    accepted: ballotOf(dot),
    registerValue,
  });
}

async function open() {
  const { time, telemetry } = await ReplicaHarness.open();
  await time.advance(Math.ceil(time.now()) - time.now());
  const timers = new LeaseTimers({ clock: time.clock(), telemetry, bytesMax: 1_000 });
  await time.advance(10_000);
  return { time, timers };
}

test("storing the same write again does not restart its lease timer, but a different write does", async () => {
  const { time, timers } = await open();
  const [first, second] = [leasedRecord("w1"), leasedRecord("w2")];
  // `note(key, before, after)` reports a change of the stored record.
  timers.note(KEY, undefined, first);
  await time.advance(2_000);
  timers.note(KEY, first, leasedRecord("w1"));
  expect(timers.leftMs(KEY, first.version)).toBe(3_000);
  timers.note(KEY, first, second);
  expect(timers.leftMs(KEY, second.version)).toBe(5_000);
});

test("a lease without a timer counts as expired, but gets its full TTL after the timers are reset", async () => {
  const { timers } = await open();
  expect(timers.leftMs(KEY, leasedRecord("w1").version)).toBe(0);
  timers.reset();
  expect(timers.leftMs(KEY, leasedRecord("w1").version)).toBe(5_000);
});

test.each([
  { kind: "plain", leftMs: 5_000 },
  { kind: "inferred", leftMs: 5_000 },
  { kind: "requested", leftMs: undefined },
] as const)(
  "when the memory for lease timers is full, only other locks can evict a lock's timer: %o",
  async ({ kind, leftMs }) => {
    const { timers } = await open();
    const lock = leasedRecord("w1");
    timers.note(KEY, undefined, lock);
    // More timers than fit in `bytesMax`.
    for (let i = 0; i < 20; i++) {
      const key = storageKeyOf(`other-${i}`);
      timers.note(key, undefined, leasedRecord("w2", { key, kind }));
    }
    expect(timers.leftMs(KEY, lock.version)).toBe(leftMs);
  },
);

test("the id of an explicitly exclusive lease starts with ffffff, unlike those written by release 0.6.0", () => {
  expect(leasedRecord("w1").version?.lease).toEqual({
    id: "ffffffa2618b2dbd",
    ms: 5_000,
    isExclusive: true,
  });
});

test("an expired inferred lease is not extended by a restart or by replication", async () => {
  const { timers } = await open();
  const legacyLease = leasedRecord("w1", { kind: "inferred" });
  timers.reset();
  // Undefined means that the wall clock decides when the lease expires.
  expect(timers.leftMs(KEY, legacyLease.version)).toBeUndefined();
  timers.note(KEY, undefined, legacyLease);
  expect(timers.leftMs(KEY, legacyLease.version)).toBeUndefined();
});

test.each([
  { kind: "inferred", isRevoked: false },
  { kind: "requested", isRevoked: true },
] as const)(
  "only a requested lease costs an index entry and a tombstone: %o",
  async ({ kind, isRevoked }) => {
    const { time, timers } = await open();
    const record = leasedRecord("w1", { kind });
    timers.note(KEY, undefined, record);
    await time.advance(5_000);
    expect([LEASE_INDEX.includes(record), timers.sweep(500).length > 0]).toEqual([
      isRevoked,
      isRevoked,
    ]);
  },
);

test("a version with a lease has a stable encoding on disk and in a Paxos promise", () => {
  const record = leasedRecord("w1", { kind: "inferred" });
  // Header, timestamp, actor, expiry, lease id, lease ms, exclusive flag, write id, content.
  const stored =
    "020128" +
    "0000000000000001" +
    "a".repeat(24) +
    "0000000000000002" +
    "438015a2618b2dbd" +
    "0000000000001388" +
    "01" +
    "027731" +
    "00";
  // The last 8 digits are the checksum.
  expect(hex(record.registerValue?.bytes ?? EMPTY_BYTES).slice(0, -8)).toBe(stored);
  expect(recordOf(KEY, record.bytes).versions[0]?.lease).toEqual({
    id: "438015a2618b2dbd",
    ms: 5_000,
    isExclusive: true,
  });
  const vote = { kind: "granted", record, leaseLeftMs: 254.5 } as const;
  const message = encoded((writer) => encodeVoteResponse(writer, { kind: "ok", value: vote }));
  // A tag byte, the remaining lease time rounded up to 255 ms (ff), and the record.
  expect(hex(message)).toBe(`0600000000000000ff${hex(record.bytes)}`);
  expect(decodeVoteResponse(new ByteReader(message), KEY)).toMatchObject({
    value: { leaseLeftMs: 255 },
  });
});

test("released long locks do not evict the timer of a held one", async () => {
  const { time, timers } = await open();
  const ms = 3_600_000;
  const held = leasedRecord("held", { ms });
  timers.note(KEY, undefined, held);
  for (const name of "abcde") {
    const key = storageKeyOf(name);
    const released = leasedRecord(name, { key, ms });
    timers.note(key, undefined, released);
    timers.note(key, released, undefined);
    await time.advance(60_000);
    timers.sweep(0);
  }
  expect(timers.leftMs(KEY, held.version)).toBe(ms - 5 * 60_000);
});
