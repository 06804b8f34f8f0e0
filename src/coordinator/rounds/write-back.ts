import { holdersNeeded, sizesOf, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ReadAction } from "../../core/quorum/read-quorum.ts";
import { WriteQuorum } from "../../core/quorum/write-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { BUGGIFY_PAUSE_MS } from "../../ports/buggify.ts";
import { sleep } from "../../ports/clock.ts";
import type { Deadline } from "./deadline.ts";
import { Round, type RoundModules } from "./round.ts";

export interface WriteBackPlan {
  readonly key: RecordKey;
  readonly preferenceList: readonly NodeId[];
  readonly extra: number;
  readonly r: number;
  readonly w: number;
  readonly deadline: Deadline;
}

export type WriteBack = Extract<ReadAction, { kind: "write-back" }>;

/**
 * Read repair: writes the merged record to every replica that is not known to have it. Waits until enough replicas have
 * it, or something newer, that no later read can miss it.
 *
 * A read must not return the record sooner. With N=3, R=2, suppose that only n1 has B, from a write that failed. A read
 * from n1 and n2 returns B, and the next one, from n2 and n3, would return the older A.
 *
 * @returns the number of replicas that have it, not counting the extra replicas of a moving partition
 * @throws KvError `read-unconfirmed`
 */
export async function writeBack(
  plan: WriteBackPlan,
  { record, holders, stale }: WriteBack,
  modules: RoundModules,
): Promise<number> {
  const { key, deadline, preferenceList } = plan;
  const { metrics } = modules.telemetry;
  if (modules.buggify("pause-before-write-back")) await sleep(modules.clock, BUGGIFY_PAUSE_MS);
  const needed = holdersNeeded(sizesOf(plan));
  const quorum = new WriteQuorum({ replicas: preferenceList, needed });
  for (const node of holders) quorum.add(node, { kind: "ok", value: "applied" });
  const behind = preferenceList.filter((node) => !holders.has(node));
  for (const node of stale) metrics.staleReplies.with(node).add();
  const round = new Round<"applied">(
    {
      name: "write-back",
      replicas: behind,
      first: behind.length,
      quorum,
      deadline,
      send: (replica, onResponse, span) =>
        replica.write(
          { key, record, durability: "sync", purpose: "repair" },
          deadline.at,
          onResponse,
          span,
        ),
    },
    modules,
  );
  const end = await round.run();
  metrics.readRepairs.with(end).add();
  if (end === "met") return withoutExtra(quorum.acked, plan);
  throw new KvError(
    "read-unconfirmed",
    `${quorum.acked} of ${needed} required replicas store the version that was read${round.failures}`,
    { needed, acked: quorum.acked, atDeadline: end === "deadline" },
  );
}
