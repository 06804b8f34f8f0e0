import { peersNeeded } from "../../../core/buckets/quorum-sizes.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { Tally } from "../../../core/quorum/tally.ts";
import {
  bucketOfRecordKey,
  partitionOfRecordKey,
  type RecordKey,
} from "../../../core/record-key.ts";
import { merge } from "../../../core/version/merge.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { Replicas } from "../../../ports/replicas.ts";

/** The merged record of enough other replicas; `record` is undefined if they store nothing for the key. */
interface RepairRead {
  readonly record: KvRecord | undefined;
}

interface RepairReadRequest {
  readonly key: RecordKey;
  readonly clusterConfig: ClusterConfig;
  readonly replicas: Replicas;
  readonly deadline: Instant;
}

/**
 * Reads the key from N − W + 1 other replicas, to replace a corrupt local record. A write that this replica
 * acknowledged is on W − 1 of the others, so at least one of those that respond has it. With N=3 and W=2, both others
 * must respond; one alone might be the one that missed the write. A version on fewer
 * than W replicas may be lost, but it was neither acknowledged nor returned by a read. A removed bucket is no longer
 * read, so its records need no recovery.
 *
 * Invariant: the result has every acknowledged write of which an intact copy exists. With W=1 that takes all other
 * replicas, as in a resync; a write that only the corrupt record had is lost already. With N=1 nothing is repaired,
 * because the key would silently read as absent.
 *
 * @returns undefined if too few other replicas responded.
 */
export function readFromOthers(query: RepairReadRequest): Promise<RepairRead | undefined> {
  const { key, clusterConfig, replicas, deadline } = query;
  const bucket = bucketOfRecordKey(key);
  if (clusterConfig.removed.has(bucket)) return Promise.resolve({ record: undefined });
  const properties = clusterConfig.buckets.get(bucket);
  if (properties === undefined) return Promise.resolve(undefined);
  const set = clusterConfig.layout.replicaSet(partitionOfRecordKey(key), properties);
  const { list, n } = set;
  const others: readonly NodeId[] = list.filter((node) => node !== replicas.self);
  const needed = peersNeeded(set);
  if (n === 1 || others.length < needed) return Promise.resolve(undefined);
  const tally = new Tally({ replicas: others, needed });
  let merged: KvRecord | undefined;
  return new Promise((resolve) => {
    for (const node of others) {
      replicas.of(node).read(key, deadline, (response) => {
        if (tally.verdict() !== "pending") return;
        tally.add(node, response.kind);
        const record = response.kind === "ok" ? response.value.record : undefined;
        if (record !== undefined) merged = merge(key, merged, record);
        const verdict = tally.verdict();
        if (verdict === "met") resolve({ record: merged });
        if (verdict === "unreachable") resolve(undefined);
      });
    }
  });
}
