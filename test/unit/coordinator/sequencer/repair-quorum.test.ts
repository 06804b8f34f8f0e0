// A strong key is repaired by asking its Paxos proposer to propose the current value again. A
// successful repair responds with "unmet", because it writes no new version.

import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseKey, parseWriteId } from "../../../../src/core/ids.ts";
import {
  USUAL_W,
  type SequencerResponse,
  type SequencerRequest,
} from "../../../../src/core/messages/sequencer.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import { clientWriteOf, PLAIN_ATTEMPT } from "../../../../src/core/version/client-write.ts";
import { requestPeer, type PeerRequestModules } from "../../../../src/node/cluster/request-peer.ts";
import { Node } from "../../../../src/node/wiring/node.ts";
import type { Program } from "../../../../src/simulation/machine.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const KEY = recordKey(DEFAULT_BUCKET, parseKey(utf8("k")));
const TIMEOUT_MS = 1_000;

function repairRequest(w: number): SequencerRequest {
  const write = clientWriteOf(parseWriteId("repair"), {}, PLAIN_ATTEMPT);
  return { action: "repair", key: KEY, write, w };
}

/** Opens three replicas of a strong key. `repair` sends n1 a request from n3 with the given W. */
async function threeReplicas() {
  // Capture n3's clock and transport at startup, so that the test can send requests in its name.
  const opened: Omit<PeerRequestModules, "clusterConfig">[] = [];
  const capturingProgram: Program = {
    open: (options, equipment) => {
      opened.push(equipment);
      return Node.open(options, equipment);
    },
  };
  const cluster = await VirtualCluster.open({
    bucket: { mode: "strong" },
    programs: { 3: capturingProgram },
  });
  await cluster.untilFinalised();
  const n1 = cluster.node(1);
  await cluster.run(n1.put("k", "v"));
  const [n3] = opened;
  if (n3 === undefined) throw new Error("n3 has not started");
  const { clock, transport } = n3;
  const repair = async (w: number): Promise<SequencerResponse> => {
    const request = { kind: "forward", forward: repairRequest(w) } as const;
    const response = await cluster.run(
      requestPeer(
        { peer: n1.id, request, deadline: clock.now() + TIMEOUT_MS },
        { clock, transport, clusterConfig: () => n1.clusterConfig },
      ),
    );
    if (response.kind !== "ok") throw new Error(`n1 did not respond: ${response.reason}`);
    return response.value;
  };
  return { cluster, repair };
}

describe("the write quorum for repairing a key in a strong bucket at a peer's request", () => {
  test("is capped at the number of replicas", async () => {
    const { repair } = await threeReplicas();
    expect(await repair(5)).toMatchObject({ kind: "unmet", acked: 3 });
  });

  test.each([
    { requested: 3, what: "the requested W if that exceeds a majority", needed: 3 },
    { requested: USUAL_W, what: "the proposer's majority if no W is requested", needed: 2 },
  ])("is $what", async ({ requested, needed }) => {
    const { cluster, repair } = await threeReplicas();
    // Hang enough disks to leave the repair one acknowledgement short.
    for (const { disk } of cluster.nodes.slice(needed - 1)) {
      disk.pause = (work) => (work === "sync" ? new Promise(() => {}) : Promise.resolve());
    }
    expect(await repair(requested)).toMatchObject({ kind: "failed", error: { data: { needed } } });
  });

  test("is a majority if the peer requests W=1", async () => {
    const { cluster, repair } = await threeReplicas();
    for (const { disk } of [cluster.node(2), cluster.node(3)]) {
      disk.pause = (work) => (work === "sync" ? new Promise(() => {}) : Promise.resolve());
    }
    expect(await repair(1)).toMatchObject({ kind: "failed", error: { data: { needed: 2 } } });
  });
});
