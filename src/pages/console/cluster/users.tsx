import { useQuery } from "@tanstack/preact-query";
import { useState } from "preact/hooks";
import type { UserList } from "../../../client/calls/user-calls.ts";
import { grantsText } from "../../../health/grants-text.ts";
import { listed } from "../../../health/names.ts";
import { Card } from "../../parts/card.tsx";
import { Empty, Notice } from "../../parts/notice.tsx";
import { requestJson } from "../../parts/request.ts";
import { SearchField } from "../../parts/search-field.tsx";
import { CONFIG } from "../node/queries.ts";
import { isOperator } from "../node/user.ts";
import { ErrorNotice } from "../../parts/error-notice.tsx";

const COLUMNS = ["User", "Role", "Grants", "Authentication", "Requests/s"];
const ROWS_MAX = 200;

export function Users() {
  return isOperator.value ? <UsersCard /> : <Empty>Only operators can list the users.</Empty>;
}

/** Not polled, because the list may have several megabytes. */
function useUsers() {
  return useQuery({
    queryKey: [CONFIG, "users"],
    queryFn: ({ signal }) => requestJson<UserList>("v1/users", { signal }),
  });
}

function UsersCard() {
  const { data: list, error } = useUsers();
  if (error !== null) return <ErrorNotice error={error} />;
  if (list === undefined) return <Empty>Waiting for the list of users…</Empty>;
  const { nodesWithFile, users } = list;
  return (
    <Card
      title={users.length === 1 ? "1 user" : `${users.length} users`}
      aside={
        <span class="small soft">
          Change them with <code>kv user</code>
        </span>
      }
    >
      {nodesWithFile.length > 0 && (
        <Notice tone="warn">
          A users file applies on {listed(nodesWithFile)}, instead of this list.
        </Notice>
      )}
      {users.length + nodesWithFile.length === 0 && (
        <Notice tone="warn">The cluster has no users, so every client has all permissions.</Notice>
      )}
      {users.length > ROWS_MAX ? (
        <ManyUsers users={users} />
      ) : (
        users.length > 0 && <UsersTable users={users} />
      )}
    </Card>
  );
}

function ManyUsers({ users }: Pick<UserList, "users">) {
  const [text, setText] = useState("");
  const found = users.filter(
    ({ name, grants }) => name.includes(text) || grants?.some((grant) => grant.includes(text)),
  );
  return (
    <div class="stack">
      <SearchField
        label="Search users and grants"
        placeholder="Search users"
        value={text}
        onValue={setText}
      />
      <UsersTable users={found.slice(0, ROWS_MAX)} />
      <p class="soft small" role="status">
        {Math.min(found.length, ROWS_MAX)} of {found.length.toLocaleString("en")} shown
      </p>
    </div>
  );
}

function UsersTable({ users }: Pick<UserList, "users">) {
  return (
    <div class="users" role="group" aria-label="Users" tabIndex={0}>
      <table>
        <thead>
          <tr>
            {COLUMNS.map((name) => (
              <th key={name}>{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {users.map(({ name, role, grants, proof, requestsPerSecond }) => (
            <tr key={name}>
              <td>{name}</td>
              <td>{role}</td>
              <td>{grantsText(grants)}</td>
              <td>{proof}</td>
              <td>{requestsPerSecond ?? "unlimited"}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
