import {
  logicalUsage,
  quotaUsedBytes,
  totalUsage,
  type MemberUsage,
  type QuotaUsage,
  type ReplicaUsage,
  type Usage,
} from "./usage.ts";

// Combines the key and byte counts that the members report into figures per bucket and per node.

/** A member's figures, or the reason why there are none. */
export type UsageResponse = { readonly node: string } & (
  | { readonly usage: MemberUsage }
  | { readonly reason: string }
);

/** The figures are null if nothing could be counted. */
export type UsageFigures = { readonly [Field in keyof Usage]: number | null };

/** A bucket's logical size: each key counts once, however many replicas it has. */
export interface BucketUsage extends UsageFigures {
  readonly name: string;
  /** The bucket is large, and was extrapolated from a sample of its partitions. */
  readonly sampled: boolean;
  /** Absent without a quota. Unlike the size, `usedBytes` is always current. */
  readonly quota?: { readonly bytes: number; readonly usedBytes: number };
}

/** What a member stores as a replica of the listed buckets. */
interface NodeUsage extends UsageFigures {
  readonly node: string;
  /** How long ago the figures were counted; 0 if nothing has changed since. */
  readonly ageMs: number | null;
  /** Why the member's figures are missing or incomplete; null if they are complete. */
  readonly reason: string | null;
}

/** The body of `GET /v1/usage`. All figures are estimates. */
export interface ClusterUsage {
  /** Some member has a `reason`, so the buckets' figures were extrapolated from the others. */
  readonly partial: boolean;
  readonly buckets: readonly BucketUsage[];
  readonly nodes: readonly NodeUsage[];
}

const UNKNOWN: UsageFigures = { keys: null, bytes: null, tombstones: null };
const INCOMPLETE = "some of its partitions are being resynced or are unreadable";

/** @param names the buckets to include. The others do not count towards the nodes' figures either. */
export function clusterUsage(
  names: readonly string[],
  responses: readonly UsageResponse[],
): ClusterUsage {
  const replicas = new Map(names.map((name): [string, ReplicaUsage[]] => [name, []]));
  const quotas = new Map(names.map((name): [string, QuotaUsage[]] => [name, []]));
  const nodes = responses.map((response): NodeUsage => {
    const { node } = response;
    if ("reason" in response) return { node, ...UNKNOWN, ageMs: null, reason: response.reason };
    const { ageMs, buckets, partial } = response.usage;
    const included = buckets.filter(({ name }) => replicas.has(name));
    for (const bucket of included) replicas.get(bucket.name)?.push(bucket);
    for (const quota of response.usage.quotas ?? []) quotas.get(quota.name)?.push(quota);
    return { node, ...totalUsage(included), ageMs, reason: partial ? INCOMPLETE : null };
  });
  return {
    partial: nodes.some(({ reason }) => reason !== null),
    buckets: [...replicas].map(([name, counted]) => ({
      name,
      ...(logicalUsage(counted) ?? UNKNOWN),
      sampled: counted.some(({ sampled }) => sampled),
      ...quotaOf(quotas.get(name) ?? []),
    })),
    nodes,
  };
}

function quotaOf(replicas: readonly QuotaUsage[]): Pick<BucketUsage, "quota"> {
  const bytes = replicas[0]?.quotaBytes;
  return bytes === undefined ? {} : { quota: { bytes, usedBytes: quotaUsedBytes(replicas) } };
}
