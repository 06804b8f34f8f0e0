import { expect, test } from "vitest";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { parseBucketName, parseNodeId } from "../../../../src/core/ids.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import type { ConfigChange } from "../../../../src/core/layout/config-change.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { readClusterConfig } from "../../../../src/core/messages/cluster-config.ts";
import { ConfigChanges } from "../../../../src/node/cluster-config/config-changes.ts";
import { VirtualTime } from "../../../../src/testing/virtual-clock.ts";

/** Of n1, which lost its disk and was started with the peer list of long ago. */
const FIRST = firstClusterConfig(parsePeers("n1=h1:1,n2=h2:2,n3=h3:3"));

const create = (name: string): ConfigChange => ({
  kind: "put",
  name: parseBucketName(name),
  given: {},
  expect: "any",
});

/** Since then this node has joined. */
function joined(id: string): ClusterConfig {
  const address = { host: id, port: 1 };
  const add: ConfigChange = {
    kind: "add-member",
    member: { id: parseNodeId(id), zone: undefined, address },
  };
  let clusterConfig = changedConfig(FIRST, add);
  while (clusterConfig.layout.transfer !== undefined) {
    const epoch = clusterConfig.layout.epoch.number;
    clusterConfig = changedConfig(clusterConfig, { kind: "advance", epoch });
  }
  return clusterConfig;
}

/** @param beforeAdopting called when a member has told what it has, and is about to be sent the next document */
function changesOfOne(
  held: Map<string, ClusterConfig>,
  beforeAdopting: (member: string) => void = () => {},
): ConfigChanges {
  return new ConfigChanges({
    self: parseNodeId("n1"),
    clock: new VirtualTime({ drain: () => Promise.resolve(), wallMs: 0 }).clock(),
    configManager: {
      checkMembers: () => undefined,
      get current() {
        return held.get("n1") ?? FIRST;
      },
      adopt: (clusterConfig) => {
        held.set("n1", clusterConfig);
        return Promise.resolve();
      },
    },
    releases: () => [
      { id: parseNodeId("n1"), release: "0.1.0", since: undefined, identity: undefined },
    ],
    majority: { change: () => Promise.reject(new Error("no majority decides")) },
    isResponding: () => true,
    client: {
      send: (member, question) => {
        if (question.ask === "adopt") beforeAdopting(member);
        const own = held.get(member) ?? FIRST;
        if (question.ask === "adopt") {
          const sent = readClusterConfig(question.document, own.layout);
          if (sent.version > own.version) held.set(member, sent);
        }
        return Promise.resolve({ kind: "ok", value: held.get(member) ?? FIRST });
      },
    },
  });
}

test("a document that only a later member holds is found, and no other gets its version", async () => {
  const steady = joined("n4");
  const unfinished = changedConfig(steady, { kind: "remove-member", id: parseNodeId("n3") });
  const held = new Map([
    ["n1", FIRST],
    ["n2", steady],
    ["n3", steady],
    ["n4", unfinished],
  ]);
  const made = await changesOfOne(held).change(create("a"));
  expect(made.version).toBe(unfinished.version + 1);
  expect(new Set([...held.values()].map(({ layout }) => layout.epoch.hash)).size).toBe(1);
});

test("who no longer puts changes in order finds that out before it makes one", async () => {
  const steady = joined("n0");
  const held = new Map([
    ["n0", steady],
    ["n1", FIRST],
    ["n2", steady],
    ["n3", steady],
  ]);
  await expect(changesOfOne(held).change(create("a"))).rejects.toMatchObject({
    code: "members-missing",
  });
  expect(held.get("n2")).toBe(steady);
});

test("a document that only who was joining has been told of is found as well", async () => {
  const address = { host: "n4", port: 1 };
  const id = parseNodeId("n4");
  const planned = changedConfig(FIRST, {
    kind: "add-member",
    member: { id, zone: undefined, address },
  });
  const moving = changedConfig(planned, { kind: "advance", epoch: planned.layout.epoch.number });
  const ended = changedConfig(moving, { kind: "advance", epoch: moving.layout.epoch.number });
  // n1 ended the transfer, told n4 first, and lost its disk.
  const held = new Map([
    ["n1", moving],
    ["n2", moving],
    ["n3", moving],
    ["n4", ended],
  ]);
  const made = await changesOfOne(held).change({ kind: "remove-member", id });
  expect(made.layout.epoch.number).toBeGreaterThan(ended.layout.epoch.number);
});

test("a member that got another document of this version meanwhile has not taken the change", async () => {
  const rival = changedConfig(FIRST, create("b"));
  const held = new Map<string, ClusterConfig>();
  const changes = changesOfOne(held, (member) => {
    if (member === "n2") held.set("n2", rival);
  });
  await expect(changes.change(create("a"))).rejects.toMatchObject({ code: "change-unknown" });
});
