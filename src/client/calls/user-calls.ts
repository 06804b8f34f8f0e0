import type { ListedUser } from "../../core/access/users.ts";
import { utf8 } from "../../core/encoding/bytes.ts";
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

export const LIST_USERS: ConfigCall<UserList> = {
  method: "GET",
  target: "/v1/users",
  headers: {},
  body: undefined,
  interpret: (response) => interpretObject<UserList>(response, "users"),
};

export const EXPORT_USERS: ConfigCall<ExportedUsers> = {
  ...LIST_USERS,
  target: "/v1/users/export",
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
