import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import type { NodeId } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import type { ConfigChange } from "../../../../src/core/layout/config-change.ts";
import { NO_PLAN } from "../../../../src/core/layout/plan.ts";
import { additionOf, clusterConfigOf } from "../../../../src/simulation/founders.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { NO_TIMESTAMP } from "../../../../src/core/hlc.ts";
import { parseBucketName, parseClusterId, parseNodeId } from "../../../../src/core/ids.ts";
import { defaultBucketProperties } from "../../../../src/core/buckets/bucket-properties.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { partitionsOf } from "../../../../src/core/resync/sources.ts";
import { Directory } from "../../../../src/node/store/directory.ts";
import { parseResyncEntry, RESYNC_KEY } from "../../../../src/node/resync/resync-entry.ts";
import { firstEntries, ResyncState } from "../../../../src/node/resync/resync-state.ts";
import type { StorageWrite } from "../../../../src/ports/storage.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";
import { SeededRng } from "../../../../src/testing/seeded-rng.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const N1 = parseNodeId("n1");
const clock = { wallMs: () => 0 };

test("a directory that waits to be replaced stores what was found to be missing meanwhile", async () => {
  const first = firstClusterConfig(
    parsePeers(["n1", "n2", "n3", "n4", "n5"].map((id, i) => `${id}=h:${i + 1}`).join(",")),
  );
  const wide = { ...defaultBucketProperties(5), n: 5 };
  const changed = { ...first, buckets: new Map([[parseBucketName("wide"), wide]]) };
  const storage = await new MemoryDisk().open();
  const owner = { clusterId: parseClusterId("c1"), nodeId: N1 };
  const rng = new SeededRng(1);
  // Of an earlier run: a new one lacks everything anyway.
  await (
    await Directory.open(owner, { clock, storage, rng, layout: first.layout })
  ).close(NO_TIMESTAMP);
  const directory = await Directory.open(owner, { clock, storage, rng, layout: first.layout });
  let clusterConfig = first;
  const put = (...writes: readonly StorageWrite[]): Promise<void> =>
    storage.batch(writes, { sync: true });
  const resyncState = await ResyncState.open(
    { id: N1, acceptDataLoss: false },
    {
      directory,
      clusterConfig: () => clusterConfig,
      isBehind: () => false,
      put,
      storage,
      telemetry: new RecordingTelemetry(),
    },
  );
  let release = (): void => {};
  const gate = new Promise<void>((resolve) => {
    release = resolve;
  });
  const renewed = directory.renew(async (writes) => {
    await gate;
    await put(...writes);
  });
  const remembered = { ...directory.state, startEpoch: 1_000_000, position: 99 };
  resyncState.onHeartbeatRequest({
    from: parseNodeId("n2"),
    directory: directory.state,
    remembered,
  });
  clusterConfig = changed;
  resyncState.onConfig();
  release();
  await renewed;
  // Behind the replacement.
  await directory.renew();
  const [bytes] = await storage.getMany([RESYNC_KEY]);
  const { missing } = parseResyncEntry(bytes ?? new Uint8Array(0));
  expect(partitionsOf(first, N1).length).toBeLessThan(256);
  expect(missing).toHaveLength(256);
});

test("a first directory that is whole is so after a restart, though the buckets changed meanwhile", async () => {
  const clusterConfig = firstClusterConfig(parsePeers("n1=h:1,n2=h:2,n3=h:3"));
  const storage = await new MemoryDisk().open();
  const directory = await Directory.open(
    { clusterId: parseClusterId("c1"), nodeId: N1 },
    {
      clock,
      storage,
      rng: new SeededRng(1),
      layout: clusterConfig.layout,
      firstEntries: firstEntries(clusterConfig),
    },
  );
  const resyncState = await ResyncState.open(
    { id: N1, acceptDataLoss: false },
    {
      directory,
      clusterConfig: () => clusterConfig,
      isBehind: () => false,
      put: (...writes: readonly StorageWrite[]) => storage.batch(writes, { sync: true }),
      storage,
      telemetry: new RecordingTelemetry(),
    },
  );
  const own = directory.state;
  resyncState.onHeartbeatRequest({ from: parseNodeId("n2"), directory: own, remembered: own });
  resyncState.onHeartbeatRequest({ from: parseNodeId("n3"), directory: own, remembered: own });
  // That it is whole is on its way to the disk.
  resyncState.onConfig();
  await drain();
  expect(resyncState.isFullyInSync).toBe(true);
  const [bytes] = await storage.getMany([RESYNC_KEY]);
  expect(parseResyncEntry(bytes ?? new Uint8Array(0))).toMatchObject({ missing: [] });
});

const DIRECTORY = "d".repeat(16);

/** A new directory of the node, whose cluster is changed by a majority. */
async function opened(id: NodeId, first: ClusterConfig) {
  let clusterConfig = first;
  const storage = await new MemoryDisk().open();
  const directory = await Directory.open(
    { clusterId: parseClusterId("c1"), nodeId: id },
    {
      clock,
      storage,
      rng: new SeededRng(1),
      layout: clusterConfig.layout,
      firstEntries: firstEntries(clusterConfig),
    },
  );
  const resyncState = await ResyncState.open(
    { id, acceptDataLoss: false },
    {
      directory,
      clusterConfig: () => clusterConfig,
      isBehind: () => false,
      put: (...writes: readonly StorageWrite[]) => storage.batch(writes, { sync: true }),
      storage,
      telemetry: new RecordingTelemetry(),
    },
  );
  const told = async (from: string, remembered = directory.state): Promise<void> => {
    resyncState.onHeartbeatRequest({
      from: parseNodeId(from),
      directory: directory.state,
      remembered,
    });
    await drain();
  };
  const follow = async (next: ClusterConfig): Promise<void> => {
    clusterConfig = next;
    resyncState.onConfig();
    await drain();
  };
  return { directory, follow, told, resyncState };
}

function decidedOf(...ids: readonly string[]): ClusterConfig {
  const clusterConfig = clusterConfigOf(ids.map(parseNodeId));
  return {
    ...clusterConfig,
    voters: new Map(ids.map((id, i) => [parseNodeId(id), `${i}`.repeat(16)])),
  };
}

const N4 = parseNodeId("n4");

describe("a node that joins while a member is away", () => {
  test("is whole as soon as a majority says that it had no other directory", async () => {
    const planned = changedConfig(decidedOf("n1", "n2", "n3"), additionOf({ id: N4 }));
    const { told, resyncState } = await opened(N4, planned);
    await told("n1");
    expect([resyncState.isFullyInSync, resyncState.yetToConfirm]).toEqual([false, ["n2", "n3"]]);
    await told("n2");
    expect(resyncState.isFullyInSync).toBe(true);
  });

  test("copies what it lacks if it has lost a directory meanwhile, whoever else says nothing of one", async () => {
    const planned = changedConfig(decidedOf("n1", "n2", "n3"), additionOf({ id: N4 }));
    const { directory, told, resyncState } = await opened(N4, planned);
    await told("n1", { ...directory.state, directoryId: DIRECTORY });
    await told("n2");
    await told("n3");
    expect([resyncState.cause, resyncState.checkToCopy().length]).toEqual(["lost", 256]);
  });

  test("had none that counts if it was a member before and has left", async () => {
    const planned = changedConfig(decidedOf("n1", "n2", "n3"), additionOf({ id: N4 }));
    const { directory, told, resyncState } = await opened(N4, {
      ...planned,
      gone: new Set([DIRECTORY]),
    });
    await told("n1", { ...directory.state, directoryId: DIRECTORY });
    await told("n2", { ...directory.state, directoryId: DIRECTORY });
    expect(resyncState.isFullyInSync).toBe(true);
  });

  test("is not whole by a majority's word once it is a member like the others", async () => {
    const { told, resyncState } = await opened(N4, decidedOf("n1", "n2", "n3", "n4"));
    await told("n1");
    await told("n2");
    expect([resyncState.isFullyInSync, resyncState.yetToConfirm]).toEqual([false, ["n3"]]);
  });
});

test("nobody waits for the word of a member that was taken for dead", async () => {
  const [n1, n3] = [parseNodeId("n1"), parseNodeId("n3")];
  const clusterConfig = decidedOf("n1", "n2", "n3", "n4");
  const { told, resyncState } = await opened(
    n1,
    changedConfig(clusterConfig, { ...NO_PLAN, dead: [n3] }),
  );
  await told("n2");
  expect(resyncState.isFullyInSync).toBe(false);
  await told("n4");
  expect([resyncState.isFullyInSync, resyncState.hasAllPeerReports]).toEqual([true, true]);
});

test("a directory that is being copied begins anew only where a change concerns who holds what", async () => {
  const clusterConfig = decidedOf("n1", "n2", "n3", "n4", "n5");
  const { directory, follow, told, resyncState } = await opened(N1, clusterConfig);
  await told("n2", { ...directory.state, directoryId: DIRECTORY });
  for (let partition = 0; partition < 200; partition++) {
    await resyncState.copied(partition, resyncState.generation);
  }
  const { generation } = resyncState;
  let newest = clusterConfig;
  const change = async (next: ConfigChange): Promise<number> => {
    newest = changedConfig(newest, next);
    await follow(newest);
    return resyncState.missing.size;
  };
  const name = DEFAULT_BUCKET;
  const vote = { kind: "introduce", id: N4, directory: DIRECTORY, address: undefined } as const;
  expect(await change(vote)).toBe(56);
  expect(await change({ kind: "put", name, given: { ttlSeconds: 60 }, expect: "present" })).toBe(
    56,
  );
  expect(resyncState.generation).toBe(generation);
  const other = parseBucketName("other");
  expect(await change({ kind: "put", name: other, given: {}, expect: "absent" })).toBe(256);
  expect(resyncState.generation).toBeGreaterThan(generation);
});
