// A node with an empty data directory and no peers to learn from accepts the initial users of its bundle.
import type { KvClient } from "../../client/client.ts";
import { parseStoredUsers } from "../../core/access/stored-users.ts";
import { usersText, type User, type Users } from "../../core/access/users.ts";
import { KvError } from "../../core/errors.ts";
import type { Output } from "../output/output.ts";
import type { Shell } from "../shell.ts";
import { hashOfToken, saveFallback } from "../users/tokens.ts";
import { readUsers } from "../users/user-store.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";

const QUERY_TIMEOUT_MS = 3_000;
const TOKEN_FILES = new Map([
  ["operator", FILES.operatorToken],
  ["prometheus", FILES.prometheusToken],
]);

interface Context {
  readonly directory: ClusterDirectory;
  readonly output: Output;
  readonly shell: Shell;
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
): Promise<void> {
  const tokens = new Map<string, string>();
  for (const [name, file] of TOKEN_FILES) {
    const token = (await directory.readOptional(file))?.trim();
    if (token) tokens.set(name, token);
  }
  const save = (users: readonly User[]): Promise<void> =>
    directory.write(FILES.initialUsers, usersText(new Map(users.map((it) => [it.name, it]))));
  const stored = client && (await storedUsers(client, shell.signal));
  if (stored === undefined) {
    const users = [...(await readUsers(directory.pathOf(FILES.initialUsers))).values()];
    const known = new Set(users.map(({ tokenSha256 }) => tokenSha256));
    return save(
      users.map((user) => {
        const token = tokens.get(user.name);
        const isNew = token !== undefined && !known.has(hashOfToken(token));
        return isNew ? { ...user, tokenSha256: hashOfToken(token) } : user;
      }),
    );
  }
  const users = new Set<User>();
  for (const [name, token] of tokens) {
    const path = directory.pathOf(TOKEN_FILES.get(name) ?? name);
    const user = [...stored.values()].find((it) => it.tokenSha256 === hashOfToken(token));
    if (user === undefined)
      await output.warn(`the token in ${path} is revoked: replace or delete that file`);
    else users.add(user);
    if (user?.role === "operator") await saveFallback(path, token);
  }
  const isOperator = ({ role }: User): boolean => role === "operator";
  await save([
    ...users,
    ...([...users].some(isOperator) ? [] : [...stored.values()].filter(isOperator)),
  ]);
}

/** @returns undefined if the cluster stores no users, or does not show them to this caller */
async function storedUsers(client: KvClient, signal: AbortSignal): Promise<Users | undefined> {
  try {
    const exported = await client.admin.exportUsers({ timeoutMs: QUERY_TIMEOUT_MS, signal });
    const { users } = parseStoredUsers(exported);
    return users.size === 0 ? undefined : users;
  } catch (error) {
    if (error instanceof KvError && !signal.aborted) return undefined;
    throw error;
  }
}
