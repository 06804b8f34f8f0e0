// A cluster without voters is finalised by one member, which collects every member's configuration, finalises the
// newest, and sends the result to all.

import { expect, test } from "vitest";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import { parseBucketName, parseNodeId } from "../../../../../src/core/ids.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../../src/core/layout/cluster-config.ts";
import { changedConfig, type ConfigChange } from "../../../../../src/core/layout/config-change.ts";
import { clusterConfigText } from "../../../../../src/core/layout/config-json.ts";
import { finaliseChange } from "../../../../../src/core/layout/finalisation.ts";
import { readClusterConfig } from "../../../../../src/core/messages/cluster-config.ts";
import { BASELINE } from "../../../../../src/core/releases/release.ts";
import { FirstVoters } from "../../../../../src/node/cluster/config/first-voters.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

const INITIAL = firstClusterConfig(parsePeers("n1=h1:1,n2=h2:2,n3=h3:3"));
const FINALISE = finaliseChange(new Uint8Array(8).fill(7), BASELINE);
const PLANNED = changedConfig(INITIAL, {
  kind: "add-member",
  member: { id: parseNodeId("n4"), zone: undefined, address: { host: "n4", port: 1 } },
});

function create(name: string): ConfigChange {
  return { kind: "put", name: parseBucketName(name), properties: {}, expect: "any" };
}

function advanced(config: ClusterConfig): ClusterConfig {
  return changedConfig(config, { kind: "advance", epoch: config.layout.epoch.number });
}

/** Members n1, n2, … with these configurations. `finalise` is one attempt by n1. */
function members(...initial: readonly ClusterConfig[]) {
  const configs = new Map(initial.map((config, index) => [`n${index + 1}`, config]));
  const of = (id: string): ClusterConfig => configs.get(id) ?? INITIAL;
  const adopt = (id: string, config: ClusterConfig): void => {
    if (config.version > of(id).version) configs.set(id, config);
  };
  const hooks = { beforeAdopting: (_member: string): void => {} };
  const firstVoters = new FirstVoters({
    self: parseNodeId("n1"),
    configManager: {
      get current() {
        return of("n1");
      },
      adopt: (config) => Promise.resolve(adopt("n1", config)),
    },
    releases: () =>
      of("n1").layout.members.map(({ id }) => ({
        id,
        release: BASELINE,
        since: 1,
        identity: undefined,
        directoryId: id.slice(1).repeat(16),
      })),
    client: {
      send: (member, query) => {
        if (query.ask === "adopt") {
          hooks.beforeAdopting(member);
          adopt(member, readClusterConfig(query.document, of(member).layout));
        }
        return Promise.resolve({ kind: "ok", value: of(member) });
      },
    },
  });
  const finalise = async (): Promise<ClusterConfig> => {
    const result = await firstVoters.finalise(FINALISE, Infinity);
    for (const stored of configs.values())
      expect(clusterConfigText(stored)).toBe(clusterConfigText(result));
    return result;
  };
  return { configs, finalise, hooks };
}

test("the finalisation replaces conflicting configurations of one version", async () => {
  const [a, b] = [changedConfig(INITIAL, create("a")), changedConfig(INITIAL, create("b"))];
  const { version, buckets } = await members(a, b, INITIAL).finalise();
  expect([version, [...buckets.keys()]]).toEqual([3, ["default", "a"]]);
});

test("of two configurations with the same version, the finalised one wins, and keeps its identity", async () => {
  const final = changedConfig(INITIAL, finaliseChange(new Uint8Array(8), BASELINE));
  const result = await members(changedConfig(INITIAL, create("a")), final, INITIAL).finalise();
  expect([result.version, result.finalisation]).toEqual([3, final.finalisation]);
});

test("a proposer that has lost its disk finalises the newest version, even if only a joining node has it", async () => {
  const moving = advanced(PLANNED);
  const ended = changedConfig(advanced(moving), create("a"));
  const { finalise } = members(INITIAL, moving, moving, ended);
  // It learns of n4 from n2, and then of the newest version from n4.
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(finalise()).rejects.toMatchObject({ code: "members-missing" });
  const { buckets, voters } = await finalise();
  expect([...buckets.keys()]).toEqual(["default", "a"]);
  expect([...(voters?.keys() ?? [])]).toEqual(["n1", "n2", "n3", "n4"]);
});

test("a member that is still joining gets no vote", async () => {
  const { layout, voters } = await members(PLANNED, PLANNED, PLANNED, PLANNED).finalise();
  expect([layout.transfer?.stage, [...(voters?.keys() ?? [])]]).toEqual([
    "planned",
    ["n1", "n2", "n3"],
  ]);
});

test("the outcome is unknown if a member concurrently adopts a conflicting configuration", async () => {
  const { configs, finalise, hooks } = members(INITIAL, INITIAL, INITIAL);
  hooks.beforeAdopting = (member): void => {
    if (member === "n2") configs.set("n2", changedConfig(INITIAL, create("b")));
  };
  await expect(finalise()).rejects.toMatchObject({ code: "change-unknown" });
});

test("configuration changes fail until all members have the first voters", async () => {
  const cluster = VirtualCluster.stopped();
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  const { deliveryPolicy } = cluster;
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  // A delivery policy returns the delay of a message as `[ms]`, or `[]` to drop it.
  cluster.deliveryPolicy = (message) =>
    message.to === n3.id && n1.clusterConfig.voters ? [] : deliveryPolicy(message);
  await cluster.time.runUntil(() => n2.clusterConfig.voters !== undefined);
  expect(n3.clusterConfig.voters).toBeUndefined();
  // Without voters n3 has no lease that could expire. On an earlier release it would serve with its stale configuration.
  const { code, message } = await cluster.errorOf(n2.change(create("carts")));
  expect(code).toBe("members-missing");
  expect(message).toContain("n3 did not confirm it. It takes effect only when every member has it");
  cluster.deliveryPolicy = deliveryPolicy;
  await cluster.time.runUntil(() => n3.clusterConfig.voters !== undefined);
  await cluster.run(n1.change(create("carts")));
});
