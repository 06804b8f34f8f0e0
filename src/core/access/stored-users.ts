import { utf8 } from "../encoding/bytes.ts";
import { fieldsOf } from "../encoding/json-fields.ts";
import { KvError } from "../errors.ts";
import {
  hasShortForm,
  parseUsersJson,
  userJson,
  usersJson,
  type User,
  type Users,
} from "./users.ts";

// The users in the cluster configuration. Every change of the configuration stores and sends all of them.

const USERS_MAX = 10_000;
/** Fits that many users with ten grants of 60 characters. A message between nodes may have 28 MiB. */
export const USERS_BYTES_MAX = 8 * 1024 * 1024;

/** The release that introduced `grants`, and raised the limits from these. */
export const GRANTS_RELEASE = "0.13.0";
const EARLIER_USERS_MAX = 1_000;
const EARLIER_BYTES_MAX = 512 * 1024;

/** The size of each user's entry. A change of one user keeps the others' objects. */
const ENTRY_BYTES = new WeakMap<User, number>();

export interface StoredUsers {
  /** Counts the changes of the users. A cluster that never had any is at revision 0. */
  readonly revision: number;
  readonly users: Users;
}

/**
 * Replaces all users, if they are still at `revision`. The condition keeps a delayed or concurrent change, and the
 * `--initial-users` of a new member, from bringing back a removed token.
 */
export interface UsersChange extends StoredUsers {
  readonly kind: "users";
}

export function storedUsersJson({ revision, users }: StoredUsers): object {
  return { revision, users: usersJson(users) };
}

/** @param known as for {@link parseUsersJson}. @throws KvError `option-invalid` */
export function parseStoredUsers(json: unknown, known?: StoredUsers): StoredUsers {
  const fields = fieldsOf(json);
  const revision = parseRevision(fields?.get("revision"));
  return { revision, users: parseUsersJson(fields?.get("users"), known?.users) };
}

/** @throws KvError `option-invalid` */
export function parseRevision(json: unknown): number {
  if (typeof json === "number" && Number.isSafeInteger(json) && json >= 0) return json;
  throw new KvError("option-invalid", "revision must be an integer, 0 or more");
}

/**
 * @param tlsClients the node's option, which decides whether a user without a token can log in
 * @throws KvError `users-refused` if these cannot be a cluster's users
 */
export function checkStorable(users: Users, tlsClients: string): void {
  const operators = [...users.values()].filter(({ role }) => role === "operator");
  if (operators.length === 0)
    throw new KvError("users-refused", "the cluster would have no operator; add one first");
  if (tlsClients !== "verified" && operators.every((one) => one.tokenSha256 === undefined)) {
    throw new KvError(
      "users-refused",
      "no operator could log in: none would have a token, and this node lacks --tls-clients verified",
    );
  }
  const bytes = bytesOf(users);
  if (users.size <= USERS_MAX && bytes <= USERS_BYTES_MAX) return;
  throw new KvError(
    "users-refused",
    `a cluster stores at most ${USERS_MAX} users in ${USERS_BYTES_MAX} bytes, not ${users.size} in ${bytes}`,
  );
}

/**
 * Call this while the upgrade to {@link GRANTS_RELEASE} is not final. A node of 0.12.0 could not read a configuration
 * with `grants`, so it would stop serving and not start again, and it could not change users beyond its limits.
 *
 * @throws KvError `users-refused`
 */
export function checkFitsEarlierRelease(users: Users): void {
  const granted = [...users.values()].find((user) => !hasShortForm(user));
  const isSmall = users.size <= EARLIER_USERS_MAX && bytesOf(users) <= EARLIER_BYTES_MAX;
  if (granted === undefined && isSmall) return;
  const what =
    granted === undefined
      ? `more than ${EARLIER_USERS_MAX} users or ${EARLIER_BYTES_MAX} bytes of them`
      : `the grants of '${granted.name}', which have a prefix or mix read and write,`;
  throw new KvError(
    "users-refused",
    `the cluster can store ${what} only once its upgrade to ${GRANTS_RELEASE} is final: see \`kv upgrade status\``,
  );
}

/** The size of {@link usersJson} as text. */
function bytesOf(users: Users): number {
  let bytes = 1;
  for (const user of users.values()) bytes += ENTRY_BYTES.get(user) ?? measured(user);
  return bytes;
}

function measured(user: User): number {
  const bytes = utf8(`${JSON.stringify(user.name)}:${JSON.stringify(userJson(user))},`).length;
  ENTRY_BYTES.set(user, bytes);
  return bytes;
}
