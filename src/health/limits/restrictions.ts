import type { ClusterStatus } from "../../client/calls/cluster-status.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import type { BucketUsage, ClusterUsage } from "../../core/usage/cluster-usage.ts";
import { namesText } from "../names.ts";
import type { Restriction } from "../report.ts";
import { sizeText } from "../../core/config/byte-size.ts";

/** The threshold of the alert KvQuotaNearlyFull. */
const NEARLY_FULL = 0.9;

/** What each cause means for a bucket, in the singular and the plural. */
const CONSEQUENCES: Readonly<Record<Restriction["cause"], readonly [string, string]>> = {
  "data-lost": ["rejects all requests after a salvage", "reject all requests after a salvage"],
  corrupt: ["has keys that are corrupt", "have keys that are corrupt"],
  "quota-full": [
    "has reached its quota and rejects writes that add data",
    "have reached their quotas and reject writes that add data",
  ],
  "mirror-copying": [
    "is a mirror that rejects all requests until it is copied",
    "are mirrors that reject all requests until they are copied",
  ],
  "mirror-read-only": ["is a read-only mirror", "are read-only mirrors"],
};

/** The buckets that reject requests even though they have enough replicas. */
export function restrictionsOf(
  statuses: readonly ClusterStatus[],
  mirrors: readonly MirrorStatus[],
  usage: ClusterUsage | undefined,
): readonly Restriction[] {
  const all = (cause: Restriction["cause"], buckets: readonly string[]): readonly Restriction[] =>
    [...new Set(buckets)].map((bucket) => ({ bucket, cause }));
  const lost = statuses.flatMap(({ salvageLoss }) => salvageLoss?.refusedBuckets ?? []);
  const corrupt = statuses.flatMap(({ buckets, damaged, members }) =>
    damaged ? buckets.filter(({ n }) => n === 1 || members.length === 1) : [],
  );
  const readOnly = mirrors.filter(({ writable }) => !writable);
  return [
    ...all("data-lost", lost),
    ...all(
      "corrupt",
      corrupt.map(({ name }) => name),
    ),
    ...all(
      "quota-full",
      fullBuckets(usage).map(({ name }) => name),
    ),
    ...all(
      "mirror-copying",
      readOnly.filter(isIncomplete).map(({ bucket }) => bucket),
    ),
    ...all(
      "mirror-read-only",
      readOnly.filter((one) => !isIncomplete(one)).map(({ bucket }) => bucket),
    ),
  ];
}

function isIncomplete({ state, lagSeconds }: MirrorStatus): boolean {
  if (state === "paused") return lagSeconds === null;
  return state === "joining" || state === "clearing" || state === "copying";
}

/** Ends a statement that clients can read and write: `, except that bucket 'a' is a read-only mirror`. Empty if it holds. */
export function exceptionsText(restrictions: readonly Restriction[]): string {
  const causes = new Set(restrictions.map(({ cause }) => cause));
  const clauses = [...causes].map((cause) => {
    const names = restrictions
      .filter((one) => one.cause === cause)
      .map(({ bucket }) => `'${bucket}'`);
    const [one, several] = CONSEQUENCES[cause];
    return names.length === 1
      ? `bucket ${namesText(names)} ${one}`
      : `buckets ${namesText(names)} ${several}`;
  });
  return clauses.length === 0 ? "" : `, except that ${clauses.join("; ")}`;
}

export function hasQuotas({ buckets }: Pick<ClusterStatus, "buckets">): boolean {
  return buckets.some(({ quotaBytes }) => quotaBytes !== undefined);
}

/**
 * Reports full and nearly full buckets, and those whose quota could not be checked. A full bucket is not a problem of the cluster:
 * scripts wait for a healthy verdict between restarts, and a tenant must not be able to stop them.
 */
export function quotaNotes(
  { buckets }: ClusterStatus,
  usage: ClusterUsage | undefined,
): readonly string[] {
  // A bucket is missing from the usage if the user may read only a part of it.
  const unmeasured =
    usage && new Set(usage.buckets.flatMap(({ name, quota }) => (quota ? [] : [name])));
  const unknown = buckets
    .filter(({ name, quotaBytes }) => quotaBytes !== undefined && unmeasured?.has(name) !== false)
    .map(({ name }) => `'${name}'`);
  const unchecked = `the quota of ${namesText(unknown)} was not checked, because no member has reported a size yet`;
  const nearlyFull = (usage?.buckets ?? []).flatMap(({ name, quota }) => {
    const ratio = quota ? quota.usedBytes / quota.bytes : 0;
    return ratio > NEARLY_FULL && ratio < 1 ? [`'${name}'`] : [];
  });
  const warning = `over ${100 * NEARLY_FULL}% of the quota of ${namesText(nearlyFull)} is used; at 100%, writes that add data are rejected`;
  return [
    ...fullBucketNotes(fullBuckets(usage)),
    ...(nearlyFull.length === 0 ? [] : [warning]),
    ...(unknown.length === 0 ? [] : [unchecked]),
  ];
}

export function fullBuckets(usage: ClusterUsage | undefined): readonly BucketUsage[] {
  return usage?.buckets.filter(({ quota }) => quota && quota.usedBytes >= quota.bytes) ?? [];
}

export function fullBucketNotes(full: readonly BucketUsage[]): readonly string[] {
  const [first] = full;
  if (first?.quota === undefined) return [];
  const { bytes, usedBytes } = first.quota;
  const isOne = full.length === 1;
  const what = isOne
    ? `bucket '${first.name}' is full and rejects writes that add data: it stores ${sizeText(usedBytes)}, and its quota is ${sizeText(bytes)}`
    : `buckets ${namesText(full.map(({ name }) => `'${name}'`))} have reached their quotas and reject writes that add data`;
  const advice = `Delete keys, or raise the quota with \`kv bucket set ${isOne ? first.name : "BUCKET"} --quota-bytes SIZE\``;
  return [`${what}. ${advice}`];
}
