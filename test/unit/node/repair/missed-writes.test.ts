import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseKey, parseNodeId } from "../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import { MissedWritesReporter } from "../../../../src/node/repair/missed-writes.ts";
import type { OutgoingRequest } from "../../../../src/ports/transport.ts";
import { VirtualTime } from "../../../../src/testing/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

test("a node that ends while it tells of missed writes leaves no timer behind", async () => {
  const time = new VirtualTime({ drain });
  const clusterConfig = firstClusterConfig(parsePeers("n1=n1:1,n2=n2:1,n3=n3:1"));
  const sent: OutgoingRequest[] = [];
  const teller = new MissedWritesReporter({
    clock: time.clock(),
    clusterConfig: () => clusterConfig,
    membership: { isAtLeast: () => true },
    transport: { send: (_peer, request) => void sent.push(request) },
  });
  teller.add(parseNodeId("n3"), recordKey(DEFAULT_BUCKET, parseKey(utf8("key"))));
  await time.runUntil(() => sent.length === 1);
  const closed = teller.close();
  sent[0]?.onReply({ kind: "not-sent" });
  await time.runUntil(() => sent.length === 2);
  sent[1]?.onReply({ kind: "not-sent" });
  await closed;
  await expect(time.step()).resolves.toBe(false);
});
