import { expect, test } from "vitest";
import { parseNodeId } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { clusterConfigJson } from "../../../../src/core/layout/config-json.ts";
import { parseReplacements } from "../../../../src/core/layout/replacements.ts";
import {
  isRemovalOf,
  refusalOfReplacedPeer,
} from "../../../../src/core/membership/peer-rejection.ts";
import { clusterConfigOf } from "../../../../src/simulation/founders.ts";

const IDS = ["n1", "n2", "n3"].map(parseNodeId);
const N2 = parseNodeId("n2");
const idOf = (disk: string): string => disk.repeat(16);

/** n2 begins with the disk 2, and then votes with each of these disks at its address. */
function after(successors: Readonly<Record<string, string>>, release = "0.10.0"): ClusterConfig {
  let config: ClusterConfig = {
    ...clusterConfigOf(IDS),
    finalisation: { release, identity: idOf("0") },
    voters: new Map(IDS.map((id) => [id, idOf(id.slice(1))])),
  };
  for (const [disk, ownAddress] of Object.entries(successors)) {
    const change = {
      kind: "introduce",
      id: N2,
      directory: idOf(disk),
      address: undefined,
      ownAddress,
    } as const;
    // The first change takes the vote from the former directory.
    config = changedConfig(changedConfig(config, change), change);
  }
  return config;
}

function refusal(config: ClusterConfig, disk: string, ownAddress: string): string | undefined {
  const nodeInfo = {
    release: "0.10.0",
    features: [],
    since: 0,
    identity: undefined,
    directoryId: idOf(disk),
    ownAddress,
  };
  return refusalOfReplacedPeer(config, { peer: N2, nodeInfo });
}

test.each([
  ["the old disk on the old machine", { a: "new:1" }, "2", "old:1", true],
  ["the first disk after a second replacement", { a: "old:1", b: "new:1" }, "2", "old:1", true],
  ["a disk that was only unmounted", { a: "old:1" }, "2", "old:1", false],
  ["the old disk in the new machine", { a: "new:1" }, "2", "new:1", false],
  ["the replacement after a move", { a: "new:1" }, "a", "third:1", false],
  ["an empty disk in the old machine", { a: "new:1" }, "b", "old:1", false],
])("%s (%o, %s at %s) is refused: %s", (_, successors, disk, address, isRefused) => {
  expect(isRemovalOf(N2, `refused: ${refusal(after(successors), disk, address)}`)).toBe(isRefused);
});

test("replacements are stored only once the upgrade to 0.10.0 is finalised", () => {
  expect(clusterConfigJson(after({ a: "new:1" }, "0.9.0"))).not.toHaveProperty("replacements");
  const config = after({ a: "new:1" });
  expect(parseReplacements(clusterConfigJson(config).replacements)).toEqual(
    new Map([[N2, { directories: [idOf("2")], address: "new:1" }]]),
  );
});
