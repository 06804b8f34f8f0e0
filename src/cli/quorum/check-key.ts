import type { ExplainedReplica, KeyExplanation } from "../../client/responses/key-explanation.ts";
import { assert } from "../../core/assert.ts";
import { withExtra } from "../../core/buckets/quorum-sizes.ts";
import type { Conditions } from "../../core/quorum/availability.ts";
import { obstaclesOf, roleOf, stateOf, type BucketQuorums, type Role } from "./bucket-quorums.ts";
import { verdictOf, type Side, type Verdict } from "./verdict.ts";

/** How a replica compares with the newest version. `unknown`: it did not return its record. */
export type Agreement = "agrees" | "stale" | "missing" | "unknown";

/** Who agrees on one key, and whether its R and W can be met. Its JSON form is stable. */
export interface KeyCheck {
  readonly partition: number;
  readonly replicas: readonly ReplicaCheck[];
  readonly read: Side;
  readonly write: Side;
  readonly verdict: Verdict;
}

interface ReplicaCheck extends Role {
  readonly node: string;
  readonly state: string;
  readonly agreement: Agreement;
  /** Why it did not return its record; null if it did. */
  readonly reason: string | null;
}

export function checkKey(quorums: BucketQuorums, explained: KeyExplanation): KeyCheck {
  const { partition } = explained;
  const placed = quorums.partitions[partition];
  assert(placed !== undefined, "a key is in one of the partitions");
  const conditions = conditionsOf(explained, quorums.conditions);
  const isKeyRemoved = isDeletedOrExpired(explained);
  const replicas = explained.replicas.map((replica) => ({
    node: replica.node,
    state: failedState(replica) ?? stateOf(replica.node, conditions),
    agreement: agreementOf(replica, isKeyRemoved),
    reason: replica.reason,
    ...roleOf(replica.node, conditions),
  }));
  const obstacles = obstaclesOf(quorums, placed, conditions);
  const read = sideOf(obstacles.read ?? repairObstacle(explained, withExtra(quorums.r, placed)));
  const write = sideOf(obstacles.write);
  const isDegraded = replicas.some((one) => one.state !== "up" || one.agreement !== "agrees");
  return { partition, replicas, read, write, verdict: verdictOf([read, write], isDegraded) };
}

export function differs({ agreement }: ReplicaCheck): boolean {
  return agreement === "stale" || agreement === "missing";
}

/** The replicas' own responses are more precise than their status: a member resyncs partition by partition. */
function conditionsOf({ replicas }: KeyExplanation, conditions: Conditions): Conditions {
  const failed = replicas.filter(({ answer }) => answer !== "ok");
  const unread = new Set(
    failed.filter(({ reason }) => reason === "resynchronising").map(({ node }) => node),
  );
  const down = new Set(failed.map(({ node }) => node).filter((node) => !unread.has(node)));
  return { ...conditions, absent: { down, unread, full: conditions.absent.full } };
}

const UNREACHABLE: readonly unknown[] = ["not-sent", "deadline", "connection-lost"];

/** A replica that responds with an error, as for a corrupt record, counts in no quorum but is not unreachable. */
function failedState({ answer, reason }: ExplainedReplica): string | undefined {
  const isFailing =
    answer !== "ok" && reason !== "resynchronising" && !UNREACHABLE.includes(reason);
  return isFailing ? "failing" : undefined;
}

function agreementOf({ answer, relation }: ExplainedReplica, isKeyRemoved: boolean): Agreement {
  if (answer !== "ok") return "unknown";
  // Each replica collects tombstones at its own pace, and having no record means the same.
  if (relation === "absent") return isKeyRemoved ? "agrees" : "missing";
  return relation === "equal" ? "agrees" : "stale";
}

function isDeletedOrExpired({ newest, replicas }: KeyExplanation): boolean {
  return replicas
    .flatMap(({ record }) => record?.versions ?? [])
    .filter(({ dot }) => newest.includes(dot))
    .every(({ tombstone, expiredBy }) => tombstone || expiredBy.length > 0);
}

function repairObstacle({ reads }: KeyExplanation, r: number): string | null {
  const results = reads?.find((read) => read.r === r)?.results ?? [];
  return results.some(({ outcome }) => outcome === "read-unconfirmed")
    ? "the replicas disagree, and too few are available for the blocking read repair"
    : null;
}

function sideOf(reason: string | null): Side {
  return { met: reason === null, reason };
}
