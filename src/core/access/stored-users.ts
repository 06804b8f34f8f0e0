import { fieldsOf } from "../encoding/json-fields.ts";
import { KvError } from "../errors.ts";
import { parseUsersJson, usersJson, type Users } from "./users.ts";

// The users in the cluster configuration. Every change of the configuration stores and sends all of them.

const USERS_MAX = 1_000;
export const USERS_BYTES_MAX = 512 * 1024;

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

/** @throws KvError `option-invalid` */
export function parseStoredUsers(json: unknown): StoredUsers {
  const fields = fieldsOf(json);
  const revision = fields?.get("revision");
  if (typeof revision !== "number" || !Number.isSafeInteger(revision) || revision < 0)
    throw new KvError("option-invalid", "revision must be an integer, 0 or more");
  return { revision, users: parseUsersJson(fields?.get("users")) };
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
  const bytes = JSON.stringify(usersJson(users)).length;
  if (users.size <= USERS_MAX && bytes <= USERS_BYTES_MAX) return;
  throw new KvError(
    "users-refused",
    `a cluster stores at most ${USERS_MAX} users in ${USERS_BYTES_MAX} bytes, not ${users.size} in ${bytes}`,
  );
}
