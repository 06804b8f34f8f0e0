// Consistent backups of a virtual cluster. Its time passes only while the backup waits for a request.
import { join } from "node:path";
import { expect, test } from "vitest";
import { Chain } from "../../../../src/cli/backup/chain.ts";
import { checkBuckets, type ConsistentModules } from "../../../../src/cli/backup/consistent.ts";
import { createBackup, type CreateModules } from "../../../../src/cli/backup/create.ts";
import { LatestRows } from "../../../../src/cli/backup/latest-rows.ts";
import { openSink } from "../../../../src/cli/rows/sink.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { msOfTimestamp } from "../../../../src/core/hlc.ts";
import { parseBucketName, type BucketName, type Key } from "../../../../src/core/ids.ts";
import type { ReadResult } from "../../../../src/ports/operations.ts";
import { mirrorStatusOf } from "../../../support/processes/cluster-status.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import type { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { add, dropSteps, openStrong, transact } from "../../coordinator/transactions/support.ts";
import { FakeBucket } from "./fake-bucket.ts";
import { KvError } from "../../../../src/core/errors.ts";

const SAVINGS = parseBucketName("savings");

async function openBank(): Promise<VirtualCluster> {
  const cluster = await openStrong();
  await cluster.untilFinalised();
  for (const name of [DEFAULT_BUCKET, SAVINGS]) await putBucket(cluster, name);
  return cluster;
}

function putBucket(cluster: VirtualCluster, name: BucketName): Promise<unknown> {
  const properties = { mode: "strong", changes: "on" } as const;
  return cluster.run(cluster.node(1).change({ kind: "put", name, properties, expect: "any" }));
}

/** The balances start at 0, and so always add up to 0. */
function transfer(node: VirtualNode, number: number, bucket = SAVINGS): Promise<unknown> {
  const to = { ...add(`b${number % 7}`, number), bucket };
  return transact(node, [add(`a${number % 5}`, -number), to]);
}

/** @returns a function that stops the clients, and returns their errors */
function keepBusy(cluster: VirtualCluster, write: (number: number) => Promise<unknown>) {
  const errors: unknown[] = [];
  const state = { count: 0, isStopped: false };
  const clients = Array.from({ length: 3 }, async () => {
    while (!state.isStopped) await write((state.count += 1)).catch((error) => errors.push(error));
  });
  return async (): Promise<readonly unknown[]> => {
    state.isStopped = true;
    await cluster.run(Promise.all(clients));
    return errors;
  };
}

function entryOf(key: Key, { version, expired }: Pick<ReadResult, "version" | "expired">): object {
  const lastModified = version && new Date(msOfTimestamp(version.timestamp)).toISOString();
  const content = expired ? undefined : version?.content;
  return { key: utf8Text(key), lastModified, kind: content ? "value" : "absent", ...content };
}

function modulesOf(cluster: VirtualCluster) {
  const node = cluster.node(1);
  let last: Promise<unknown> = Promise.resolve();
  const run = <T>(request: () => Promise<T>): Promise<T> => {
    const result = last.then(() => cluster.run(request()));
    last = result.catch(() => undefined);
    return result;
  };
  const client = {
    admin: {
      buckets: async () => ({
        buckets: [...node.clusterConfig.buckets.keys()].map(
          (name) => new FakeBucket(name, "on", { mode: "strong" }).properties,
        ),
      }),
    },
    async *list({ bucket }: { bucket: BucketName }) {
      const { keys, values = [] } = await run(() => node.list({ bucket, withValues: true }));
      yield { entries: values.map((value, at) => entryOf(keys[at] as Key, value)) };
    },
    async changesPage(bucket: BucketName, { since }: { since: string }) {
      const page = await run(() => node.changes({ bucket, since, withValues: true }));
      return { ...page, changes: page.changes.map((change) => entryOf(change.key, change)) };
    },
  } as unknown as CreateModules["client"];
  const consistent: ConsistentModules = {
    async pause() {
      const { atMs, buckets } = await run(() => node.writePause.pause());
      return { at: new Date(atMs).toISOString(), clockErrorMs: 1_000, buckets };
    },
    resume: () => run(() => node.writePause.resume()),
    sleep: (ms) => cluster.time.advance(ms),
  };
  return { client, consistent };
}

async function backUp(
  modules: Pick<CreateModules, "client" | "consistent">,
  path = join(temporaryFolder(), "1.backup.gz"),
  since?: string,
): Promise<{ readonly total: number; readonly keys: number }> {
  const sink = await openSink(path, process, { isNew: true });
  await using earlier = since === undefined ? undefined : await Chain.open(since);
  const { signal } = new AbortController();
  await createBackup(
    { clusterId: "c", earlier },
    {
      ...modules,
      sink,
      time: { before: async () => 1, after: async () => 2 },
      tokenFloor: async () => ({ floor: 0, aheadMs: 0 }),
      mirrors: async () => [],
      signal,
      onRow: () => undefined,
      onNote: async () => undefined,
    },
  ).catch(async (error: unknown) => {
    await sink.discard();
    throw error;
  });
  await sink.commit();
  await using chain = await Chain.open(path);
  const names = chain.last.manifest.buckets.map(({ properties }) => properties.name);
  const rows = new LatestRows(chain, names);
  await rows.prepare(signal);
  const sum = { total: 0, keys: 0 };
  for await (const row of rows.entries()) {
    sum.total += Number(row.fields().get("value"));
    sum.keys += 1;
  }
  return sum;
}

test.each(["all members", "one member down"])(
  "a full and an incremental backup taken during transfers have the exact total, and no transfer fails (%s)",
  async (members) => {
    const cluster = await openBank();
    if (members === "one member down") cluster.node(3).kill();
    const stop = keepBusy(cluster, (number) => transfer(cluster.node(1 + (number % 2)), number));
    await cluster.time.advance(200);
    const folder = temporaryFolder();
    const [full, next] = [join(folder, "1.backup.gz"), join(folder, "2.backup.gz")];

    expect(await backUp(modulesOf(cluster), full)).toEqual({ total: 0, keys: 12 });
    await cluster.time.advance(200);
    expect(await backUp(modulesOf(cluster), next, full)).toEqual({ total: 0, keys: 12 });
    // An ordinary backup adds up only by chance.
    let total = 0;
    for (let tries = 0; tries < 20 && total === 0; tries++)
      ({ total } = await backUp({ client: modulesOf(cluster).client }));
    expect(total).not.toBe(0);
    expect(await stop()).toEqual([]);
    expect((await kv(["backup", "ls", folder])).stdout.toString()).toContain("(consistent)");
    expect((await kv(["backup", "verify", next])).stderr).toContain("whole transactions only");
  },
);

test("a transaction whose coordinator died after the commit is whole in the backup, but only with the drain", async () => {
  const cluster = await openBank();
  const coordinator = await cluster.coordinator();
  dropSteps(cluster, coordinator, "release");
  transfer(coordinator, 10).catch(() => undefined);
  await cluster.time.advance(100);
  coordinator.kill();
  const { client, consistent } = modulesOf(cluster);
  const at = new Date(cluster.node(1).clock.wallMs()).toISOString();
  const pause = async () => ({ at, clockErrorMs: 1_000, buckets: [DEFAULT_BUCKET, SAVINGS] });

  expect(await backUp({ client, consistent: { ...consistent, pause } })).toMatchObject({ keys: 1 });
  expect(await backUp({ client, consistent })).toEqual({ total: 0, keys: 2 });
});

test("a backup fails, and names the bucket, if no pause holds", async () => {
  const cluster = await openBank();
  const { client, consistent } = modulesOf(cluster);
  const pause: ConsistentModules["pause"] = async () => {
    const paused = await consistent.pause();
    await consistent.resume();
    await cluster.run(transfer(cluster.node(2), 1));
    return paused;
  };
  const broken = { ...consistent, pause, sleep: async () => undefined };
  await expect(backUp({ client, consistent: broken })).rejects.toThrow(/8 pauses.*kept changing/);
});

test("a bucket that is created just before the pause is copied, with its part of a transaction", async () => {
  const cluster = await openBank();
  const { client, consistent } = modulesOf(cluster);
  const late = parseBucketName("late");
  const pause: ConsistentModules["pause"] = async () => {
    if (!cluster.node(1).clusterConfig.buckets.has(late)) {
      await putBucket(cluster, late);
      await cluster.run(transfer(cluster.node(1), 10, late));
    }
    return consistent.pause();
  };
  expect(await backUp({ client, consistent: { ...consistent, pause } })).toEqual({
    total: 0,
    keys: 2,
  });
});

test("a bucket that is removed just before the pause is left out, not kept with its old values", async () => {
  const cluster = await openBank();
  await cluster.run(transfer(cluster.node(1), 3));
  const { client, consistent } = modulesOf(cluster);
  const pause: ConsistentModules["pause"] = async () => {
    if (cluster.node(1).clusterConfig.buckets.has(SAVINGS))
      await cluster.run(cluster.node(1).change({ kind: "remove", name: SAVINGS }));
    return consistent.pause();
  };
  expect(await backUp({ client, consistent: { ...consistent, pause } })).toEqual({
    total: -3,
    keys: 1,
  });
});

test("keys that expire in every round do not prevent a backup", async () => {
  const cluster = await openBank();
  for (let number = 0; number < 100; number++) {
    await cluster.run(cluster.node(1).put(`k${number}`, "0", { ttlSeconds: 5 }));
    await cluster.time.advance(40);
  }
  const { client, consistent } = modulesOf(cluster);
  let rounds = 0;
  const pause: ConsistentModules["pause"] = async () => {
    rounds += 1;
    await cluster.time.advance(2_500);
    return consistent.pause();
  };
  const { keys } = await backUp({ client, consistent: { ...consistent, pause } });
  expect([rounds, keys < 100]).toEqual([1, true]);
});

test("--consistent is refused without a strong bucket, without its change feed, and at a mirror's target", () => {
  const strong = (changes: "on" | "off") =>
    new FakeBucket("bank", changes, { mode: "strong" }).properties;
  const lww = new FakeBucket("cache", "off").properties;
  const target = mirrorStatusOf({ bucket: "bank", role: "target" });
  expect(() => checkBuckets([lww], [])).toThrow("has none");
  expect(() => checkBuckets([lww, strong("off")], [])).toThrow("it is off in 'bank'");
  expect(() => checkBuckets([lww, strong("on")], [target])).toThrow("mirror's target");
  expect(() => checkBuckets([lww, strong("on")], [])).not.toThrow();
});

test("an unavailable strong bucket is left out of a consistent backup", async () => {
  const cluster = await openBank();
  await cluster.run(transfer(cluster.node(1), 1, DEFAULT_BUCKET));
  const { client, consistent } = modulesOf(cluster);
  const list = ((options: { bucket: string }) => {
    if (options.bucket === SAVINGS) throw new KvError("read-unavailable", "too few replicas");
    return client.list(options);
  }) as typeof client.list;
  expect(await backUp({ client: { ...client, list }, consistent })).toEqual({ total: 0, keys: 2 });
});
