// Backups of a virtual cluster with transfers. Its time passes only while the backup waits for a request.
import { join } from "node:path";
import { Chain } from "../../../../src/cli/backup/chain.ts";
import { type ConsistentModules } from "../../../../src/cli/backup/consistent.ts";
import { createBackup, type CreateModules } from "../../../../src/cli/backup/create.ts";
import { LatestRows } from "../../../../src/cli/backup/latest-rows.ts";
import type { TransactionVerdict } from "../../../../src/cli/backup/manifest.ts";
import { openSink } from "../../../../src/cli/rows/sink.ts";
import type { ChangedValue } from "../../../../src/client/client.ts";
import { OPEN_ACCESS } from "../../../../src/node/http/access/request-access.ts";
import { PausedReads } from "../../../../src/node/http/routes/paused-reads.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { msOfTimestamp } from "../../../../src/core/hlc.ts";
import { parseBucketName, type BucketName, type Key } from "../../../../src/core/ids.ts";
import type { NodeView } from "../../../../src/ports/node-view.ts";
import type { ReadResult } from "../../../../src/ports/operations.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import type { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { add, openStrong, transact } from "../../coordinator/transactions/support.ts";
import { FakeBucket } from "./fake-bucket.ts";

type Changes = "on" | "off";

export const SAVINGS = parseBucketName("savings");

export async function openBank(changes: Changes = "on"): Promise<VirtualCluster> {
  const cluster = await openStrong();
  await cluster.untilFinalised();
  for (const name of [DEFAULT_BUCKET, SAVINGS]) await putBucket(cluster, name, changes);
  return cluster;
}

export function putBucket(
  cluster: VirtualCluster,
  name: BucketName,
  changes: Changes = "on",
): Promise<unknown> {
  const properties = { mode: "strong", changes } as const;
  return cluster.run(cluster.node(1).change({ kind: "put", name, properties, expect: "any" }));
}

/** The balances start at 0, and so always add up to 0. */
export function transfer(node: VirtualNode, number: number, bucket = SAVINGS): Promise<unknown> {
  const to = { ...add(`b${number % 7}`, number), bucket };
  return transact(node, [add(`a${number % 5}`, -number), to]);
}

/** @returns a function that stops the clients, and returns their errors */
export function keepBusy(cluster: VirtualCluster, write: (number: number) => Promise<unknown>) {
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

export function entryOf(
  key: Key,
  { version, expired }: Pick<ReadResult, "version" | "expired">,
): object {
  const lastModified = version && new Date(msOfTimestamp(version.timestamp)).toISOString();
  const content = expired ? undefined : version?.content;
  return { key: utf8Text(key), lastModified, kind: content ? "value" : "absent", ...content };
}

type WritePause = NodeView["writePause"];

/** @param pause replaces the node's way to pause writes */
export function modulesOf(cluster: VirtualCluster, pause?: WritePause["pause"]) {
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
        buckets: [...node.clusterConfig.buckets].map(
          ([name, { changes }]) => new FakeBucket(name, changes, { mode: "strong" }).properties,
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
  const inPause = async <T>(read: (reads: PausedReads) => Promise<T>) => {
    const writePause: WritePause = {
      pause: pause ?? ((scope) => node.writePause.pause(scope)),
      resume: () => node.writePause.resume(),
      trackKeys: (id) => node.writePause.trackKeys(id),
      usedKeys: (cursor) => node.writePause.usedKeys(cursor),
    };
    const view = { writePause, clockOffsetMaxMs: 500 };
    const reads = new PausedReads({}, { access: OPEN_ACCESS, operations: node.operations, view });
    const end = await run(() => read(reads));
    const changes = new Map<string, ChangedValue[]>(
      reads.changes.map(({ bucket }) => [bucket, []]),
    );
    for (const change of reads.changes)
      changes.get(change.bucket)?.push(entryOf(change.key, change) as ChangedValue);
    return { ...end, changes };
  };
  const consistent: ConsistentModules = {
    async feedsInPause(since) {
      const cursors = new Map(Object.entries(since) as [BucketName, string][]);
      const { atMs, ...read } = await inPause((reads) => reads.feeds(cursors));
      return { ...read, at: new Date(atMs).toISOString(), since: Object.fromEntries(cursors) };
    },
    resume: () => run(() => node.writePause.resume()),
    sleep: (ms) => cluster.time.advance(ms),
  };
  return { client, consistent, inPause, run };
}

export async function backUp(
  modules: Pick<CreateModules, "client" | "consistent" | "transactions">,
  path = join(temporaryFolder(), "1.backup.gz"),
  since?: string,
  choices: Pick<Parameters<typeof createBackup>[0], "allowSplitTransactions" | "only"> = {},
): Promise<{ readonly total: number; readonly keys: number } & Partial<TransactionVerdict>> {
  const sink = await openSink(path, process, { isNew: true });
  await using earlier = since === undefined ? undefined : await Chain.open(since);
  const { signal } = new AbortController();
  await createBackup(
    { clusterId: "c", earlier, ...choices },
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
  return { ...sum, ...chain.last.manifest.transactions };
}
