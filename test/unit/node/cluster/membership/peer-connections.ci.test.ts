import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { parseNodeId } from "../../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../../src/core/layout/cluster-config.ts";
import {
  PeerConnections,
  type PeerConnectionsOptions,
} from "../../../../../src/node/cluster/membership/peer-connections.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";

function configOf(ids: string, stage?: "moving"): ClusterConfig {
  const members = ids.split(" ").map((id) => ({ id: parseNodeId(id) }));
  return { layout: { members, transfer: stage && { stage }, isDead: () => false } } as never;
}

test("a node that leaves 29 s after another stays connected for its own 30 s", async () => {
  const time = new VirtualTime({ drain: nextTurn });
  const self = parseNodeId("n1");
  let config = configOf("n1 n2 n3");
  let connected = "";
  const connections = new PeerConnections(
    { id: self, role: "member", requestTimeoutMaxMs: 30_000 } as PeerConnectionsOptions,
    {
      self,
      clock: time.clock(),
      clusterConfig: () => config,
      members: new Map(),
      telemetry: new RecordingTelemetry(),
    },
    { reach: (targets) => void (connected = targets.map(({ id }) => id).join(" ")) },
  );
  const change = (next: ClusterConfig): void => {
    config = next;
    connections.update();
  };

  change(configOf("n1 n2"));
  await time.advance(29_000);
  change(configOf("n1 n2", "moving"));
  change(configOf("n1"));
  await time.advance(29_000);
  expect(connected).toBe("n1 n2");
  await time.advance(1_000);
  expect(connected).toBe("n1");
});
