import { expect, test } from "vitest";
import {
  changedNetwork,
  devNetworkText,
  HEALED,
  type NetworkChange,
} from "../../../../src/core/membership/dev-network.ts";

const IDS = ["n1", "n2", "n3", "n4"];
const partition = (...groups: string[]): NetworkChange => ({
  action: "partition",
  groups: groups.map((it) => it.split(",")),
});
const isolate = (node: string): NetworkChange => ({ action: "isolate", node });
const cut = (from: string, to: string): NetworkChange => ({ action: "cut", links: [{ from, to }] });

test.each<[string, NetworkChange[], string]>([
  ["the nodes in no group stay together", [partition("n1", "n2")], "partitioned: n1 | n2 | n3 n4"],
  ["a node in two groups is a bridge", [partition("n1,n2", "n2,n3,n4")], "cut: n1 ↔ n3, n1 ↔ n4"],
  [
    "a partition replaces the cuts",
    [isolate("n4"), partition("n1,n2")],
    "partitioned: n1 n2 | n3 n4",
  ],
  ["isolations add up", [isolate("n1"), isolate("n4")], "partitioned: n1 | n2 n3 | n4"],
  ["a cut has one direction", [cut("n2", "n1"), cut("n3", "n4")], "cut: n2 → n1, n3 → n4"],
  ["a heal ends all cuts", [isolate("n1"), { action: "heal", repair: true }], "no link is cut"],
  [
    "repair stays paused until the next heal",
    [{ action: "heal", repair: false }, isolate("n1")],
    "partitioned: n1 | n2 n3 n4; hints and anti-entropy are paused",
  ],
])("in the network of kv dev, %s", (_, changes, text) => {
  const network = changes.reduce((before, change) => changedNetwork(before, change, IDS), HEALED);
  expect(devNetworkText(network, IDS)).toBe(text);
});
