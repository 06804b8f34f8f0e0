import { createHash, randomBytes } from "node:crypto";
import {
  changedRights,
  type RightsChange,
  type RightsSettings,
} from "../core/access/rights-change.ts";
import { isSameUser } from "../core/access/user-changes.ts";
import {
  listedUser,
  parseUser,
  userJson,
  type ListedUser,
  type User,
} from "../core/access/users.ts";
import { hasCode, KvError } from "../core/errors.ts";
import { checkNames } from "./arguments.ts";
import type { ExportedUser, UserReplaced } from "./calls/user-calls.ts";

// Adds, changes and removes one user: reads it, edits it, and puts it back unless another caller has changed it since.

const TOKEN_BYTES = 32;
/** An attempt is repeated only after another change, so about this many callers can change one user at once. */
const ATTEMPTS_MAX = 100;
const SETTINGS = [
  "grants",
  "role",
  "buckets",
  "allBuckets",
  "allowOpenPrefix",
  "requestsPerSecond",
];

export interface UserSettings extends RightsSettings {
  /** The limit on each node. Default: none. */
  readonly requestsPerSecond?: number | undefined;
  /** false: the user can only use a certificate whose common name is its name. */
  readonly token?: boolean | undefined;
}

export interface UserChanges extends RightsChange {
  /** null removes the limit. */
  readonly requestsPerSecond?: number | null | undefined;
  /** Issues a token, and revokes the previous one. */
  readonly newToken?: boolean | undefined;
}

export interface SavedUser extends UserReplaced {
  readonly user: ListedUser;
  /** Only if the call has issued one. The cluster stores its hash, so it cannot be read again. */
  readonly token: string | undefined;
}

/** The requests for one user. */
export interface UserCalls {
  readonly name: string;
  read(): Promise<ExportedUser>;
  replace(replacement: ExportedUser): Promise<UserReplaced>;
}

export function hashOfToken(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}

export function newToken(): { readonly token: string; readonly tokenSha256: string } {
  const token = randomBytes(TOKEN_BYTES).toString("base64url");
  return { token, tokenSha256: hashOfToken(token) };
}

export async function addUser(calls: UserCalls, settings: UserSettings): Promise<SavedUser> {
  checkNames(settings, [...SETTINGS, "token"]);
  const { name } = calls;
  const { token, tokenSha256 } = settings.token === false ? {} : newToken();
  const added = validUser(() => ({
    name,
    ...changedRights(settings, { name, before: undefined, spell: String }),
    tokenSha256,
    requestsPerSecond: settings.requestsPerSecond,
  }));
  const { replaced } = await editUser(calls, (before, isRetry) => {
    if (before === undefined || (isRetry && isSameUser(before, added))) return added;
    throw new KvError("user-exists", `there is already a user '${name}'`);
  });
  return { ...replaced, user: listedUser(added), token };
}

export async function changeUser(calls: UserCalls, changes: UserChanges): Promise<SavedUser> {
  checkNames(changes, [...SETTINGS, "addGrants", "removeGrants", "newToken"]);
  if (Object.values(changes).every((value) => value === undefined))
    throw new TypeError("there is nothing to change: every option is undefined");
  const { name } = calls;
  const { token, tokenSha256 } = changes.newToken === true ? newToken() : {};
  const { replaced, user } = await editUser(calls, (before, isRetry) => {
    if (before === undefined) throw noSuchUser(name);
    const { requestsPerSecond = before.requestsPerSecond } = changes;
    return validUser(() => ({
      name,
      ...changedRights(changes, { name, before, isRetry, spell: String }),
      tokenSha256: tokenSha256 ?? before.tokenSha256,
      requestsPerSecond: requestsPerSecond ?? undefined,
    }));
  });
  return { ...replaced, user: listedUser(user), token };
}

export async function removeUser(calls: UserCalls): Promise<UserReplaced> {
  const { replaced } = await editUser(calls, (before, isRetry) => {
    if (before === undefined && !isRetry) throw noSuchUser(calls.name);
    return undefined;
  });
  return replaced;
}

export function userIn(name: string, { user }: ExportedUser): User | undefined {
  return user === null ? undefined : parseUser(name, user);
}

/** @param edit with `isRetry`, another caller has changed the users since the last call */
async function editUser<Edited extends User | undefined>(
  calls: UserCalls,
  edit: (before: User | undefined, isRetry: boolean) => Edited,
): Promise<{ readonly replaced: UserReplaced; readonly user: Edited }> {
  const { name } = calls;
  let doubt: { readonly user: Edited; readonly cause: unknown } | undefined;
  for (let attempt = 1; ; attempt += 1) {
    const read = await calls.read();
    const before = userIn(name, read);
    if (doubt !== undefined && !isSameUser(before, doubt.user)) throw overtaken(doubt.cause);
    const user = doubt === undefined ? edit(before, attempt > 1) : doubt.user;
    try {
      const entry = user === undefined ? null : userJson(user);
      return { replaced: await calls.replace({ revision: read.revision, user: entry }), user };
    } catch (cause) {
      if (!hasCode(cause, "users-changed") || attempt === ATTEMPTS_MAX) throw cause;
      if (cause.outcome === "unknown") doubt = { user, cause };
    }
  }
}

/**
 * For a change whose response was lost, and whose retry has met another's. It must not be made again: had the other
 * caller removed the user that it added, that would bring the token back.
 */
export function overtaken(cause: unknown): KvError {
  const detail =
    "the change may have been made, and then undone by another caller; check the user before you repeat it";
  return new KvError("change-unknown", detail, {}, { cause });
}

/** Parses the user as a node will, because JSON would turn a limit of NaN into null. */
function validUser(build: () => User): User {
  try {
    const user = build();
    return parseUser(user.name, userJson(user));
  } catch (error) {
    if (!hasCode(error, "option-invalid")) throw error;
    throw new TypeError(error.message, { cause: error });
  }
}

function noSuchUser(name: string): KvError {
  return new KvError("user-not-found", `there is no user '${name}'`);
}
