import type { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import { WriteQuorum } from "../../core/quorum/write-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { responseAt, type GroupResponse } from "../../core/response.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Instant } from "../../ports/clock.ts";
import { replicationFailure, type WritePlan } from "../rounds/replicate.ts";
import { roundEndOf, type RoundEnd, type RoundModules } from "../rounds/round.ts";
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

/**
 * Counts the responses to those writes of a group that share a replica set. `GroupRound` sends the messages and calls
 * these methods. Each key has its own quorum and outcome.
 */
export class SubgroupWrite<W extends PlannedRecord> implements SubgroupQuorum<W, "applied"> {
  readonly items: readonly W[];
  readonly replicas: readonly NodeId[];
  /** How many replicas are contacted at once: for a write, all of them. */
  readonly first: number;
  readonly keys: readonly KeyState<W>[];
  /** Every replica's response, from which the error of a failed key is built. */
  readonly messages: { readonly node: NodeId; readonly response: GroupResponse<"applied"> }[] = [];

  /** @param writes at least one */
  constructor(writes: readonly W[], replicas: readonly NodeId[]) {
    this.items = writes;
    this.replicas = replicas;
    this.first = replicas.length;
    this.keys = writes.map((write) => ({
      write,
      // While a partition moves, it has more than N replicas, and a quorum needs `extra` more of them.
      quorum: new WriteQuorum({ replicas, needed: write.plan.w + write.plan.extra }),
      end: undefined,
    }));
  }

  /** Records that the writes were sent to one more replica. */
  send(): void {
    for (const { quorum } of this.keys) quorum.send();
  }

  /** False once no key can reach its quorum any more. Sending to further replicas would only spread failed writes. */
  wantsMore(): boolean {
    return this.keys.some(({ quorum }) => quorum.wantsMore());
  }

  add(node: NodeId, response: GroupResponse<"applied">, now: Instant): void {
    this.messages.push({ node, response });
    this.keys.forEach((key, at) => {
      if (key.end !== undefined) return;
      key.quorum.add(node, responseAt(response, at));
      key.end = roundEndOf("write", key.quorum.verdict(), key.write.plan.deadline, now);
    });
  }

  /** Only tells the round when to stop: `unreachable` means that some key has failed, not that all have. */
  verdict(): Verdict {
    if (this.keys.some(({ end }) => end === undefined)) return "pending";
    return this.keys.every(({ end }) => end === "met") ? "met" : "unreachable";
  }
}

/**
 * The write phase for the many keys of a batch, or of a mirror of another cluster. It sends the records to all
 * of their replicas, with one message per node. Each key needs its own W acknowledgements, as in `replicate`. All
 * writes must have the same deadline, durability and `isMirrored`.
 *
 * @param onEnd called for each write with the number of acknowledgements, or its error
 */
export async function replicateGroup<W extends PlannedRecord>(
  quorums: readonly SubgroupWrite<W>[],
  modules: RoundModules,
  onEnd: (write: W, acked: number | KvError) => void,
): Promise<void> {
  const firstWrite = quorums[0]?.items[0];
  if (firstWrite === undefined) return;
  const { deadline, durability, isMirrored } = firstWrite.plan;
  // Fault injection for the simulator: drops all messages but the first.
  let sendsLeft = modules.buggify("write-reaches-one-replica") ? 1 : Infinity;

  function settle({ quorum: { keys, messages } }: EndedSubgroup<SubgroupWrite<W>>): void {
    // A key without an `end` was still waiting when the round ended.
    keys.forEach(({ write, quorum, end = "deadline" }, at) => {
      const { plan, record } = write;
      // The client's count is relative to N, so it leaves out the `extra` acknowledgements.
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
