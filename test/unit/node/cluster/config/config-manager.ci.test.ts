// `ConfigManager` stores a node's cluster configuration and blocks requests while a peer has a newer
// one. `finalisation` holds the cluster's identity and the release of its last finalised upgrade.

import { expect, test } from "vitest";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import { parseNodeId } from "../../../../../src/core/ids.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../../src/core/layout/cluster-config.ts";
import { BASELINE, FORMAT_RELEASE } from "../../../../../src/core/releases/release.ts";
import type { ConfigClient } from "../../../../../src/node/cluster/config/config-client.ts";
import { ConfigManager } from "../../../../../src/node/cluster/config/config-manager.ts";
import { CurrentConfig } from "../../../../../src/node/replica/store/current-config.ts";
import {
  findClusterConfig,
  isMember,
  type FoundConfig,
} from "../../../../../src/node/replica/store/stored-config.ts";
import type { StorageWrite } from "../../../../../src/ports/storage.ts";
import { SimulatedDisk } from "../../../../../src/simulation/adapters/simulated-disk.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";

/** A manager that cannot reach peers. By default its disk writes succeed. */
function configManagerOf(
  self: string,
  { clusterConfig, isStored }: FoundConfig,
  put: (write: StorageWrite) => Promise<void> = () => Promise.resolve(),
  send: ConfigClient["send"] = () => Promise.reject(new Error("unexpected request")),
): ConfigManager {
  return new ConfigManager({
    self: parseNodeId(self),
    includesSelf: (by) => isMember(by, parseNodeId(self)),
    clock: new VirtualTime({ drain }).clock(),
    telemetry: new RecordingTelemetry(),
    client: { send },
    current: new CurrentConfig(clusterConfig),
    membership: {
      onConfig: () => [],
      nodeInfoOf: () => undefined,
      isRemoved: false,
      responseOf: () => undefined,
      configLease: { lostVoters: [] },
      view: () => ({
        state: { kind: "connected" },
        release: FORMAT_RELEASE,
        clockOffset: undefined,
      }),
    },
    store: { hadConfig: isStored, putClusterConfig: put },
  });
}

function finalisedConfig(peers: string): ClusterConfig {
  return {
    ...firstClusterConfig(parsePeers(peers)),
    finalisation: { release: BASELINE, identity: "0".repeat(16) },
  };
}

test("a configuration that is being stored is not overwritten by its predecessor", async () => {
  const initial = firstClusterConfig(parsePeers("n1=h:1,n2=h:2"));
  const storage = await new SimulatedDisk().open();
  const configManager = configManagerOf(
    "n1",
    { clusterConfig: initial, isStored: false },
    (write) => storage.batch([write], { sync: true }),
  );
  const adopted = configManager.adopt({ ...initial, version: 2 });
  await Promise.resolve();
  // The last outstanding heartbeat response: n2 has not seen any change yet.
  configManager.onHeartbeatResponse(parseNodeId("n2"), 0);
  await adopted;
  await drain();
  expect(configManager.current.version).toBe(2);
  expect((await findClusterConfig(parseNodeId("n1"), initial, storage)).clusterConfig.version).toBe(
    2,
  );
});

test("a node ignores a non-member's claim of a newer configuration once a member has confirmed the current one", async () => {
  const initial = finalisedConfig("n1=h:1,n2=h:2,n3=h:3");
  const configManager = configManagerOf("n2", {
    clusterConfig: { ...initial, version: 5 },
    isStored: true,
  });
  // Some node claims to have a newer membership epoch.
  configManager.onLaterEpoch();
  expect(configManager.isBehind).toBe(true);
  const caughtUp = configManager.caughtUp("not-applied", 1_000);
  // The member n3 reports the same version as this node has.
  configManager.onHeartbeatResponse(parseNodeId("n3"), 5);
  await caughtUp;
  configManager.onLaterEpoch();
  expect(configManager.isBehind).toBe(false);
});

test("a node stops waiting for a newer configuration if the only peer that had it loses its disk", async () => {
  const initial = finalisedConfig("n1=h:1,n2=h:2,n3=h:3");
  const configManager = configManagerOf("n2", {
    clusterConfig: { ...initial, version: 5 },
    isStored: true,
  });
  const [n1, n3] = [parseNodeId("n1"), parseNodeId("n3")];
  // The number is the peer's configuration version, or 0 after a wipe.
  configManager.onHeartbeatResponse(n1, 6);
  configManager.onHeartbeatResponse(n3, 5);
  expect(configManager.isBehind).toBe(true);
  const caughtUp = configManager.caughtUp("not-applied", 1_000);
  configManager.onHeartbeatResponse(n1, 0);
  await caughtUp;
  expect(configManager.isBehind).toBe(false);
});

test("a configuration that takes 7 s to arrive is fetched at the third attempt", async () => {
  const clusterConfig = finalisedConfig("n1=h:1,n2=h:2");
  const send: ConfigClient["send"] = async (_member, _query, deadline) =>
    deadline < 7_000
      ? { kind: "unknown", reason: "deadline" }
      : { kind: "ok", value: { ...clusterConfig, version: 2 } };
  const configManager = configManagerOf("n1", { clusterConfig, isStored: true }, undefined, send);
  for (const version of [1, 1, 2]) {
    configManager.onHeartbeatResponse(parseNodeId("n2"), 2);
    await drain();
    expect(configManager.current.version).toBe(version);
  }
});

test("a node whose peer list names none of the current members does not form a cluster of its own", async () => {
  const initial = firstClusterConfig(parsePeers("n1=h:1"));
  const configManager = configManagerOf("n1", { clusterConfig: initial, isStored: true });
  configManager.checkPeerList();
  // n1's peer list names only itself, but an unknown node contacts it with a newer membership.
  configManager.onLaterEpoch();
  expect(() => configManager.checkPeerList()).toThrow("lists none of the current members");
  // A change that was already in flight.
  await configManager.adopt({ ...initial, version: 2 });
  expect(configManager.hasClusterConfig).toBe(false);
});

test("after an upgrade is finalised, a node rejects configurations from before it or from another cluster", async () => {
  const finalisation = { release: FORMAT_RELEASE, identity: "0123456789abcdef" };
  const initial = firstClusterConfig(parsePeers("n1=h:1,n2=h:2"));
  const clusterConfig = { ...initial, version: 2, finalisation };
  const configManager = configManagerOf("n1", { clusterConfig, isStored: true });
  const otherCluster = { ...finalisation, identity: "fedcba9876543210" };
  const older = { ...finalisation, release: BASELINE };
  for (const foreign of [undefined, otherCluster, older]) {
    const adopted = configManager.adopt({ ...initial, version: 9, finalisation: foreign });
    await expect(adopted).rejects.toThrow("a different cluster");
  }
  expect(configManager.current).toBe(clusterConfig);
  await configManager.adopt({ ...clusterConfig, version: 3 });
  expect(configManager.current).toMatchObject({ version: 3, finalisation });
});
