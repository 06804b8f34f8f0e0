// A node with an empty data directory and no peers to learn from accepts the initial users of its bundle.
import type { KvClient } from "../../client/client.ts";
import { hashOfToken } from "../../client/user-admin.ts";
import { parseStoredUsers } from "../../core/access/stored-users.ts";
import { usersText, type User, type Users } from "../../core/access/users.ts";
import { KvError } from "../../core/errors.ts";
import type { Terminal } from "../output/output.ts";
import { saveFallback } from "../users/tokens.ts";
import { readUsers } from "../users/user-store.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";

const QUERY_TIMEOUT_MS = 3_000;
/** By role, because a rebuilt directory gives its users other names. */
const TOKEN_FILES = [
  { role: "operator", file: FILES.operatorToken },
  { role: "reader", file: FILES.prometheusToken },
];

interface Context extends Terminal {
  readonly directory: ClusterDirectory;
}

/**
 * Keeps the initial users to those whose tokens are in the directory and not revoked. Other users belong in backups:
 * a copy of them in a bundle would outlast their revocation.
 *
 * @param client undefined if the cluster is unavailable. The token files are then the newest evidence.
 */
export async function refreshInitialUsers(
  client: KvClient | undefined,
  { directory, output, shell }: Context,
  { savesFallback }: { readonly savesFallback: boolean },
): Promise<void> {
  const stored = client && (await storedUsers(client, shell.signal));
  const known = [...(stored ?? (await readUsers(directory.pathOf(FILES.initialUsers)))).values()];
  const users = new Map(stored === undefined ? known.map((user) => [user.name, user]) : []);
  for (const { role, file } of TOKEN_FILES) {
    const token = (await directory.readOptional(file))?.trim();
    if (!token) continue;
    const [path, tokenSha256] = [directory.pathOf(file), hashOfToken(token)];
    const owner = known.find((user) => user.tokenSha256 === tokenSha256);
    if (stored === undefined) {
      const user = owner ?? known.find((one) => one.role === role);
      if (user !== undefined) users.set(user.name, { ...user, tokenSha256 });
    } else if (owner === undefined) {
      await output.warn(`the token in ${path} is revoked: replace or delete that file`);
    } else {
      users.set(owner.name, owner);
      if (savesFallback && owner.role === "operator") await saveFallback(path, token);
    }
  }
  // A node does not start without an operator.
  if (![...users.values()].some(isOperator))
    for (const user of known.filter(isOperator)) users.set(user.name, user);
  await directory.write(FILES.initialUsers, usersText(users));
}

export async function operatorTokenHash(directory: ClusterDirectory): Promise<string> {
  return hashOfToken((await directory.readOptional(FILES.operatorToken))?.trim() ?? "");
}

function isOperator({ role }: User): boolean {
  return role === "operator";
}

/** @returns undefined if the cluster stores no users, or does not show them to this caller */
export async function storedUsers(
  client: KvClient,
  signal: AbortSignal,
): Promise<Users | undefined> {
  try {
    const exported = await client.admin.exportUsers({ timeoutMs: QUERY_TIMEOUT_MS, signal });
    const { users } = parseStoredUsers(exported);
    return users.size === 0 ? undefined : users;
  } catch (error) {
    if (error instanceof KvError && !signal.aborted) return undefined;
    throw error;
  }
}
