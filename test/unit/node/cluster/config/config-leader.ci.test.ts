// Before majority voting is enabled, the member with the lowest id (the configuration leader) runs all
// configuration changes. After losing its disk, it must first find the newest configuration.

import { expect, test } from "vitest";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import { parseBucketName, parseNodeId } from "../../../../../src/core/ids.ts";
import { changedConfig, type ConfigChange } from "../../../../../src/core/layout/config-change.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../../src/core/layout/cluster-config.ts";
import { clusterConfigText } from "../../../../../src/core/layout/config-json.ts";
import { readClusterConfig } from "../../../../../src/core/messages/cluster-config.ts";
import { ConfigChanges } from "../../../../../src/node/cluster/config/config-changes.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";

/** The configuration of n1, which lost its disk and restarted with the original peer list. */
const INITIAL_CONFIG = firstClusterConfig(parsePeers("n1=h1:1,n2=h2:2,n3=h3:3"));

const createBucket = (name: string): ConfigChange => ({
  kind: "put",
  name: parseBucketName(name),
  properties: {},
  expect: "any",
});

/** The configuration after this node has joined. */
function configAfterJoin(id: string): ClusterConfig {
  const address = { host: id, port: 1 };
  const add: ConfigChange = {
    kind: "add-member",
    member: { id: parseNodeId(id), zone: undefined, address },
  };
  let clusterConfig = changedConfig(INITIAL_CONFIG, add);
  // Each "advance" moves the rebalance (`transfer`) to its next stage and layout epoch.
  while (clusterConfig.layout.transfer !== undefined) {
    const epoch = clusterConfig.layout.epoch.number;
    clusterConfig = changedConfig(clusterConfig, { kind: "advance", epoch });
  }
  return clusterConfig;
}

/** @param beforeAdopting called after a member has reported its configuration and before it is sent the next */
function changesOnN1(
  configs: Map<string, ClusterConfig>,
  beforeAdopting: (member: string) => void = () => {},
): ConfigChanges {
  return new ConfigChanges({
    self: parseNodeId("n1"),
    clock: new VirtualTime({ drain: () => Promise.resolve(), wallMs: 0 }).clock(),
    configManager: {
      checkPeerList: () => undefined,
      get current() {
        return configs.get("n1") ?? INITIAL_CONFIG;
      },
      adopt: (clusterConfig) => {
        configs.set("n1", clusterConfig);
        return Promise.resolve();
      },
    },
    releases: () => [
      { id: parseNodeId("n1"), release: "0.1.0", since: undefined, identity: undefined },
    ],
    majority: { change: () => Promise.reject(new Error("unexpected majority vote")) },
    isResponding: () => true,
    client: {
      send: (member, question) => {
        if (question.ask === "adopt") beforeAdopting(member);
        const own = configs.get(member) ?? INITIAL_CONFIG;
        if (question.ask === "adopt") {
          const sent = readClusterConfig(question.document, own.layout);
          if (sent.version > own.version) configs.set(member, sent);
        }
        return Promise.resolve({ kind: "ok", value: configs.get(member) ?? INITIAL_CONFIG });
      },
    },
  });
}

test("a configuration change starts from the newest version, even if only a recently joined member has it", async () => {
  const afterJoin = configAfterJoin("n4");
  const unfinished = changedConfig(afterJoin, { kind: "remove-member", id: parseNodeId("n3") });
  const configs = new Map([
    ["n1", INITIAL_CONFIG],
    ["n2", afterJoin],
    ["n3", afterJoin],
    ["n4", unfinished],
  ]);
  const result = await changesOnN1(configs).change(createBucket("a"));
  const expected = clusterConfigText(changedConfig(unfinished, createBucket("a")));
  expect(clusterConfigText(result)).toBe(expected);
  for (const stored of configs.values()) expect(clusterConfigText(stored)).toBe(expected);
});

test("only the member with the lowest id runs configuration changes, so n1 refuses one when it discovers n0", async () => {
  const afterJoin = configAfterJoin("n0");
  const configs = new Map([
    ["n0", afterJoin],
    ["n1", INITIAL_CONFIG],
    ["n2", afterJoin],
    ["n3", afterJoin],
  ]);
  await expect(changesOnN1(configs).change(createBucket("a"))).rejects.toMatchObject({
    code: "members-missing",
    message: expect.stringContaining("n0 now orders configuration changes, not n1"),
  });
  for (const { version } of configs.values()) expect(version).toBe(afterJoin.version);
});

test("a configuration change starts from the newest version, even if only a joining node has it", async () => {
  const address = { host: "n4", port: 1 };
  const id = parseNodeId("n4");
  const planned = changedConfig(INITIAL_CONFIG, {
    kind: "add-member",
    member: { id, zone: undefined, address },
  });
  const moving = changedConfig(planned, { kind: "advance", epoch: planned.layout.epoch.number });
  const ended = changedConfig(moving, { kind: "advance", epoch: moving.layout.epoch.number });
  // n1 finished the transfer, notified only n4, and lost its disk.
  const configs = new Map([
    ["n1", moving],
    ["n2", moving],
    ["n3", moving],
    ["n4", ended],
  ]);
  const result = await changesOnN1(configs).change(createBucket("a"));
  const expected = clusterConfigText(changedConfig(ended, createBucket("a")));
  expect(clusterConfigText(result)).toBe(expected);
  for (const stored of configs.values()) expect(clusterConfigText(stored)).toBe(expected);
});

test("a configuration change has an unknown outcome if a member concurrently adopts a conflicting one", async () => {
  const conflicting = changedConfig(INITIAL_CONFIG, createBucket("b"));
  const configs = new Map<string, ClusterConfig>();
  const changes = changesOnN1(configs, (member) => {
    if (member === "n2") configs.set("n2", conflicting);
  });
  await expect(changes.change(createBucket("a"))).rejects.toMatchObject({ code: "change-unknown" });
});
