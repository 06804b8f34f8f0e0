import { bucketsOfRole, hasShortForm, type Role, type User, type Users } from "./users.ts";

/** The fields of an audit line. The rights are the new ones, or the last ones of a removed user. */
export type UserChange = {
  readonly audit: "user-added" | "user-changed" | "user-removed";
  readonly user: string;
  readonly role: Role;
  readonly buckets: readonly string[];
  /** Only if `role` and `buckets` do not say it all. */
  readonly grants?: readonly string[] | undefined;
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
    if (old === user) continue;
    const changed = changedFields(old, user);
    if (changed.length > 0) changes.push({ ...changeOf("user-changed", user), changed });
  }
  return changes;
}

/** undefined stands for a user that does not exist. */
export function isSameUser(one: User | undefined, other: User | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  return changedFields(one, other).length === 0;
}

function changeOf(audit: UserChange["audit"], user: User): UserChange {
  const { name, role, grants } = user;
  const buckets = bucketsOfRole(user)?.toSorted() ?? ["*"];
  return { audit, user: name, role, buckets, ...(!hasShortForm(user) && { grants }) };
}

function changedFields(old: User, user: User): readonly string[] {
  const changed: string[] = [];
  if (old.role !== user.role) changed.push("role");
  if (!isSameSet(old.grants, user.grants)) {
    if (!hasShortForm(old) || !hasShortForm(user)) changed.push("grants");
    else if (!isSameSet(bucketsOfRole(old), bucketsOfRole(user))) changed.push("buckets");
  }
  if (old.tokenSha256 !== user.tokenSha256) changed.push("token");
  if (old.requestsPerSecond !== user.requestsPerSecond) changed.push("requestsPerSecond");
  return changed;
}

function isSameSet(
  one: readonly string[] | undefined,
  other: readonly string[] | undefined,
): boolean {
  if (one === undefined || other === undefined) return one === other;
  if (one.length !== other.length) return false;
  // Nearly all lists of an unchanged user have the same order too.
  if (one.every((it, at) => it === other[at])) return true;
  return new Set([...one, ...other]).size === one.length;
}
