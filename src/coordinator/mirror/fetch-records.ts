import { holdersNeeded } from "../../core/changes/coverage.ts";
import type { NodeId } from "../../core/ids.ts";
import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import { isSameWrite } from "../../core/mirror/differences.ts";
import type { KeyedRecord } from "../../core/mirror/site-messages.ts";
import { partitionOfRecordKey } from "../../core/record-key.ts";
import { responseAt } from "../../core/response.ts";
import type { OnResponse, ReplicaResponse } from "../../core/response.ts";
import { metadataOf } from "../../core/version/record-metadata.ts";
import { digestOf } from "../../core/version/record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { ChangesModules, ChangesPlan } from "../changes/plan.ts";
import { queryOrder } from "../rounds/round.ts";

/** How many large or changed records are read at a time. */
const SINGLE_READS_MAX = 16;
/** After this long, a quorum read replaces the read from one replica. */
const REPLICA_MS_MAX = 1_000;

type Found = ReadResponse | DigestResponse;

interface Fetch {
  readonly metadata: KeyedRecord;
  readonly node: NodeId;
  found?: ReplicaResponse<Found>;
}

/**
 * Reads the full records for metadata that a quorum has agreed on. One replica suffices if it has exactly that version.
 *
 * @returns the records of the first keys, until they exceed `bytesMax`; undefined for one that was garbage-collected
 * @throws KvError as a read does
 */
export async function fetchRecords(
  resolved: readonly KeyedRecord[],
  { replicasOf, bytesMax }: Pick<ChangesPlan, "replicasOf"> & { readonly bytesMax: number },
  modules: ChangesModules,
): Promise<readonly (KvRecord | undefined)[]> {
  const { clock, replicas, settle } = modules;
  const nearest: NodeId[] = [];
  const fetches = resolved.map((metadata): Fetch => {
    const partition = partitionOfRecordKey(metadata.key);
    nearest[partition] ??= queryOrder(replicas, replicasOf(partition).list)[0] ?? replicas.self;
    return { metadata, node: nearest[partition] };
  });
  await readInGroups(fetches, modules);

  async function readAlone(fetch: Fetch): Promise<KvRecord | undefined> {
    const { key } = fetch.metadata;
    if (fetch.found?.kind === "ok" && "digest" in fetch.found.value) {
      fetch.found = await within<ReadResponse>(clock, (deadline, onResponse) =>
        replicas.of(fetch.node).read(key, deadline, onResponse),
      );
    }
    return matching(fetch) ?? settle(key, holdersNeeded(replicasOf(partitionOfRecordKey(key))));
  }

  const records = fetches.map(matching);
  const missing = [...fetches.entries()].filter(([at]) => records[at] === undefined);
  let [count, bytes] = [0, 0];
  for (; count < records.length && bytes < bytesMax; count++) {
    if (missing[0]?.[0] === count) {
      const reads = missing.splice(0, SINGLE_READS_MAX);
      await Promise.all(reads.map(async ([at, fetch]) => (records[at] = await readAlone(fetch))));
    }
    bytes += records[count]?.bytes.length ?? 0;
  }
  return records.slice(0, count);
}

async function readInGroups(
  fetches: readonly Fetch[],
  { clock, replicas }: ChangesModules,
): Promise<void> {
  const read = async (node: NodeId): Promise<void> => {
    const left = fetches.filter((fetch) => fetch.node === node);
    while (left.length > 0) {
      const group = left.splice(0, BATCH_ITEMS_MAX);
      const keys = group.map(({ metadata }) => metadata.key);
      const response = await within<readonly ReplicaResponse<Found>[]>(
        clock,
        (deadline, onResponse) => replicas.of(node).readMany(keys, deadline, onResponse),
      );
      if (response.kind !== "ok") return;
      for (const [at, fetch] of group.entries()) fetch.found = responseAt(response, at);
    }
  };
  await Promise.all([...new Set(fetches.map(({ node }) => node))].map(read));
}

/** The local replica ignores its deadline while its disk hangs. */
function within<T>(
  clock: Clock,
  send: (deadline: Instant, onResponse: OnResponse<T>) => void,
): Promise<ReplicaResponse<T>> {
  return new Promise((resolve) => {
    const timer = clock.after(REPLICA_MS_MAX, () =>
      resolve({ kind: "unknown", reason: "deadline" }),
    );
    send(clock.now() + REPLICA_MS_MAX, (response) => {
      timer.cancel();
      resolve(response);
    });
  });
}

/** A newer version does not match, because it may never reach a quorum. */
function matching({ metadata: { key, record: wanted }, found }: Fetch): KvRecord | undefined {
  const record = found?.kind === "ok" && "record" in found.value ? found.value.record : undefined;
  if (record === undefined) return undefined;
  const isSame =
    record.mode === "lww" && wanted.mode === "lww"
      ? isSameWrite(record.version, wanted.version)
      : digestOf(metadataOf(key, record)) === digestOf(wanted);
  return isSame ? record : undefined;
}
