// `ConfigClient` fetches a peer's cluster configuration. Its layout assigns partitions to members, and
// the epoch identifies that layout.

import { expect, test } from "vitest";
import type { ReplicaResponse } from "../../../../../src/core/response.ts";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import { ByteWriter } from "../../../../../src/core/encoding/codec.ts";
import { parseNodeId } from "../../../../../src/core/ids.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../../src/core/layout/cluster-config.ts";
import { clusterConfigJson } from "../../../../../src/core/layout/config-json.ts";
import { Layout } from "../../../../../src/core/layout/layout.ts";
import { encodeConfigResponse } from "../../../../../src/core/messages/cluster-config.ts";
import { ConfigClient } from "../../../../../src/node/cluster/config/config-client.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";

const THREE_MEMBERS: ClusterConfig = {
  ...firstClusterConfig(parsePeers("n1=h:1,n2=h:2,n3=h:3")),
  version: 5,
};
const FOUR_MEMBERS: ClusterConfig = {
  ...THREE_MEMBERS,
  version: 6,
  layout: new Layout({ number: 2, members: parsePeers("n1=h:1,n2=h:2,n3=h:3,n4=h:4") }),
};

/** Sends the request with three members configured; a fourth has joined when the response arrives. */
function fetchDuringJoin(peerConfig: ClusterConfig): Promise<ReplicaResponse<ClusterConfig>> {
  let current = THREE_MEMBERS;
  const writer = new ByteWriter();
  encodeConfigResponse(writer, { kind: "document", document: clusterConfigJson(peerConfig) });
  const client = new ConfigClient({
    clock: new VirtualTime({ drain }).clock(),
    clusterConfig: () => current,
    transport: {
      send: (_, request) => {
        current = FOUR_MEMBERS;
        request.onReply({ kind: "payload", payload: writer.written() });
      },
    },
  });
  return client.send(parseNodeId("n2"), { ask: "get" }, 1_000);
}

test("a configuration fetched from a peer keeps the peer's layout, even if the local one changes during the request", async () => {
  const response = await fetchDuringJoin(THREE_MEMBERS);
  expect(response.kind === "ok" && response.value.layout.epoch).toEqual(THREE_MEMBERS.layout.epoch);
});

test("a configuration fetched from a peer reuses the local Layout object if the layouts are equal", async () => {
  const response = await fetchDuringJoin(FOUR_MEMBERS);
  expect(response.kind === "ok" && response.value.layout).toBe(FOUR_MEMBERS.layout);
});
