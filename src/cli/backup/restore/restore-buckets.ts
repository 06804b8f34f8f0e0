import { setTimeout as sleep } from "node:timers/promises";
import type { Bucket, BucketSettings, KvClient } from "../../../client/client.ts";
import { majority, SIBLINGS_MAX, VALUE_BYTES_MAX } from "../../../core/buckets/bucket.ts";
import {
  hasProperty,
  N_DEFAULT,
  type PropertyName,
} from "../../../core/buckets/bucket-properties.ts";
import { SIBLINGS_REPLICAS_MAX } from "../../../core/version/siblings/successor.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { ROW_TIMEOUT_MS } from "../../rows/row-client.ts";
import { parseRow } from "../../rows/row.ts";
import { completeReadQuorum } from "../../../client/calls/bucket-calls.ts";
import type { LatestRows } from "../latest-rows.ts";
import type { BucketCopy, ClusterName } from "../manifest.ts";
import { Provenance } from "./provenance.ts";
import { pick } from "./set-properties.ts";

/** The name of a bucket that was just removed is released within seconds. */
const RELEASE_POLLS_MAX = 20;
const RELEASE_POLL_MS = 250;

/**
 * The limits that a bucket's own keys may not meet, and the value of each until they are written. A value that never
 * expires can override the TTL only in a finalised cluster, a full bucket is slightly above its quota, and the others may have been lowered.
 */
const LIFTED = {
  ttlSeconds: null,
  quotaBytes: null,
  valueBytesMax: VALUE_BYTES_MAX,
  siblingsMax: SIBLINGS_MAX,
} as const;
type Limit = keyof typeof LIFTED;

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
  /** The properties that it gets only after its keys; see {@link LIFTED}. */
  readonly deferred: BucketSettings;
  /** With this R a read sees every acknowledged write. undefined: the bucket's own R. */
  readonly readQuorum: number | undefined;
  /** Names properties that the operator may want to change afterwards. */
  readonly warning?: string | undefined;
  /** One for each property that the bucket cannot get from the backup. */
  readonly differences: readonly string[];
}

type Change = Omit<BucketPlan, "copy" | "name" | "state" | "provenance">;
type Client = Pick<KvClient, "admin" | "list">;

interface PlanOptions {
  readonly nameOf: (bucket: string) => string;
  readonly cluster: ClusterName;
  readonly rows: Pick<LatestRows, "entries">;
  /** Only some keys are restored, so a bucket that exists keeps its properties, even if it is empty. */
  readonly isSubset: boolean;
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
  { nameOf, cluster, rows, isSubset, signal }: PlanOptions,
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
  // During a rebalance, a new bucket must fit the members both before and after it.
  const states = (await client.admin.members(options)).members.map(({ state }) => state);
  const members = Math.min(
    ...["joining", "leaving"].map((other) => states.filter((state) => state !== other).length),
  );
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
    const about = { copy, name, provenance };
    if (isSubset && present !== undefined) {
      const change = changeOfUsed(properties, present, {});
      plans.push({ ...about, state: "has keys", ...change, warning: undefined });
      continue;
    }
    const deferred = await limitsToDefer(properties, { rows, signal });
    if (present === undefined || (await isEmpty(client, name, options))) {
      const change = changeOfEmpty({ ...properties, name }, { present, members, deferred });
      plans.push({ ...about, state: present ? "empty" : "new", ...change });
      continue;
    }
    const lacking = limitsIn(deferred).filter(
      (limit) => (present[limit] ?? null) === LIFTED[limit],
    );
    const isUnfinished =
      lacking.length > 0 &&
      (await hasOnlyRestoredKeys(client, { bucket: name, provenance }, options));
    const change = changeOfUsed(properties, present, pick(deferred, isUnfinished ? lacking : []));
    plans.push({ ...about, state: "has keys", ...change });
  }
  return plans;
}

/** Not errors, because restoring into a prepared bucket is how N and partition keys are changed. */
function differencesOf(
  backedUp: Bucket,
  restored: BucketSettings & Pick<Bucket, "name">,
  names: readonly PropertyName[],
): readonly string[] {
  return names
    .filter((name) => hasProperty(backedUp.mode, name) && restored[name] !== backedUp[name])
    .map(
      (name) =>
        `bucket '${restored.name}' has ${name} ${restored[name] ?? "none"} in this cluster; the backup has ${backedUp[name] ?? "none"}`,
    );
}

function removedError(name: string): CliError {
  return new CliError(
    EXIT.conflict,
    `bucket '${name}' was removed, and its name cannot be reused until its keys are purged from all disks`,
    "Try again when all members are up and have deleted them, or restore it under another name: --only NAME --as OTHER.",
  );
}

/** The bucket's limits that its own keys may not meet. */
async function limitsToDefer(
  bucket: Bucket,
  { rows, signal }: Pick<PlanOptions, "rows" | "signal">,
): Promise<BucketSettings> {
  const set = limitsIn(bucket).filter((limit) => bucket[limit] !== LIFTED[limit]);
  const found = new Set<Limit>(set.filter((limit) => limit === "quotaBytes"));
  for await (const entry of found.size < set.length ? rows.entries({ bucket: bucket.name }) : []) {
    signal.throwIfAborted();
    const values = parseRow(entry.fields()).contents.filter(({ value }) => value !== null);
    if (values.length > bucket.siblingsMax) found.add("siblingsMax");
    for (const { value, expiresAt } of values) {
      if (expiresAt === undefined) found.add("ttlSeconds");
      if ((value?.length ?? 0) > bucket.valueBytesMax) found.add("valueBytesMax");
    }
    if (set.every((limit) => found.has(limit))) break;
  }
  return pick(
    bucket,
    set.filter((limit) => found.has(limit)),
  );
}

function limitsIn(settings: BucketSettings): readonly Limit[] {
  return (Object.keys(LIFTED) as Limit[]).filter((limit) => settings[limit] !== undefined);
}

interface Found {
  readonly present: Bucket | undefined;
  readonly members: number;
  readonly deferred: BucketSettings;
}

/** A new or empty bucket gets the backup's properties before its first key, so that no interruption can lose them. */
function changeOfEmpty(backedUp: Bucket, { present, members, deferred }: Found): Change {
  const {
    name,
    r,
    w,
    changes,
    deletesKeptSeconds,
    partitionSegments,
    quotaBytes: _,
    n: backedUpN,
    isNDefault,
    ...properties
  } = backedUp;
  const replicasMax = properties.mode === "siblings" ? SIBLINGS_REPLICAS_MAX : Infinity;
  const n = present?.n ?? Math.min(isNDefault ? N_DEFAULT : backedUpN, members, replicasMax);
  // An N that only the size of a cluster has decided is left out, so that the bucket grows with this one.
  // So is that of an existing bucket, because sending it would cancel a pending change of N.
  const isChosen = present === undefined && !isNDefault && (n === backedUpN || n >= N_DEFAULT);
  const before = {
    ...properties,
    ...(isChosen && { n }),
    // R and W make sense only with their own N. With a different N the bucket gets the defaults.
    ...(n === backedUpN && { r, w }),
    ...pick(LIFTED, limitsIn(deferred)),
    ...(changes === "on" && { changes, deletesKeptSeconds }),
    ...(present === undefined && partitionSegments !== undefined && { partitionSegments }),
  };
  const defaults = { name, n, r: majority(n), w: majority(n), changes };
  const restored = { ...defaults, ...present, ...before, ...deferred };
  return {
    before,
    deferred,
    differences: differencesOf(backedUp, restored, [
      "n",
      "r",
      "w",
      "partitionSegments",
      "quotaBytes",
      "changes",
    ]),
    warning:
      present === undefined && n === 1 && members > 1
        ? `bucket '${name}' gets N=1 from the backup, so one lost disk loses keys; after the restore, run: kv bucket set ${name} --n ${Math.min(members, 3)}`
        : undefined,
    // A larger R would stop a restore into a new cluster while one member is down.
    readQuorum: undefined,
  };
}

/** A bucket with keys keeps its own properties. */
function changeOfUsed(backedUp: Bucket, present: Bucket, deferred: BucketSettings): Change {
  const { ttlSeconds, changes, quotaBytes } = backedUp;
  const restored = { ...present, ...deferred };
  const hasSameChanges = (present.changes === "on") === (changes === "on");
  const flags = [
    ...(restored.quotaBytes === quotaBytes ? [] : [`--quota-bytes ${quotaBytes ?? "none"}`]),
    ...(restored.ttlSeconds === ttlSeconds ? [] : [`--ttl-seconds ${ttlSeconds ?? "none"}`]),
    ...(hasSameChanges ? [] : [`--changes ${changes}`]),
  ];
  const advice = `kv bucket set ${present.name} ${flags.join(" ")}`;
  return {
    before: undefined,
    deferred,
    differences: differencesOf(backedUp, restored, ["partitionSegments"]),
    readQuorum: completeReadQuorum(present),
    warning:
      flags.length === 0
        ? undefined
        : `bucket '${present.name}' has keys, so it keeps its properties, which differ from the backup's; to use those, run this after the restore: ${advice}`,
  };
}

/** Whether every value in the bucket came from a restore. Stops at the first that a client wrote. */
async function hasOnlyRestoredKeys(
  client: Client,
  { bucket, provenance }: { readonly bucket: string; readonly provenance: Provenance },
  options: Limits,
): Promise<boolean> {
  for await (const { entries } of client.list({ bucket, values: true, ...options })) {
    if (!entries.every((entry) => provenance.mayBeOwn(entry))) return false;
  }
  return true;
}

async function isEmpty(client: Client, bucket: string, options: Limits): Promise<boolean> {
  for await (const { keys } of client.list({ bucket, pageLimit: 1, ...options })) {
    if (keys.length > 0) return false;
  }
  return true;
}
