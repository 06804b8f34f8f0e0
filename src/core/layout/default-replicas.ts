import { N_DEFAULT } from "../buckets/bucket-properties.ts";
import { DEFAULT_BUCKET, majority } from "../buckets/bucket.ts";
import type { BucketName } from "../ids.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { refusedMembers } from "./member-change.ts";
import type { WantedSizes } from "./quorum-resize.ts";
import type { Bucket } from "./replica-set.ts";

// A cluster of one or two members cannot give a bucket the default of three replicas. So a bucket with fewer records
// whether anybody chose that (`isNDefault`), and if not, gets three once the cluster can hold them.

/** How many buckets a refusal names. */
const NAMED_MAX = 5;

/** The bucket with the record of where its N comes from; the same object if that is unchanged. */
export function withOriginOfN(
  bucket: Bucket,
  { n, isNDefault }: { readonly n: number; readonly isNDefault: boolean },
): Bucket {
  const isNews = n < N_DEFAULT && bucket.isNDefault !== isNDefault;
  return isNews ? { ...bucket, isNDefault } : bucket;
}

/** The sizes that a rebalance to this many members gives a bucket unasked; undefined if it keeps its own. */
export function grownSizes(
  { layout }: ClusterConfig,
  name: BucketName,
  { isNDefault, n, r, w }: Bucket,
  members: number,
): WantedSizes | undefined {
  if (n >= N_DEFAULT || members < N_DEFAULT) return undefined;
  // `default` is created without a record. Quorums other than majorities show that an operator has sized it.
  const isUntouched =
    name === DEFAULT_BUCKET &&
    layout.fullMembers.length < N_DEFAULT &&
    r === majority(n) &&
    w === majority(n);
  return (isNDefault ?? isUntouched) ? { n: N_DEFAULT } : undefined;
}

/**
 * Whether a bucket has missed its growth, because it was created during a rebalance. An empty plan makes up for that.
 */
export function hasBucketsToGrow({ buckets, layout }: ClusterConfig): boolean {
  if (layout.transfer !== undefined || layout.fullMembers.length < N_DEFAULT) return false;
  return [...buckets.values()].some(({ isNDefault, n }) => isNDefault === true && n < N_DEFAULT);
}

/**
 * A bucket of an earlier release has no record. Growing it could override a choice, and not growing it would spread
 * single copies over more disks. So the plan that brings the third member must say.
 *
 * @throws KvError `members-refused`
 */
export function checkChoiceOfN(
  { buckets, layout }: ClusterConfig,
  wanted: ReadonlyMap<BucketName, WantedSizes>,
  members: number,
): void {
  const before = Math.max(layout.fullMembers.length, layout.transfer?.to.length ?? 0);
  if (before >= N_DEFAULT || members < N_DEFAULT) return;
  const open = [...buckets].filter(
    ([name, { isNDefault, n, next }]) =>
      n < N_DEFAULT &&
      (isNDefault ?? next ?? wanted.get(name)) === undefined &&
      name !== DEFAULT_BUCKET,
  );
  if (open.length === 0) return;
  const names = open.slice(0, NAMED_MAX).map(([name]) => name);
  const others = open.length > NAMED_MAX ? ` and ${open.length - NAMED_MAX} more` : "";
  const flags = names.map((name) => `--n ${name}=${N_DEFAULT}`).join(" ");
  throw refusedMembers(
    `choose how many replicas ${names.map((name) => `'${name}'`).join(", ")}${others} should have on ${members} members: add the members with 'kv plan make --add ID=HOST:PORT ${flags}', or give the present number to keep it`,
  );
}
