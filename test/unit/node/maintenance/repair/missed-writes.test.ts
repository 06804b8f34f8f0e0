// A coordinator-only node keeps no hints. It reports the keys that a replica missed to a member.

import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import { latin1Text, utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { ByteWriter } from "../../../../../src/core/encoding/codec.ts";
import { parseKey, parseNodeId } from "../../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../../src/core/layout/cluster-config.ts";
import { encodeWriteResponse } from "../../../../../src/core/messages/response.ts";
import { recordKey } from "../../../../../src/core/record-key.ts";
import { MissedWritesReporter } from "../../../../../src/node/maintenance/repair/missed-writes.ts";
import type { OutgoingRequest } from "../../../../../src/ports/transport.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";

/** A reporter whose first report, of one key, is in flight. */
async function withReportInFlight() {
  const time = new VirtualTime({ drain });
  const clusterConfig = firstClusterConfig(parsePeers("n1=n1:1,n2=n2:1,n3=n3:1"));
  const sent: OutgoingRequest[] = [];
  const reporter = new MissedWritesReporter({
    clock: time.clock(),
    clusterConfig: () => clusterConfig,
    membership: { isAtLeast: () => true },
    transport: { send: (_peer, request) => void sent.push(request) },
  });
  const addMissedWrite = (key: string): void =>
    reporter.add(parseNodeId("n3"), recordKey(DEFAULT_BUCKET, parseKey(utf8(key))));
  addMissedWrite("key");
  await time.runUntil(() => sent.length === 1);
  return { time, sent, reporter, addMissedWrite };
}

test("if a replica misses a write while a coordinator is reporting earlier misses, the next report includes it", async () => {
  const { time, sent, addMissedWrite } = await withReportInFlight();
  addMissedWrite("other");
  const applied = new ByteWriter();
  encodeWriteResponse(applied, { kind: "ok", value: "applied" });
  sent[0]?.onReply({ kind: "payload", payload: applied.written() });
  await drain();
  await time.advance(200);
  const next = new ByteWriter();
  sent[1]?.encode(next);
  expect(latin1Text(next.written())).toContain("other");
});

test("a node that stops while it reports missed writes leaves no timer behind", async () => {
  const { time, sent, reporter } = await withReportInFlight();
  const closed = reporter.close();
  sent[0]?.onReply({ kind: "not-sent" });
  // The report is sent once more, and fails again.
  await time.runUntil(() => sent.length === 2);
  sent[1]?.onReply({ kind: "not-sent" });
  await closed;
  // `step` returns false if no timer is pending.
  await expect(time.step()).resolves.toBe(false);
});
