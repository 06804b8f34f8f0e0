// `ConfigChanges` before majority voting is enabled: one member collects every member's configuration,
// applies the change to the newest, and sends the result to all.

import { expect, test } from "vitest";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseBucketName, parseNodeId } from "../../../../../src/core/ids.ts";
import { changedConfig, type ConfigChange } from "../../../../../src/core/layout/config-change.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../../src/core/layout/cluster-config.ts";
import {
  finaliseChange,
  FIRST_FINAL_RELEASE,
} from "../../../../../src/core/layout/finalisation.ts";
import { readClusterConfig } from "../../../../../src/core/messages/cluster-config.ts";
import { ConfigChanges } from "../../../../../src/node/cluster/config/config-changes.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";

const INITIAL_CONFIG = firstClusterConfig(parsePeers("n1=h1:1,n2=h2:2,n3=h3:3"));

function createBucket(name: string): ConfigChange {
  return { kind: "put", name: parseBucketName(name), properties: {}, expect: "any" };
}

/** Makes a change through n1 while the members hold these unacknowledged configurations. */
async function applyChange(
  change: ConfigChange,
  [n1, n2, n3]: readonly [ClusterConfig, ClusterConfig, ClusterConfig],
): Promise<readonly [result: ClusterConfig, versions: readonly number[]]> {
  const configs = new Map([
    ["n1", n1],
    ["n2", n2],
    ["n3", n3],
  ]);
  const changes = new ConfigChanges({
    self: parseNodeId("n1"),
    clock: new VirtualTime({ drain: () => Promise.resolve(), wallMs: 0 }).clock(),
    configManager: {
      checkPeerList: () => undefined,
      current: n1,
      adopt: (clusterConfig) => {
        configs.set("n1", clusterConfig);
        return Promise.resolve();
      },
    },
    releases: () => [],
    majority: { change: () => Promise.reject(new Error("unexpected majority vote")) },
    isResponding: () => true,
    client: {
      send: (member, question) => {
        if (question.ask === "adopt") {
          const sent = readClusterConfig(question.document, INITIAL_CONFIG.layout);
          const own = configs.get(member);
          if (own === undefined || sent.version > own.version) configs.set(member, sent);
        }
        return Promise.resolve({ kind: "ok", value: configs.get(member) ?? INITIAL_CONFIG });
      },
    },
  });
  const result = await changes.change(change);
  return [result, [...configs.values()].map(({ version }) => version)];
}

test("if members hold conflicting configurations of the same version, the next change replaces both", async () => {
  const [a, b] = [createBucket("a"), createBucket("b")];
  const conflicting = [
    INITIAL_CONFIG,
    changedConfig(INITIAL_CONFIG, a),
    changedConfig(INITIAL_CONFIG, b),
  ] as const;
  const [result, versions] = await applyChange(a, conflicting);
  // The initial configuration has version 1, and both conflicting ones have version 2.
  expect([result.version, [...result.buckets.keys()]]).toEqual([3, ["default", "a"]]);
  expect(versions).toEqual([3, 3, 3]);
});

test("if two configurations have the same version, the one that finalises the later upgrade wins", async () => {
  const earlierRelease = changedConfig(
    INITIAL_CONFIG,
    finaliseChange(new Uint8Array(8), FIRST_FINAL_RELEASE),
  );
  const laterRelease = changedConfig(earlierRelease, finaliseChange(new Uint8Array(8)));
  const conflicting = [
    changedConfig(earlierRelease, createBucket("a")),
    laterRelease,
    earlierRelease,
  ] as const;
  const [result, versions] = await applyChange(createBucket("b"), conflicting);
  expect([result.finalisation, [...result.buckets.keys()]]).toEqual([
    laterRelease.finalisation,
    ["default", "b"],
  ]);
  // Both conflicting configurations had version 3. Bucket "a" is lost with the losing one.
  expect(versions).toEqual([4, 4, 4]);
});

test("a node that knows none of the current members rejects a configuration change", async () => {
  const changes = new ConfigChanges({
    self: parseNodeId("n1"),
    clock: new VirtualTime({ drain: () => Promise.resolve(), wallMs: 0 }).clock(),
    configManager: {
      checkPeerList: () => {
        throw new KvError("starting-or-draining", "no known members");
      },
      current: firstClusterConfig(parsePeers("n1=h1:1")),
      adopt: () => Promise.reject(new Error("unexpected adopt")),
    },
    releases: () => [],
    majority: { change: () => Promise.reject(new Error("unexpected majority vote")) },
    isResponding: () => true,
    client: { send: () => Promise.reject(new Error("unexpected request")) },
  });
  await expect(changes.change(createBucket("a"))).rejects.toThrow("no known members");
});
