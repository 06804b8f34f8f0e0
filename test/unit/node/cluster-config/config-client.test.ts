import { expect, test } from "vitest";
import type { ReplicaResponse } from "../../../../src/core/response.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { ByteWriter } from "../../../../src/core/encoding/codec.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { clusterConfigJson } from "../../../../src/core/layout/config-json.ts";
import { Layout } from "../../../../src/core/layout/layout.ts";
import { encodeConfigResponse } from "../../../../src/core/messages/cluster-config.ts";
import { ConfigClient } from "../../../../src/node/cluster-config/config-client.ts";
import { VirtualTime } from "../../../../src/testing/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const OF_THREE: ClusterConfig = {
  ...firstClusterConfig(parsePeers("n1=h:1,n2=h:2,n3=h:3")),
  version: 5,
};
const OF_FOUR: ClusterConfig = {
  ...OF_THREE,
  version: 6,
  layout: new Layout({ number: 2, members: parsePeers("n1=h:1,n2=h:2,n3=h:3,n4=h:4") }),
};

/** A node asks while there are three members, and knows of the fourth when the answer comes. */
function askedAndTold(told: ClusterConfig): Promise<ReplicaResponse<ClusterConfig>> {
  let current = OF_THREE;
  const writer = new ByteWriter();
  encodeConfigResponse(writer, { kind: "document", document: clusterConfigJson(told) });
  const client = new ConfigClient({
    clock: new VirtualTime({ drain }).clock(),
    clusterConfig: () => current,
    transport: {
      send: (_, request) => {
        current = OF_FOUR;
        request.onReply({ kind: "payload", payload: writer.written() });
      },
    },
  });
  return client.send(parseNodeId("n2"), { ask: "tell" }, 1_000);
}

test("an answer with the first layout keeps it, though the members have changed meanwhile", async () => {
  const answer = await askedAndTold(OF_THREE);
  expect(answer.kind === "ok" && answer.value.layout.epoch).toEqual(OF_THREE.layout.epoch);
});

test("an answer with the layout that the node has by now has no keys placed anew", async () => {
  const answer = await askedAndTold(OF_FOUR);
  expect(answer.kind === "ok" && answer.value.layout).toBe(OF_FOUR.layout);
});
