import type { BucketProperties } from "../buckets/bucket.ts";
import { KvError } from "../errors.ts";
import type { BucketName } from "../ids.ts";
import type { Mirror } from "../mirror/mirror.ts";
import { FEATURES } from "../releases/features.ts";
import { changedBuckets } from "./bucket-change.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { isFinal, notFinal } from "./finalisation.ts";

/** Each mirror polls its peer, and reports to every member. */
const MIRRORS_MAX = 64;

/** A compare-and-set of a bucket's mirror. Only nodes create it. */
export interface MirrorChange {
  readonly kind: "mirror";
  readonly name: BucketName;
  readonly expected: Mirror | undefined;
  readonly next: Mirror | undefined;
  /** Creates the bucket in the same change, so that it is never writable. */
  readonly create?: Partial<BucketProperties> | undefined;
}

/** @throws KvError `mirror-refused`, `upgrade-incomplete`, and as `changedBuckets` */
export function changedMirror(
  config: ClusterConfig,
  { name, expected, next, create }: MirrorChange,
): ClusterConfig {
  if (!isFinal(config, FEATURES.mirrors.since)) throw notFinal("mirrors are available", "mirrors");
  const current = config.mirrors?.get(name);
  if (textOf(current) === textOf(next)) return config;
  if (textOf(current) !== textOf(expected) || (create !== undefined && config.buckets.has(name)))
    throw new KvError("mirror-refused", `the mirror of '${name}' has just changed; retry`);
  const version = config.version + 1;
  const mirrors = new Map(config.mirrors);
  if (next === undefined) mirrors.delete(name);
  else mirrors.set(name, next);
  const changed = { ...config, mirrors: mirrors.size === 0 ? undefined : mirrors };
  if (next === undefined || next.phase === "removed") return { ...changed, version };
  if ([...mirrors.values()].filter(({ phase }) => phase !== "removed").length > MIRRORS_MAX)
    throw new KvError("mirror-refused", `a cluster has at most ${MIRRORS_MAX} mirrors`);
  const given = { ...create, changes: "on" } as const;
  const expect = create === undefined ? "present" : "absent";
  const buckets = new Map(changedBuckets(changed, { kind: "put", name, given, expect }).buckets);
  const bucket = buckets.get(name);
  // The old copy was deleted without tombstones, so the bucket's subscribers must start again.
  if (bucket !== undefined && current?.phase === "clearing" && next.phase === "copying")
    buckets.set(name, { ...bucket, changesSince: version });
  return { ...changed, buckets, version };
}

/** JSON that does not depend on the order of the fields. */
function textOf(mirror: Mirror | undefined): string {
  return JSON.stringify(mirror ?? null, Object.keys({ ...mirror, ...mirror?.inbound }).toSorted());
}
