import { KvError, excerpt } from "../errors.ts";
import { hasOpenPrefix, type Grant } from "./grants.ts";
import {
  bucketsOf,
  bucketsOfRole,
  grantsOf,
  hasShortForm,
  rightsOfGrants,
  rightsOfRole,
  ROLES,
  type Rights,
  type Role,
} from "./users.ts";

// Turns the options of `kv user` and of the client's `admin` into a user's rights. Nothing is granted by omission.

/** What a user may do: either `grants`, or a `role` with `buckets` or `allBuckets`. */
export interface RightsSettings {
  /** Such as `read:config` or `write:carts/acme/`. Writing includes reading. */
  readonly grants?: readonly string[] | undefined;
  readonly role?: Role | undefined;
  readonly buckets?: readonly string[] | undefined;
  /** Also those that are created later. */
  readonly allBuckets?: boolean | undefined;
  /** Accepts a prefix that ends in neither `/` nor `:`, although `acme` also matches `acme-corp/`. */
  readonly allowOpenPrefix?: boolean | undefined;
}

/** `grants` and `buckets` replace what the user has. */
export interface RightsChange extends RightsSettings {
  readonly addGrants?: readonly string[] | undefined;
  readonly removeGrants?: readonly string[] | undefined;
}

export interface ChangedUser {
  readonly name: string;
  /** undefined for a new user. */
  readonly before: Rights | undefined;
  /** An earlier attempt may already have made the change. */
  readonly isRetry?: boolean;
  /** The caller's name for an option, for messages. */
  readonly spell: (option: keyof RightsChange) => string;
}

const GRANT_OPTIONS = ["grants", "addGrants", "removeGrants"] as const;
const ROLE_OPTIONS = ["role", "buckets", "allBuckets"] as const;

/** @throws KvError `option-invalid` */
export function changedRights(change: RightsChange, user: ChangedUser): Rights {
  const { before, spell } = user;
  const isGiven = (option: keyof RightsChange): boolean => (change[option] ?? false) !== false;
  const [ofGrants, ofRole] = [GRANT_OPTIONS.find(isGiven), ROLE_OPTIONS.find(isGiven)];
  if (ofGrants !== undefined && ofRole !== undefined)
    throw invalid(`${spell(ofGrants)} cannot be combined with ${spell(ofRole)}`);
  if (ofGrants !== undefined) return withGrants(change, user);
  if (ofRole !== undefined) return withRole(change, user);
  if (before !== undefined) return { role: before.role, grants: before.grants };
  throw invalid(`say what '${user.name}' may do, with ${spell("grants")} or ${spell("role")}`);
}

function withGrants(change: RightsChange, { name, before, isRetry, spell }: ChangedUser): Rights {
  const parsed = (listed: readonly string[] = []): readonly Grant[] => grantsOf(name, listed);
  const [added, removed] = [parsed(change.addGrants), parsed(change.removeGrants)];
  const kept = change.grants === undefined ? before?.grants : parsed(change.grants);
  if (kept === undefined)
    throw invalid(`'${name}' may use every bucket; to narrow that, use ${spell("grants")}`);
  // A misspelt revocation must not pass for done.
  const unknown = removed.find((grant) => !kept.includes(grant));
  if (unknown !== undefined && isRetry !== true)
    throw invalid(`'${name}' has no grant ${excerpt(unknown)}`);
  const grants = [...kept, ...added].filter((grant) => !removed.includes(grant));
  const open = grants.find((grant) => hasOpenPrefix(grant) && !before?.grants?.includes(grant));
  if (open !== undefined && change.allowOpenPrefix !== true) {
    const surprise = open.endsWith("*")
      ? "has no wildcard: * matches only itself"
      : `also covers the keys of ${excerpt(`${open.slice(open.indexOf(":") + 1)}-other/`)}`;
    throw invalid(
      `the grant ${excerpt(open)} ${surprise}. End its prefix with / or :, or confirm it with ${spell("allowOpenPrefix")}`,
    );
  }
  return rightsOfGrants(name, grants);
}

function withRole(change: RightsChange, { name, before, spell }: ChangedUser): Rights {
  const { buckets, allBuckets } = change;
  const scopes = `${spell("buckets")} or ${spell("allBuckets")}`;
  if (buckets !== undefined && allBuckets === true) throw invalid(`use either ${scopes}`);
  const hasScope = buckets !== undefined || allBuckets === true;
  // Keeping one half would turn a prefix into its bucket, or a grant to read into one to write.
  const kept = before !== undefined && hasShortForm(before) ? before : undefined;
  const role = change.role ?? kept?.role;
  if (role === undefined || !ROLES.includes(role))
    throw invalid(`${scopes} needs ${spell("role")}, which is one of ${ROLES.join(", ")}`);
  if (role === "operator") {
    if (buckets === undefined) return rightsOfRole(role, undefined);
    throw invalid(`operators may use every bucket: ${spell("buckets")} does not apply to them`);
  }
  if (hasScope) return rightsOfRole(role, buckets && bucketsOf(name, buckets));
  // A reader of no buckets is a monitoring user, which a user without grants must not become by accident.
  const staysWithout = kept?.grants?.length !== 0 || kept.role === role;
  if (kept !== undefined && kept.role !== "operator" && staysWithout)
    return rightsOfRole(role, bucketsOfRole(kept));
  throw invalid(
    `say which keys '${name}' may use as a ${role}: add ${scopes}, or use ${spell("grants")} instead of ${spell("role")}`,
  );
}

function invalid(why: string): KvError {
  return new KvError("option-invalid", why);
}
