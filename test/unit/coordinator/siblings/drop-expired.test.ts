import { expect, test } from "vitest";
import { OperationContext } from "../../../../src/coordinator/engine/operation-context.ts";
import { dropExpired } from "../../../../src/coordinator/siblings/siblings.ts";
import { EMPTY_BYTES, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { NO_TIMESTAMP, timestampOfMs } from "../../../../src/core/hlc.ts";
import {
  parseActorId,
  parseBucketName,
  parseKey,
  parseNodeId,
  parseWriteId,
} from "../../../../src/core/ids.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import { Sibling } from "../../../../src/core/version/siblings/sibling.ts";
import { encodeSiblings } from "../../../../src/core/version/siblings/siblings-record.ts";
import type { Replicas } from "../../../../src/ports/replicas.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

test("removing expired siblings stops at the deadline if a replica never responds", async () => {
  const time = new VirtualTime({ drain });
  const key = recordKey(parseBucketName("carts"), parseKey(utf8("k")));
  const actor = parseActorId("1".repeat(24));
  const content = { value: utf8("v"), contentType: undefined, contentEncoding: undefined };
  const version = {
    timestamp: timestampOfMs(1),
    actor,
    writeId: parseWriteId("w"),
    content,
    expiresAt: 2,
  };
  const siblings = [Sibling.of(version)];
  const record = encodeSiblings(key, [{ actor, discarded: NO_TIMESTAMP, siblings }], EMPTY_BYTES);
  let writes = 0;
  const unresponsive = { write: () => void (writes += 1) } as unknown as ReturnType<Replicas["of"]>;
  const replicas = { of: () => unresponsive } as unknown as Replicas;
  const opContext = new OperationContext(time.clock(), 100);
  const plan = { key, preferenceList: [parseNodeId("n1")], opContext };
  // The sibling expired at 2 ms, below the GC watermark, so the record is rewritten without it.
  const dropped = dropExpired(plan, record, {
    clusterWatermark: () => timestampOfMs(1_000),
    replicas,
  });
  // Throws if `dropped` is still pending well after its deadline of 100 ms.
  await time.settled(dropped, { withinMs: 200 });
  expect(writes).toBe(1);
});
