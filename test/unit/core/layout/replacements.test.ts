import { expect, test } from "vitest";
import { parseAddress } from "../../../../src/core/address.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { clusterConfigJson } from "../../../../src/core/layout/config-json.ts";
import { parseReplacements } from "../../../../src/core/layout/replacements.ts";
import type { VoterChange } from "../../../../src/core/layout/voters.ts";
import {
  isRemovalOf,
  refusalOfReplacedPeer,
} from "../../../../src/core/membership/peer-rejection.ts";
import { VoterEnrolment } from "../../../../src/node/cluster/config/voter-enrolment.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { clusterConfigOf } from "../../../../src/simulation/founders.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const IDS = ["n1", "n2", "n3"].map(parseNodeId);
const N2 = parseNodeId("n2");
const idOf = (disk: string): string => disk.repeat(16);

/** n2 begins with the disk 2, and then votes with each of these disks at its address. */
function after(successors: Readonly<Record<string, string>>): ClusterConfig {
  let config: ClusterConfig = {
    ...clusterConfigOf(IDS),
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

/** The configuration once n1 has seen n2 at a new address with this disk. */
async function afterMove(config: ClusterConfig, disk: string): Promise<ClusterConfig> {
  const time = new VirtualTime({ drain });
  let current = config;
  const enqueue = (change: VoterChange): Promise<ClusterConfig> =>
    Promise.resolve((current = changedConfig(current, change)));
  const modules = {
    self: IDS[0],
    clock: time.clock(),
    changes: { drivesAutomaticChanges: true, enqueue },
    configManager: { current },
    membership: {
      addressOf: (id: string) => (id === N2 ? parseAddress("moved:1") : undefined),
      nodeInfoOf: () => ({ directoryId: idOf(disk), ownAddress: "moved:1" }),
    },
    isUp: () => true,
    ownership: { resync: { probation: { isActive: false } } },
    store: { directory: { state: { directoryId: idOf("1") } } },
  };
  new VoterEnrolment(modules as never).wake();
  await time.advance(1);
  expect(current.version).toBe(config.version + 1);
  return current;
}

test("a replaced disk is refused at the address that its replacement has left", async () => {
  const config = await afterMove(after({ a: "old:1" }), "a");
  expect(refusal(config, "2", "old:1")).toContain("replaced by the node at moved:1");
  expect((await afterMove(after({}), "2")).replacements).toBeUndefined();
});

test("replacements are stored", () => {
  const config = after({ a: "new:1" });
  expect(parseReplacements(clusterConfigJson(config).replacements)).toEqual(
    new Map([[N2, { directories: [idOf("2")], address: "new:1" }]]),
  );
});
