import { assert } from "../../core/assert.ts";
import { withoutExtra, writesNeeded } from "../../core/buckets/quorum-sizes.ts";
import type { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import { WriteQuorum } from "../../core/quorum/write-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { replicationFailure, sharedWritePhase, type WritePlan } from "../rounds/replicate.ts";
import type { RoundModules } from "../rounds/round.ts";
import { SharedRound } from "../rounds/shared-rounds.ts";

export interface PlannedRecord {
  readonly plan: WritePlan;
  readonly key: RecordKey;
  readonly record: KvRecord;
}

/** Those writes of a group that share a replica set; at least one. */
export interface SubgroupWrite<W> {
  readonly writes: readonly W[];
  readonly replicas: readonly NodeId[];
}

/**
 * The write phase for the many keys of a batch, or of a mirror of another cluster. It sends the records to all
 * of their replicas, with one message per node. Each key needs its own W acknowledgements, as in `replicate`. All
 * writes must have the same deadline, durability and `isMirrored`.
 *
 * @param onEnd called for each write with the number of acknowledgements, or its error
 */
export async function replicateGroup<W extends PlannedRecord>(
  subgroups: readonly SubgroupWrite<W>[],
  modules: RoundModules,
  onEnd: (write: W, acked: number | KvError) => void,
): Promise<void> {
  const common = subgroups[0]?.writes[0]?.plan;
  if (common === undefined) return;
  const { deadline } = common;
  const round = new SharedRound(sharedWritePhase(common, modules), deadline, modules);
  for (const { writes, replicas } of subgroups) {
    const subgroup = round.addSubgroup(replicas, replicas.length);
    for (const write of writes) {
      const { key, plan, record } = write;
      const quorum = new WriteQuorum({ replicas, needed: writesNeeded(plan) });
      subgroup.include({ quorum, deadline, key, record }, (result) => {
        assert(result !== undefined, "a write goes to all replicas, so it needs no other round");
        if (result.end === "met") return onEnd(write, withoutExtra(quorum.acked, plan));
        onEnd(write, replicationFailure(plan, { ...result, quorum, timestamp: record.timestamp }));
      });
    }
  }
  await round.run();
}
