// The sequencer is the replica that creates a key's new versions. It must store each one itself.

import { expect, test } from "vitest";
import { OperationContext } from "../../../../src/coordinator/engine/operation-context.ts";
import { Engine } from "../../../../src/coordinator/engine/engine.ts";
import { replicate } from "../../../../src/coordinator/quorum/replicate.ts";
import type { ReplicaResponse } from "../../../../src/core/response.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseActorId, parseNodeId, parseWriteId, type NodeId } from "../../../../src/core/ids.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { encodeRecord } from "../../../../src/core/version/lww/lww-record.ts";
import { recentOf } from "../../../../src/core/version/recent-writes.ts";
import { clientWriteOf, PLAIN_ATTEMPT } from "../../../../src/core/version/client-write.ts";
import { NEVER } from "../../../../src/ports/buggify.ts";
import type { PeerHandler } from "../../../../src/ports/peer-handler.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../support/virtual/virtual-node.ts";

const IDS = ["n1", "n2", "n3"].map(parseNodeId);
const [SELF = parseNodeId("n1")] = IDS;

const NOT_SENT = { kind: "refused", reason: "not-sent" } as const;

test("the replica that creates a version stores it locally first, so it has a copy when all peers fail", async () => {
  const clock = new VirtualTime({ drain }).clock();
  const key = storageKeyOf("k");
  const content = { value: utf8("v"), contentType: undefined, contentEncoding: undefined };
  const write = clientWriteOf(parseWriteId("w"), { content }, PLAIN_ATTEMPT);
  const { identity } = write;
  const timestamp = timestampOfMs(1_700_000_000_000);
  const actor = parseActorId("7".repeat(24));
  const version = { timestamp, actor, writeId: identity.writeId, content, expiresAt: undefined };
  const contacted: NodeId[] = [];
  const replicaOf = (node: NodeId): PeerHandler =>
    ({
      write: (_write, _deadline, onResponse) => {
        contacted.push(node);
        onResponse(node === SELF ? { kind: "ok", value: "applied" } : NOT_SENT);
      },
    }) as Pick<PeerHandler, "write"> as PeerHandler;
  const replicas = new Map(IDS.map((node) => [node, replicaOf(node)]));
  let localResponse: Promise<ReplicaResponse<"applied">> | undefined;
  const written = replicate(
    {
      key,
      write,
      attempt: 1,
      // The local replica is listed last, after two peers whose requests fail immediately.
      preferenceList: IDS.toReversed(),
      extra: 0,
      w: 3,
      opContext: new OperationContext(clock, 1_000),
    },
    {
      record: encodeRecord(key, version, recentOf(timestamp, identity)),
      timestamp,
      purpose: "client",
      watchLocalWrite: (response) => {
        localResponse = response;
      },
    },
    {
      engine: new Engine(
        { spareDelayMs: 50, spareDelayMinMs: 5 },
        {
          buggify: NEVER,
          clock,
          replicas: {
            self: SELF,
            of: (node) => replicas.get(node) ?? replicaOf(node),
            isConnected: () => true,
            isPrompt: () => true,
            canSequence: () => true,
            isCongested: () => false,
            isDistant: () => false,
            whileSuspect: () => () => {},
            wasSilentSince: () => false,
            stalledMsSince: () => 0,
            witnessesSilence: () => false,
            cost: () => 0,
          },
          telemetry: new RecordingTelemetry(),
        },
      ),
    },
  );
  await expect(written).rejects.toMatchObject({ code: "write-unknown" });
  expect(contacted[0]).toBe(SELF);
  expect(await localResponse).toEqual({ kind: "ok", value: "applied" });
});
