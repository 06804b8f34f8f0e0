import { describe, expect, test } from "vitest";
import { parsePeers } from "../../../src/core/config/config.ts";
import { parseNodeId } from "../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import type { ClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import { MemoryDisk } from "../../../src/testing/memory-storage.ts";
import { SeenConfigs } from "./seen-configs.ts";

const IDS = ["n1", "n2", "n3"].map(parseNodeId);
const SEQUENCED = { ...firstClusterConfig(parsePeers("n1=h:1,n2=h:2,n3=h:3")), version: 2 };
const FINALISING = { ...SEQUENCED, voters: new Map(IDS.map((id) => [id, id])), votedSince: 2 };
const VOTED = { ...FINALISING, version: 3 };

/** Whether the history has a document that `held` nodes went by, of which `lost` have lost their disks. */
function isDirectoryChecked(
  clusterConfig: ClusterConfig,
  { held, lost }: { held: number; lost: number },
) {
  const machines = IDS.slice(0, held).map((id) => ({
    id,
    disk: new MemoryDisk(),
    clusterConfig,
    isServing: true,
  }));
  const documents = new SeenConfigs();
  documents.look(machines, 0);
  for (const machine of machines.slice(0, lost)) machine.disk = new MemoryDisk();
  return documents.history([], []).seen.length > 0;
}

describe.for([
  ["before a majority decides", SEQUENCED],
  ["that names the first voters", FINALISING],
] as const)("a document %s", ([, clusterConfig]) => {
  test("is not judged if it was lost before all members had it", () => {
    expect(isDirectoryChecked(clusterConfig, { held: 1, lost: 1 })).toBe(false);
  });

  test("is judged while a disk holds it, or if all members had it", () => {
    expect(isDirectoryChecked(clusterConfig, { held: 2, lost: 1 })).toBe(true);
    expect(isDirectoryChecked(clusterConfig, { held: 3, lost: 3 })).toBe(true);
  });
});

test("a document that a majority has decided is judged, whatever became of the disks", () => {
  expect(isDirectoryChecked(VOTED, { held: 1, lost: 1 })).toBe(true);
});
