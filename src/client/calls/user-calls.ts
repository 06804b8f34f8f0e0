import { isUserName, type ListedUser } from "../../core/access/users.ts";
import { utf8 } from "../../core/encoding/bytes.ts";
import { shown } from "../arguments.ts";
import { interpretObject, type ConfigCall } from "./config-call.ts";

export interface UserList {
  /** Counts the changes of the users; 0 if the cluster stores none. */
  readonly revision: number;
  readonly users: readonly ListedUser[];
  /** The reachable nodes that ignore these users, because they run with `--users`. */
  readonly nodesWithFile: readonly string[];
}

export interface ExportedUsers {
  readonly revision: number;
  /** By name, as in a users file. */
  readonly users: object;
}

export interface UsersReplacement extends ExportedUsers {
  /** Confirms that an open cluster will refuse anonymous clients from now on. */
  readonly enable?: boolean | undefined;
}

export interface ExportedUser {
  /** Of all users. */
  readonly revision: number;
  /** As in a users file; null if there is no such user. */
  readonly user: object | null;
}

export type UserReplaced = Omit<UserList, "users">;

export const LIST_USERS: ConfigCall<UserList> = {
  method: "GET",
  target: "/v1/users",
  headers: {},
  body: undefined,
  interpret: (response) => {
    const list = interpretObject<UserList>(response, "users");
    return "value" in list
      ? { value: { ...list.value, users: list.value.users.map(withGrants) } }
      : list;
  },
};

export const EXPORT_USERS: ConfigCall<ExportedUsers> = {
  ...LIST_USERS,
  target: "/v1/users/export",
  interpret: (response) => interpretObject<ExportedUsers>(response, "users"),
};

export function replaceUsersCall({
  enable,
  revision,
  users,
}: UsersReplacement): ConfigCall<UserList> {
  return {
    ...LIST_USERS,
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: utf8(JSON.stringify({ enable, revision, users })),
  };
}

/** @throws TypeError */
export function exportUserCall(name: string): ConfigCall<ExportedUser> {
  if (typeof name !== "string" || !isUserName(name))
    throw new TypeError(`a user name has 1 to 64 printable ASCII characters, not ${shown(name)}`);
  return {
    ...LIST_USERS,
    target: `/v1/user/${encodeURIComponent(name)}`,
    interpret: (response) => interpretObject<ExportedUser>(response, "user"),
  };
}

export function replaceUserCall(
  name: string,
  { revision, user }: ExportedUser,
): ConfigCall<UserReplaced> {
  return {
    ...exportUserCall(name),
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: utf8(JSON.stringify({ revision, user })),
    interpret: (response) => interpretObject<UserReplaced>(response, "nodesWithFile"),
  };
}

/** A node of 0.12.0 lists only the role and the buckets. */
function withGrants(user: Omit<ListedUser, "grants"> & Partial<ListedUser>): ListedUser {
  const { role, buckets } = user;
  const access = role === "reader" ? "read" : "write";
  return { ...user, grants: user.grants ?? buckets?.map((name) => `${access}:${name}`) ?? null };
}
