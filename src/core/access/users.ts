import { hex, utf8 } from "../encoding/bytes.ts";
import { KvError, excerpt, messageOf } from "../errors.ts";
import { parseFileJson, repeatedNames, withoutExcerpt } from "../encoding/file-json.ts";
import { hash64, Mac } from "../encoding/hash.ts";
import { isBucketName, type BucketName } from "../ids.ts";
import { accessOf, bucketGrant, parseGrant, partsOf, type Access, type Grant } from "./grants.ts";

// Users, from the cluster configuration or a file, and their format. `permissions.ts` decides what they may do, and
// authentication is in `node/http/access`.

/** What a user may do. Each role includes those before it. */
export const ROLES = ["reader", "writer", "operator"] as const;
export type Role = (typeof ROLES)[number];

/** A user whose requests a node accepts. */
export interface User {
  readonly name: string;
  /** The most that the user may do anywhere. */
  readonly role: Role;
  /** Without repeats. undefined: the role applies to all buckets, as an operator's always does. */
  readonly grants: readonly Grant[] | undefined;
  /**
   * SHA-256 of the user's token, 64 hexadecimal digits; undefined: the user can only be identified by a
   * certificate.
   */
  readonly tokenSha256: string | undefined;
  /** The operations per second that each node accepts from the user; undefined: no limit. */
  readonly requestsPerSecond?: number | undefined;
}

export type Users = ReadonlyMap<User["name"], User>;

/** What a user may do, apart from its rate limit. */
export type Rights = Pick<User, "role" | "grants">;

/** Stands for every client of a node that has no list of users. */
export const ANYBODY: User = {
  name: "anybody",
  role: "operator",
  grants: undefined,
  tokenSha256: undefined,
};

/** As long as the common name of a certificate may be (X.520). */
const NAME_LENGTH_MAX = 64;
/** The length of the fingerprint that `usersFingerprint` returns, short enough to compare by eye. */
const FINGERPRINT_DIGITS = 12;
/** A request compares its key with each grant of its bucket. */
const GRANTS_MAX = 256;
const FIELDS: ReadonlySet<string> = new Set([
  "role",
  "buckets",
  "grants",
  "tokenSha256",
  "requestsPerSecond",
]);

/** A user as JSON. */
type Entry = Readonly<Record<string, unknown>>;

// Each change of the cluster configuration handles all users, of which few differ. The others keep their objects.
const ENTRIES = new WeakMap<User, Entry>();
const DIGESTS = new WeakMap<User, string>();

/** Printable ASCII, without a space at either end. */
export function isUserName(name: string): boolean {
  return /^[\x21-\x7e](?:[\x20-\x7e]*[\x21-\x7e])?$/.test(name) && name.length <= NAME_LENGTH_MAX;
}

/** @throws KvError `option-invalid` */
export function checkUserName(name: string): void {
  if (isUserName(name)) return;
  throw invalid(
    `${excerpt(name)} is not a user name: use 1 to ${NAME_LENGTH_MAX} printable ASCII characters`,
  );
}

/** The short form: one role for these whole buckets. */
export function rightsOfRole(role: Role, buckets: Iterable<BucketName> | undefined): Rights {
  const access = accessOfRole(role);
  return { role, grants: buckets && [...new Set(buckets)].map((it) => bucketGrant(access, it)) };
}

/**
 * Without any grant the role is writer, because a reader of no buckets is a monitoring user. Losing its last grant must
 * not show a tenant the names and sizes of all buckets.
 *
 * @throws KvError `option-invalid`
 */
export function rightsOfGrants(name: string, listed: readonly Grant[]): Rights {
  const grants = [...new Set(listed)];
  const isReader = grants.length > 0 && grants.every((grant) => accessOf(grant) === "read");
  const rights: Rights = { role: isReader ? "reader" : "writer", grants };
  if (grants.length <= GRANTS_MAX || hasShortForm(rights)) return rights;
  throw invalid(`a user has at most ${GRANTS_MAX} grants, but '${name}' has ${grants.length}`);
}

/** Whether a role and a list of buckets say the same. Releases up to 0.12.0 know no other form. */
export function hasShortForm({ role, grants = [] }: Rights): boolean {
  return grants.every((grant) => isBucketOfRole(grant, role));
}

/** The buckets in which the user has its role for every key; undefined: all. */
export function bucketsOfRole({ role, grants }: Rights): readonly BucketName[] | undefined {
  return grants?.filter((grant) => isBucketOfRole(grant, role)).map((it) => partsOf(it).bucket);
}

function isBucketOfRole(grant: Grant, role: Role): boolean {
  return !grant.includes("/") && accessOf(grant) === accessOfRole(role);
}

function accessOfRole(role: Role): Access {
  return role === "reader" ? "read" : "write";
}

/** For messages. */
export function operatorNames(users: Users): string {
  const operators = [...users.values()].filter(({ role }) => role === "operator");
  return operators.map(({ name }) => name).join(", ");
}

/**
 * @param text JSON, as described in docs/operate/security.md
 * @throws KvError `option-invalid`
 */
export function parseUsers(text: string): Users {
  const { users, ...others } = fieldsOf(jsonOf(text), "the file");
  if (users === undefined || Object.keys(others).length > 0)
    throw invalid('the file must have the form {"users": {…}}');
  return parseUsersJson(users);
}

/**
 * Says what {@link parseUsers} silently drops. It is no error, because a node must still start with such a file.
 * @param text a valid users file
 */
export function repeatWarnings(text: string): readonly string[] {
  return repeatedNames(text).map(([top, user, field]) => {
    const what =
      user === undefined
        ? `"${top}"`
        : `${field === undefined ? "" : `the field ${excerpt(field)} of `}the user ${excerpt(user)}`;
    return `${what} appears more than once, and only the last entry counts`;
  });
}

/**
 * The inverse of {@link usersJson}.
 * @param known those of them that are unchanged are reused, which is several times cheaper than parsing
 * @throws KvError `option-invalid`
 */
export function parseUsersJson(users: unknown, known?: Users): Users {
  const parsed = new Map<string, User>();
  const entries = fieldsOf(users, "users");
  for (const name of Object.keys(entries)) {
    const [old, entry] = [known?.get(name), entries[name]];
    const isSame = old !== undefined && isSameEntry(userJson(old), fieldsOf(entry, `'${name}'`));
    parsed.set(name, isSame ? old : parseUser(name, entry));
  }
  checkTokensDiffer(parsed);
  return parsed;
}

function isSameEntry(known: Entry, entry: Entry): boolean {
  for (const field in entry) if (!FIELDS.has(field)) return false;
  for (const field of FIELDS) {
    const [one, other] = [known[field], entry[field]];
    if (one === other) continue;
    if (!Array.isArray(one) || !Array.isArray(other) || one.length !== other.length) return false;
    if (one.some((item, at) => item !== other[at])) return false;
  }
  return true;
}

/** @throws KvError `option-invalid` */
export function checkTokensDiffer(users: Users): void {
  const owners = new Map<string, string>();
  for (const { name, tokenSha256 } of users.values()) {
    if (tokenSha256 === undefined) continue;
    const other = owners.get(tokenSha256);
    if (other !== undefined)
      throw invalid(`the users '${other}' and '${name}' have the same token; each needs its own`);
    owners.set(tokenSha256, name);
  }
}

/** The content of a users file: the inverse of {@link parseUsers}. */
export function usersText(users: Users): string {
  return `${JSON.stringify({ users: usersJson(users) }, undefined, 2)}\n`;
}

/** The users by name, with the hashes of their tokens. */
export function usersJson(users: Users): object {
  return Object.fromEntries([...users.values()].map((user) => [user.name, userJson(user)]));
}

/**
 * Invariant: no earlier release reads more into an entry than it grants. An entry with `grants` has no `role` and no
 * `buckets`, so those releases reject it twice: for the unknown field, and for the missing role. With a role beside it,
 * one that ignored the field would grant all buckets. The short form is used wherever it fits, so that they still
 * read every other user, and compute the same fingerprint.
 */
export function userJson(user: User): Entry {
  let entry = ENTRIES.get(user);
  if (entry === undefined) {
    const { role, grants, tokenSha256, requestsPerSecond } = user;
    entry = hasShortForm(user)
      ? { role, buckets: bucketsOfRole(user), tokenSha256, requestsPerSecond }
      : { grants, tokenSha256, requestsPerSecond };
    ENTRIES.set(user, entry);
  }
  return entry;
}

/** A user as listings show it: without the hash of its token. */
export interface ListedUser extends Pick<User, "name" | "role" | "requestsPerSecond"> {
  /** null: the role applies to all buckets. */
  readonly grants: readonly string[] | null;
  /**
   * The buckets to which the role applies; null: all. Where that cannot be said, it repeats `grants`: programs that know
   * only this field would take an empty list for a monitoring user, and reject a grant as a bucket's name.
   */
  readonly buckets: readonly string[] | null;
  readonly proof: "certificate" | "token";
}

export function listedUser(user: User): ListedUser {
  const { name, role, grants, tokenSha256, requestsPerSecond } = user;
  return {
    name,
    role,
    grants: grants ?? null,
    buckets: (hasShortForm(user) ? bucketsOfRole(user) : grants) ?? null,
    proof: tokenSha256 === undefined ? "certificate" : "token",
    ...(requestsPerSecond !== undefined && { requestsPerSecond }),
  };
}

export function listedUsers(users: Users): ListedUser[] {
  return [...users.values()].map(listedUser);
}

/**
 * A fingerprint of the users that is independent of their order and of the node's release. It reveals nothing about
 * them, because checking a guess requires the cluster secret.
 */
export function usersFingerprint(users: Users, secret: string): string {
  const short: User[] = [];
  const digests: string[] = [];
  for (const user of users.values()) {
    if (hasShortForm(user)) short.push(withSortedGrants(user));
    else digests.push(digestOf(user));
  }
  const sorted = short.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  // The prefix separates this MAC from others that are made with the cluster secret.
  const text = `users\n${usersText(new Map(sorted.map((user) => [user.name, user])))}${digests.toSorted().join("")}`;
  return hex(new Mac(secret).of([utf8(text)])).slice(0, FINGERPRINT_DIGITS);
}

function digestOf(user: User): string {
  let digest = DIGESTS.get(user);
  if (digest === undefined) {
    digest = hash64(JSON.stringify([user.name, userJson(withSortedGrants(user))]));
    DIGESTS.set(user, digest);
  }
  return digest;
}

function withSortedGrants(user: User): User {
  return { ...user, grants: user.grants?.toSorted() };
}

/** The inverse of {@link userJson}. @throws KvError `option-invalid` */
export function parseUser(name: string, about: unknown): User {
  checkUserName(name);
  const fields = fieldsOf(about, `'${name}'`);
  const unknownField = Object.keys(fields).find((field) => !FIELDS.has(field));
  if (unknownField !== undefined) {
    throw invalid(
      `'${name}' has the unknown field '${unknownField}'; valid fields are ${[...FIELDS].join(", ")}`,
    );
  }
  const { tokenSha256, requestsPerSecond } = fields;
  const { role, grants } = rightsOf(name, fields);
  return {
    name,
    role,
    grants,
    tokenSha256: tokenSha256 === undefined ? undefined : tokenSha256Of(name, tokenSha256),
    ...(requestsPerSecond !== undefined && { requestsPerSecond: rateOf(name, requestsPerSecond) }),
  };
}

function rightsOf(name: string, fields: Readonly<Record<string, unknown>>): Rights {
  const { buckets, grants } = fields;
  if (grants !== undefined) {
    if (fields["role"] !== undefined || buckets !== undefined)
      throw invalid(`'${name}' has grants, which replace role and buckets: remove those`);
    return rightsOfGrants(name, grantsOf(name, grants));
  }
  const role = ROLES.find((known) => known === fields["role"]);
  if (role === undefined)
    throw invalid(`the role of '${name}' must be one of ${ROLES.join(", ")}, unless it has grants`);
  if (role === "operator" && buckets !== undefined) {
    throw invalid(`'${name}' is an operator, and operators cannot be limited to buckets`);
  }
  return rightsOfRole(role, buckets === undefined ? undefined : bucketsOf(name, buckets));
}

/** @throws KvError `option-invalid` */
export function grantsOf(name: string, grants: unknown): readonly Grant[] {
  if (!Array.isArray(grants))
    throw invalid(`the grants of '${name}' must be a list, such as ["write:carts/acme/"]`);
  try {
    return Array.from(grants, parseGrant);
  } catch (error) {
    throw invalid(`in the grants of '${name}', ${messageOf(error)}`);
  }
}

/** @throws KvError `option-invalid` */
export function bucketsOf(name: string, buckets: unknown): readonly BucketName[] {
  const names = Array.isArray(buckets) ? buckets.map(String) : undefined;
  if (names !== undefined && names.every(isBucketName)) return names;
  throw invalid(`the buckets of '${name}' must be a list of bucket names`);
}

function rateOf(name: string, rate: unknown): number {
  if (typeof rate === "number" && Number.isSafeInteger(rate) && rate >= 1) return rate;
  throw invalid(`requestsPerSecond of '${name}' must be a positive integer; omit it for no limit`);
}

function tokenSha256Of(name: string, hash: unknown): string {
  if (typeof hash === "string" && /^[0-9a-f]{64}$/.test(hash)) return hash;
  throw invalid(`tokenSha256 of '${name}' must be 64 lower-case hexadecimal digits`);
}

function jsonOf(text: string): unknown {
  try {
    return parseFileJson(text);
  } catch (error) {
    throw invalid(`the file is not JSON: ${withoutExcerpt(error)}`);
  }
}

function fieldsOf(value: unknown, what: string): Readonly<Record<string, unknown>> {
  if (typeof value === "object" && value !== null && !Array.isArray(value))
    return value as Readonly<Record<string, unknown>>;
  throw invalid(`${what} is not a JSON object`);
}

function invalid(why: string): KvError {
  return new KvError("option-invalid", why);
}
