import { expect, test } from "vitest";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { ByteWriter } from "../../../../../src/core/encoding/codec.ts";
import { parseNodeId } from "../../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../../src/core/layout/cluster-config.ts";
import type { HeartbeatResponse } from "../../../../../src/core/messages/heartbeat.ts";
import { encodeReportResponse } from "../../../../../src/core/messages/response.ts";
import { Worker } from "../../../../../src/node/background/worker.ts";
import type { Membership } from "../../../../../src/node/cluster/membership/membership.ts";
import { SyncBarrier } from "../../../../../src/node/maintenance/repair/sync-barrier.ts";
import type { Transport } from "../../../../../src/ports/transport.ts";
import { ReplicaHarness } from "../../support.ts";
import { assert } from "../../../../../src/core/assert.ts";

const BEFORE = { directoryId: "00000000000000aa", startEpoch: 1, position: 5 };

test.each([
  { peer: "has kept running", after: BEFORE, counts: true, resumes: true },
  {
    peer: "has restarted",
    after: { ...BEFORE, startEpoch: 2 },
    counts: false,
    resumes: true,
  },
  {
    peer: "has a new data directory",
    after: { ...BEFORE, directoryId: "00000000000000bb" },
    counts: false,
    resumes: false,
  },
])(
  "if a peer $peer, the current time slice of the scrub counts: $counts, and earlier ones: $resumes",
  async ({ after, counts, resumes }) => {
    const { store, time } = await ReplicaHarness.open();
    const clock = time.clock();
    const config = firstClusterConfig(parsePeers("n1=h:1,n2=h:2"));
    let directory = BEFORE;
    const send: Transport["send"] = (_, request) => {
      const writer = new ByteWriter(256);
      encodeReportResponse(writer, { kind: "ok", value: utf8(JSON.stringify(directory)) });
      request.onReply({ kind: "payload", payload: writer.written() });
    };
    const barrier = new SyncBarrier({
      self: parseNodeId("n1"),
      clock,
      clusterConfig: () => config,
      membership: {
        isInSync: () => true,
        responseOf: () => ({ directory }) as HeartbeatResponse,
        transport: { send } as Membership["transport"],
      },
      resync: { isFullyInSync: true, storeHistory: () => Promise.resolve(true) },
      store,
    });
    const opening = barrier.open();
    assert(opening !== undefined, "all members are in sync");
    directory = after;
    const closed = barrier.close(
      opening,
      new Worker({ clock }, { name: undefined, run: async () => {} }),
    );
    expect(await time.settled(closed)).toBe(counts);
    expect(barrier.open()?.scope === opening.scope).toBe(resumes);
  },
);
