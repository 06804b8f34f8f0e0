import { compareBytes, concatBytes, utf8 } from "../encoding/bytes.ts";
import { KvError } from "../errors.ts";
import type { BucketName, Key } from "../ids.ts";
import { beginsWith, type KeySelection } from "../listing/key-range.ts";
import { partsOf, type Grant, type GrantParts } from "./grants.ts";
import { ROLES, type Role, type User, type Users } from "./users.ts";

// What a user may do. The decision depends only on the user and the request, so it reveals nothing that is stored.

/** What a request needs. With only a `bucket`, that is every key in it. */
export interface Permission {
  readonly role: Role;
  readonly bucket?: BucketName;
  readonly key?: Key;
  readonly range?: KeySelection;
  /** Any grant in the bucket will do, because the request reveals neither keys nor sizes. */
  readonly isAnyKey?: true;
}

interface IndexedGrant extends GrantParts {
  readonly grant: Grant;
  readonly prefixBytes: Uint8Array;
}

const NAMED_USERS_MAX = 10;
const NAMED_GRANTS_MAX = 3;
const NO_GRANTS: readonly IndexedGrant[] = [];
/** Each user's grants by bucket, from its first request on. */
const INDEXES = new WeakMap<readonly Grant[], ReadonlyMap<BucketName, readonly IndexedGrant[]>>();

/** @throws KvError `forbidden` */
export function checkAllowed(user: User, permission: Permission): void {
  if (!isAllowed(user, permission)) throw denialOf(user, permission);
}

export function isAllowed(user: User, permission: Permission): boolean {
  if (user.role === "operator") return true;
  if (!hasRole(user, permission.role)) return false;
  if (permission.bucket === undefined || user.grants === undefined) return true;
  return allowingGrant(user, permission) !== undefined;
}

/** The first of the user's grants that covers the request. A user of all buckets has none. */
export function allowingGrant(user: User, permission: Permission): Grant | undefined {
  for (const indexed of grantsIn(user, permission.bucket)) {
    if (covers(indexed, permission)) return indexed.grant;
  }
  return undefined;
}

/** Whether the user has any grant in the bucket. Users do not even see the names of other buckets. */
export function mayUse(user: User, bucket: BucketName): boolean {
  return isAllowed(user, { role: "reader", bucket, isAnyKey: true });
}

/** Only such a user sees the bucket's size and its mirror's progress, which tell of all keys. */
export function mayReadAll(user: User, bucket: BucketName): boolean {
  return isAllowed(user, { role: "reader", bucket });
}

/** A reader with `"buckets": []` exists only to monitor the cluster, and gets all metrics. */
export function isMonitoringUser({ role, grants }: User): boolean {
  return role === "reader" && grants?.length === 0;
}

/**
 * Invariant: a grant does not outlive its bucket. It is for a name, so it would open a later bucket of that name to the
 * former tenant. The removal cannot drop it: a users file is not the cluster's to change, and a reader without buckets
 * is a monitoring user.
 *
 * @param source where the users are, for the message
 * @throws KvError `users-refused`
 */
export function checkNoGrants(bucket: BucketName, users: Users, source: string): void {
  const names = [...users.values()].flatMap(({ name, grants }) =>
    grants?.some((grant) => partsOf(grant).bucket === bucket) === true ? `'${name}'` : [],
  );
  if (names.length === 0) return;
  throw new KvError(
    "users-refused",
    `bucket '${bucket}' is granted to ${firstOf(names, NAMED_USERS_MAX)} in ${source}, who could use a later bucket of that name: first run \`kv user rm NAME\` or \`kv user set NAME --remove-grant GRANT\`, or empty the bucket with \`kv del --all\` instead`,
  );
}

function hasRole(user: User, role: Role): boolean {
  return ROLES.indexOf(user.role) >= ROLES.indexOf(role);
}

function grantsIn({ grants }: User, bucket: BucketName | undefined): readonly IndexedGrant[] {
  if (grants === undefined || bucket === undefined) return NO_GRANTS;
  let index = INDEXES.get(grants);
  if (index === undefined) {
    index = indexOf(grants);
    INDEXES.set(grants, index);
  }
  return index.get(bucket) ?? NO_GRANTS;
}

function indexOf(grants: readonly Grant[]): ReadonlyMap<BucketName, readonly IndexedGrant[]> {
  const index = new Map<BucketName, readonly IndexedGrant[]>();
  for (const grant of grants) {
    const { access, bucket, prefix } = partsOf(grant);
    const indexed = { access, bucket, prefix, grant, prefixBytes: utf8(prefix) };
    index.set(bucket, [...(index.get(bucket) ?? NO_GRANTS), indexed]);
  }
  return index;
}

function covers(
  { access, prefixBytes }: IndexedGrant,
  { role, key, range, isAnyKey }: Permission,
): boolean {
  if (role !== "reader" && access !== "write") return false;
  if (key !== undefined) return beginsWith(key, prefixBytes);
  if (range !== undefined) return isRangeUnder(range, prefixBytes);
  return isAnyKey === true || prefixBytes.length === 0;
}

/**
 * Whether every possible key of the range begins with `granted`. One grant must cover it all, because a result that is
 * filtered would pass for complete. A start alone is not enough: the range then runs on into the next tenant's keys.
 */
function isRangeUnder({ prefix, start, end }: KeySelection, granted: Uint8Array): boolean {
  if (beginsWith(prefix, granted)) return true;
  if (start === undefined || end === undefined || !beginsWith(start, granted)) return false;
  // The first key after the prefix: `acme0` for `acme/`. UTF-8 has no byte 0xff, so the last one can be raised.
  const above = concatBytes([granted.subarray(0, -1), Uint8Array.of((granted.at(-1) ?? 0) + 1)]);
  return compareBytes(end, above) <= 0;
}

/** The message is logged, so it names no key. */
function denialOf(user: User, { role, bucket, key }: Permission): KvError {
  const who = `user '${user.name}'`;
  if (!hasRole(user, role))
    return new KvError(
      "forbidden",
      `${who} has the role ${user.role}, but this request needs ${role}`,
    );
  const held = grantsIn(user, bucket);
  if (held.length === 0)
    return new KvError("forbidden", `${who} has no access to bucket '${bucket}'`);
  if (key !== undefined) {
    const grants = held.map(({ grant }) => grant);
    const verb = role === "reader" ? "read" : "write";
    const detail = `${who} may not ${verb} this key; in its bucket, the user has only ${firstOf(grants, NAMED_GRANTS_MAX)}`;
    return new KvError("forbidden", detail);
  }
  const prefixes = [...new Set(held.map(({ prefix }) => prefix))].toSorted();
  const named = firstOf(
    prefixes.map((prefix) => `'${prefix}'`),
    NAMED_GRANTS_MAX,
  );
  const detail = `this request reaches beyond the keys that ${who} may read in bucket '${bucket}': those with the prefix${prefixes.length === 1 ? "" : "es"} ${named}`;
  return new KvError("forbidden", detail, { prefixes });
}

function firstOf(names: readonly string[], max: number): string {
  const others = names.length > max ? ` and ${names.length - max} more` : "";
  return names.slice(0, max).join(", ") + others;
}
