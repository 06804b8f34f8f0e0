import { setTimeout as sleep } from "node:timers/promises";
import type { Bucket, BucketSettings, KvClient } from "../../../client/client.ts";
import { hasCode } from "../../../core/errors.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { CHANGE_MS_MAX } from "../../key-options.ts";
import { ROW_TIMEOUT_MS } from "../../rows/row-client.ts";
import { parseRow } from "../../rows/row.ts";
import { completeReadQuorum } from "../../../client/calls/bucket-calls.ts";
import type { LatestRows } from "../latest-rows.ts";
import type { BucketCopy, ClusterName } from "../manifest.ts";
import { Provenance } from "./provenance.ts";

/** The name of a bucket that was just removed is released within seconds. */
const RELEASE_POLLS_MAX = 20;
const RELEASE_POLL_MS = 250;

export type BucketState = "new" | "empty" | "has keys";

/** A bucket that is to be restored, and what the cluster has under its name. */
export interface BucketPlan {
  readonly copy: BucketCopy;
  /** Its name in the cluster. */
  readonly name: string;
  readonly state: BucketState;
  readonly provenance: Provenance;
  /** The properties to set before its keys are written; undefined: leave them unchanged. */
  readonly before: BucketSettings | undefined;
  /** The TTL that it gets only after its keys, because values that never expire would otherwise inherit it. */
  readonly deferredTtlSeconds: number | undefined;
  /** The quota that it gets only after its keys, because a full bucket is slightly above its quota. */
  readonly deferredQuotaBytes?: number | undefined;
  /** Each key has fewer copies than it had in the cluster of the backup. */
  readonly hasFewerCopies: boolean;
  /** The bucket has a TTL, which values without their own expiry would inherit. */
  readonly expires: boolean;
  /** With this R a read sees every acknowledged write. undefined: the bucket's own R. */
  readonly readQuorum: number | undefined;
  /** Names properties that the operator may want to change afterwards. */
  readonly warning?: string | undefined;
  /** Set if the bucket exists with other partition keys than in the backup. */
  readonly placementWarning?: string | undefined;
}

type Change = Omit<BucketPlan, "copy" | "name" | "state" | "provenance">;
type Client = Pick<KvClient, "admin" | "list">;

interface PlanOptions {
  readonly nameOf: (bucket: string) => string;
  /** The cluster of which the backup was taken. */
  readonly cluster: ClusterName;
  readonly rows: Pick<LatestRows, "entries">;
  readonly signal: AbortSignal;
}

interface Limits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/**
 * Queries the cluster and changes nothing. The plan depends only on the backup and on what the cluster holds, so it is the
 * same whether an earlier restore was interrupted or killed, and whatever `--from` says.
 *
 * @throws CliError for a bucket of another mode
 */
export async function planBuckets(
  client: Client,
  copies: readonly BucketCopy[],
  { nameOf, cluster, rows, signal }: PlanOptions,
): Promise<readonly BucketPlan[]> {
  const options = { timeoutMs: ROW_TIMEOUT_MS, signal };
  const names = copies.map(({ properties }) => nameOf(properties.name));
  let { buckets, removed } = await client.admin.buckets(options);
  for (
    let polls = 0;
    polls < RELEASE_POLLS_MAX && removed.some((name) => names.includes(name));
    polls++
  ) {
    await sleep(RELEASE_POLL_MS, undefined, { signal });
    ({ buckets, removed } = await client.admin.buckets(options));
  }
  const members = (await client.admin.members(options)).members.length;
  const plans: BucketPlan[] = [];
  for (const copy of copies) {
    const { properties } = copy;
    const name = nameOf(properties.name);
    const present = buckets.find((bucket) => bucket.name === name);
    if (removed.includes(name)) throw removedError(name);
    if (present !== undefined && present.mode !== properties.mode) {
      throw new CliError(
        EXIT.conflict,
        `bucket '${name}' has mode ${present.mode}, but ${properties.mode} in the backup: nothing was restored`,
        "--only NAME --as OTHER restores it under another name.",
      );
    }
    const provenance = new Provenance({ ...cluster, bucket: properties.name });
    const deferredTtlSeconds = await ttlToDefer(properties, { rows, signal });
    const about = {
      copy,
      name,
      provenance,
      placementWarning: present && placementWarningOf(properties, present),
    };
    const quotaBytes = properties.quotaBytes ?? undefined;
    if (present === undefined || (await isEmpty(client, name, options))) {
      const change = changeOfEmpty(
        { ...properties, name },
        { present, members, deferredTtlSeconds },
      );
      plans.push({ ...about, state: present ? "empty" : "new", ...change });
      continue;
    }
    const lacksTtl = deferredTtlSeconds !== undefined && present.ttlSeconds === null;
    const lacksQuota = quotaBytes !== undefined && present.quotaBytes === undefined;
    const isUnfinished =
      (lacksTtl || lacksQuota) &&
      (await hasOnlyRestoredKeys(client, { bucket: name, provenance }, options));
    const change = changeOfUsed(properties, present, {
      deferredTtlSeconds: isUnfinished && lacksTtl ? deferredTtlSeconds : undefined,
      deferredQuotaBytes: isUnfinished && lacksQuota ? quotaBytes : undefined,
    });
    plans.push({ ...about, state: "has keys", ...change });
  }
  return plans;
}

/** Not an error, because restoring into a prepared bucket is how partition keys are changed. */
function placementWarningOf(
  backedUp: Bucket,
  { name, partitionSegments }: Bucket,
): string | undefined {
  if (backedUp.partitionSegments === partitionSegments) return undefined;
  return `bucket '${name}' keeps its partitionSegments, ${partitionSegments ?? "none"}; the backup has ${backedUp.partitionSegments ?? "none"}`;
}

function removedError(name: string): CliError {
  return new CliError(
    EXIT.conflict,
    `bucket '${name}' was removed, and its name cannot be reused until its keys are purged from all disks`,
    "Try again when all members are up and have deleted them, or restore it under another name: --only NAME --as OTHER.",
  );
}

/** @returns the bucket's TTL if the backup has a value in it that never expires */
async function ttlToDefer(
  { name, ttlSeconds }: Bucket,
  { rows, signal }: Pick<PlanOptions, "rows" | "signal">,
): Promise<number | undefined> {
  if (ttlSeconds === null) return undefined;
  for await (const entry of rows.entries({ bucket: name })) {
    signal.throwIfAborted();
    const { contents } = parseRow(entry.fields());
    if (contents.some(({ value, expiresAt }) => value !== null && expiresAt === undefined)) {
      return ttlSeconds;
    }
  }
  return undefined;
}

interface Found {
  readonly present: Bucket | undefined;
  readonly members: number;
  readonly deferredTtlSeconds: number | undefined;
}

/** A new or empty bucket gets the backup's properties before its first key, so that no interruption can lose them. */
function changeOfEmpty(backedUp: Bucket, { present, members, deferredTtlSeconds }: Found): Change {
  const { name, r, w, changes, deletesKeptSeconds, partitionSegments, quotaBytes, ...properties } =
    backedUp;
  const deferredQuotaBytes = quotaBytes ?? undefined;
  const n = present?.n ?? Math.min(properties.n, members);
  const before = {
    ...properties,
    n,
    // R and W make sense only with their own N. With a different N the bucket gets the defaults.
    ...(n === properties.n && { r, w }),
    ...(deferredTtlSeconds !== undefined && { ttlSeconds: null }),
    ...(deferredQuotaBytes !== undefined &&
      present?.quotaBytes !== undefined && { quotaBytes: null }),
    ...(changes === "on" && { changes, deletesKeptSeconds }),
    ...(present === undefined && partitionSegments !== undefined && { partitionSegments }),
  };
  return {
    before,
    deferredQuotaBytes,
    deferredTtlSeconds,
    hasFewerCopies: n < properties.n,
    warning:
      present === undefined && n === 1 && members > 1
        ? `bucket '${name}' gets N=1 from the backup, so one lost disk loses keys; after the restore, run: kv bucket set ${name} --n ${Math.min(members, 3)}`
        : undefined,
    expires: false,
    // A larger R would stop a restore into a new cluster while one member is down.
    readQuorum: undefined,
  };
}

/** A bucket with keys keeps its own properties. */
function changeOfUsed(
  { ttlSeconds, changes, quotaBytes }: Bucket,
  present: Bucket,
  {
    deferredTtlSeconds,
    deferredQuotaBytes,
  }: Pick<Change, "deferredTtlSeconds" | "deferredQuotaBytes">,
): Change {
  const hasSameTtl = (deferredTtlSeconds ?? present.ttlSeconds) === ttlSeconds;
  const hasSameChanges = (present.changes === "on") === (changes === "on");
  const hasSameQuota = (deferredQuotaBytes ?? present.quotaBytes) === quotaBytes;
  const flags = [
    ...(hasSameQuota ? [] : [`--quota-bytes ${quotaBytes ?? "none"}`]),
    ...(hasSameTtl ? [] : [`--ttl-seconds ${ttlSeconds ?? "none"}`]),
    ...(hasSameChanges ? [] : [`--changes ${changes}`]),
  ];
  const advice = `kv bucket set ${present.name} ${flags.join(" ")}`;
  return {
    before: undefined,
    deferredQuotaBytes,
    deferredTtlSeconds,
    hasFewerCopies: false,
    expires: present.ttlSeconds !== null,
    readQuorum: completeReadQuorum(present),
    warning:
      flags.length === 0
        ? undefined
        : `bucket '${present.name}' has keys, so it keeps its properties, which differ from the backup's; to use those, run this after the restore: ${advice}`,
  };
}

/** Creates the missing buckets, and sets the properties that come before the keys. */
export async function prepareBuckets(
  plans: readonly BucketPlan[],
  client: Pick<KvClient, "admin">,
  { signal, onWarning }: { signal: AbortSignal; onWarning: (text: string) => Promise<void> },
): Promise<void> {
  const options = { timeoutMs: CHANGE_MS_MAX, signal };
  for (const { name, before, warning, placementWarning } of plans) {
    if (placementWarning !== undefined) await onWarning(placementWarning);
    if (warning !== undefined) await onWarning(warning);
    if (before === undefined) continue;
    try {
      await client.admin.putBucket(name, before, options);
    } catch (error) {
      // The nodes run an older release, or the upgrade is not finalised: retry without the change feed.
      const { changes, deletesKeptSeconds: _kept, ...others } = before;
      if (changes === undefined) throw error;
      if (!hasCode(error, "upgrade-incomplete", "bucket-property-invalid")) throw error;
      await client.admin.putBucket(name, others, options);
      await onWarning(`bucket '${name}' has no change feed in this cluster: ${error.message}`);
    }
  }
}

/** Sets the TTLs and quotas that had to wait for the keys. */
export async function finishBuckets(
  plans: readonly BucketPlan[],
  client: Pick<KvClient, "admin">,
  { signal, onWarning }: Parameters<typeof prepareBuckets>[2],
): Promise<void> {
  const options = { timeoutMs: CHANGE_MS_MAX, signal };
  for (const { name, deferredTtlSeconds: ttlSeconds, deferredQuotaBytes: quotaBytes } of plans) {
    if (ttlSeconds !== undefined) await client.admin.putBucket(name, { ttlSeconds }, options);
    try {
      if (quotaBytes !== undefined) await client.admin.putBucket(name, { quotaBytes }, options);
    } catch (error) {
      if (!hasCode(error, "upgrade-incomplete", "bucket-property-invalid")) throw error;
      await onWarning(`bucket '${name}' has no quota in this cluster: ${error.message}`);
    }
  }
}

/** Whether every value in the bucket came from a restore. Stops at the first that a client wrote. */
async function hasOnlyRestoredKeys(
  client: Client,
  { bucket, provenance }: { readonly bucket: string; readonly provenance: Provenance },
  options: Limits,
): Promise<boolean> {
  try {
    for await (const { entries } of client.list({ bucket, values: true, ...options })) {
      if (!entries.every((entry) => provenance.mayBeOwn(entry))) return false;
    }
    return true;
  } catch (error) {
    // Nodes before 0.4.0 list no values.
    if (hasCode(error, "parameter-invalid")) return false;
    throw error;
  }
}

async function isEmpty(client: Client, bucket: string, options: Limits): Promise<boolean> {
  for await (const { keys } of client.list({ bucket, pageLimit: 1, ...options })) {
    if (keys.length > 0) return false;
  }
  return true;
}
