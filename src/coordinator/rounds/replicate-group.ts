import type { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import { WriteQuorum } from "../../core/quorum/write-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { responseAt } from "../../core/response.ts";
import type { GroupResponse, ReplicaResponse } from "../../core/response.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { replicationFailure } from "./replicate.ts";
import type { WritePlan } from "./replicate.ts";
import { endOf, Round } from "./round.ts";
import type { RoundEnd, RoundModules } from "./round.ts";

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
 * Like `replicate`, for client writes whose plans differ only in their keys and contents. Each replica gets one message,
 * and each key has its own quorum and outcome.
 *
 * @param onEnd called for each write with what `replicate` would return or throw
 */
export async function replicateGroup<W extends PlannedRecord>(
  writes: readonly W[],
  replicas: readonly NodeId[],
  modules: RoundModules,
  onEnd: (write: W, acked: number | KvError) => void,
): Promise<void> {
  if (writes[0] === undefined) return;
  const { deadline, durability, extra, w } = writes[0].plan;
  const size = { replicas, needed: w + extra };
  const keys = writes.map((write): KeyState<W> => ({
    write,
    quorum: new WriteQuorum(size),
    end: undefined,
  }));
  const messages: { readonly node: NodeId; readonly response: GroupResponse<"applied"> }[] = [];
  let sendsLeft = modules.buggify("write-reaches-one-replica") ? 1 : replicas.length;
  const round = new Round<readonly ReplicaResponse<"applied">[]>(
    {
      name: "write",
      replicas,
      first: replicas.length,
      quorum: {
        send: () => keys.forEach(({ quorum }) => quorum.send()),
        wantsMore: () => keys.some(({ quorum }) => quorum.wantsMore()),
        add(node, response) {
          const now = modules.clock.now();
          messages.push({ node, response });
          keys.forEach((key, at) => {
            if (key.end !== undefined) return;
            key.quorum.add(node, responseAt(response, at));
            key.end = endOf("write", key.quorum.verdict(), deadline, now);
          });
        },
        verdict() {
          if (keys.some(({ end }) => end === undefined)) return "pending";
          return keys.every(({ end }) => end === "met") ? "met" : "unreachable";
        },
      },
      deadline,
      send: (replica, onResponse, span) => {
        sendsLeft -= 1;
        if (sendsLeft >= 0)
          replica.writeMany({ writes, durability }, deadline.at, onResponse, span);
      },
    },
    modules,
  );
  await round.run();
  keys.forEach(({ write, quorum, end = "deadline" }, at) => {
    if (end === "met") return onEnd(write, quorum.acked - extra);
    const failed = messages.flatMap(({ node, response }) => {
      const own = responseAt(response, at);
      return own.kind === "ok" ? [] : [{ node, failure: own.reason }];
    });
    const { plan, record } = write;
    onEnd(write, replicationFailure(plan, { end, quorum, round, stamp: record.stamp, failed }));
  });
}
