import type { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import { WriteQuorum } from "../../core/quorum/write-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { responseAt, type GroupResponse } from "../../core/response.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Instant } from "../../ports/clock.ts";
import { replicationFailure, type WritePlan } from "../rounds/replicate.ts";
import { endOf, type RoundEnd, type RoundModules } from "../rounds/round.ts";
import { GroupRound, type EndedSubgroup, type SubgroupQuorum } from "../rounds/group-round.ts";

export interface PlannedRecord {
  readonly plan: WritePlan;
  readonly key: RecordKey;
  readonly record: KvRecord;
}

interface KeyState<W> {
  readonly write: W;
  readonly quorum: WriteQuorum;
  /** Set when the key has its verdict, so that waiting for other keys cannot turn it into a timeout. */
  end: RoundEnd | undefined;
}

/** The writes to one replica set. Each key has its own quorum and outcome. */
export class SubgroupWrite<W extends PlannedRecord> implements SubgroupQuorum<W, "applied"> {
  readonly items: readonly W[];
  readonly replicas: readonly NodeId[];
  readonly first: number;
  readonly keys: readonly KeyState<W>[];
  readonly messages: { readonly node: NodeId; readonly response: GroupResponse<"applied"> }[] = [];

  /** @param writes at least one */
  constructor(writes: readonly W[], replicas: readonly NodeId[]) {
    this.items = writes;
    this.replicas = replicas;
    this.first = replicas.length;
    this.keys = writes.map((write) => ({
      write,
      quorum: new WriteQuorum({ replicas, needed: write.plan.w + write.plan.extra }),
      end: undefined,
    }));
  }

  send(): void {
    for (const { quorum } of this.keys) quorum.send();
  }

  /** False once no key's write may be sent to a further replica. */
  wantsMore(): boolean {
    return this.keys.some(({ quorum }) => quorum.wantsMore());
  }

  add(node: NodeId, response: GroupResponse<"applied">, now: Instant): void {
    this.messages.push({ node, response });
    this.keys.forEach((key, at) => {
      if (key.end !== undefined) return;
      key.quorum.add(node, responseAt(response, at));
      key.end = endOf("write", key.quorum.verdict(), key.write.plan.deadline, now);
    });
  }

  verdict(): Verdict {
    if (this.keys.some(({ end }) => end === undefined)) return "pending";
    return this.keys.every(({ end }) => end === "met") ? "met" : "unreachable";
  }
}

/**
 * The write phase for many keys, as batches and mirrors use it: sends the records to all of their replicas, with one
 * message per node. Each key needs its own W acknowledgements, as in `replicate`. All writes must have the same
 * deadline and durability.
 *
 * @param onEnd called for each write with the number of acknowledgements, or its error
 */
export async function replicateGroup<W extends PlannedRecord>(
  quorums: readonly SubgroupWrite<W>[],
  modules: RoundModules,
  onEnd: (write: W, acked: number | KvError) => void,
): Promise<void> {
  const first = quorums[0]?.items[0];
  if (first === undefined) return;
  const { deadline, durability, isMirrored } = first.plan;
  // Fault injection for the simulator.
  let sendsLeft = modules.buggify("write-reaches-one-replica") ? 1 : Infinity;

  function settle({ quorum: { keys, messages } }: EndedSubgroup<SubgroupWrite<W>>): void {
    keys.forEach(({ write, quorum, end = "deadline" }, at) => {
      const { plan, record } = write;
      // `extra` counts the replicas beyond N of a moving partition. The quorum includes them, but the client's count
      // does not.
      if (end === "met") return onEnd(write, quorum.acked - plan.extra);
      const failed = messages.flatMap(({ node, response }) => {
        const keyResponse = responseAt(response, at);
        return keyResponse.kind === "ok" ? [] : [{ node, failure: keyResponse.reason }];
      });
      const { timestamp } = record;
      onEnd(write, replicationFailure(plan, { end, quorum, timestamp, failed }));
    });
  }

  await new GroupRound<W, "applied", SubgroupWrite<W>>(
    {
      name: "write",
      quorums,
      deadline,
      send: (replica, writes, onResponse, span) => {
        sendsLeft -= 1;
        if (sendsLeft >= 0)
          replica.writeMany({ writes, durability, isMirrored }, deadline.at, onResponse, span);
      },
      onEnded: (ended) => ended.forEach(settle),
    },
    modules,
  ).run();
}
