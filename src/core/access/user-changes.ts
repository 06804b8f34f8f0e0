import type { Role, User, Users } from "./users.ts";

/** The fields of an audit line. The role and buckets are the new ones, or the last ones of a removed user. */
type UserChange = {
  readonly audit: "user-added" | "user-changed" | "user-removed";
  readonly user: string;
  readonly role: Role;
  readonly buckets: readonly string[];
  readonly changed?: readonly string[];
};

/** The differences between two versions of the users, without token hashes. */
export function userChanges(before: Users, after: Users): readonly UserChange[] {
  const changes = [...before.values()]
    .filter(({ name }) => !after.has(name))
    .map((user) => changeOf("user-removed", user));
  for (const user of after.values()) {
    const old = before.get(user.name);
    if (old === undefined) {
      changes.push(changeOf("user-added", user));
      continue;
    }
    const changed = changedFields(old, user);
    if (changed.length > 0) changes.push({ ...changeOf("user-changed", user), changed });
  }
  return changes;
}

function changeOf(audit: UserChange["audit"], user: User): UserChange {
  return { audit, user: user.name, role: user.role, buckets: bucketNames(user) };
}

function changedFields(old: User, user: User): readonly string[] {
  const changed: string[] = [];
  if (old.role !== user.role) changed.push("role");
  if (bucketNames(old).join() !== bucketNames(user).join()) changed.push("buckets");
  if (old.tokenSha256 !== user.tokenSha256) changed.push("token");
  if (old.requestsPerSecond !== user.requestsPerSecond) changed.push("requestsPerSecond");
  return changed;
}

function bucketNames({ buckets }: User): readonly string[] {
  return buckets === undefined ? ["*"] : [...buckets].toSorted();
}
