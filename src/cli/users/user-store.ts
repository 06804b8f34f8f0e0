import { readFile } from "node:fs/promises";
import {
  hasShortForm,
  listedUsers,
  parseUsers,
  repeatWarnings,
  usersText,
  type ListedUser,
  type User,
  type Users,
} from "../../core/access/users.ts";
import { fileText } from "../../node/io/files/file-text.ts";
import { messageOf } from "../../core/errors.ts";
import { hasErrno } from "../../node/io/files/has-errno.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { changeFile } from "../files/change-file.ts";
import { fileError } from "../files/file-error.ts";
import type { Output } from "../output/output.ts";

/** The file holds no secrets, and the nodes may run as another user. */
const MODES = { file: 0o644, isShared: true, folder: 0o755 };

/** @param isRetry an earlier attempt may already have made this change */
export type UsersEdit = (users: Users, isRetry: boolean) => Users;

/** Where `kv user` reads and changes users: in a file, or in the cluster. */
export interface UserStore {
  /** For messages. */
  readonly name: string;
  /** Ends the message about the change that has led to this user. */
  nextStep(user?: User): string;
  list(): Promise<readonly ListedUser[]>;
  find(name: string): Promise<User | undefined>;
  /**
   * @param edit changes only the user `name`, and may be given no other
   * @param token is created by the change, and gets printed
   * @returns the nodes that are known to ignore the change
   */
  change(name: string, edit: UsersEdit, token?: string): Promise<readonly string[]>;
}

export function fileStore(file: string, output: Output): UserStore {
  return {
    name: file,
    // Such a node keeps its previous users, which may allow more.
    nextStep: (user) =>
      `; copy the file to every node${user && !hasShortForm(user) ? " (those of 0.12.0 reject it, so upgrade them first)" : ""}`,
    list: async () => listedUsers(await readUsers(file, { output })),
    find: async (name) => (await readUsers(file, { output })).get(name),
    async change(_name, edit, token) {
      await changeFile(
        file,
        async () => usersText(edit(await readUsers(file, { output, mayBeMissing: true }), false)),
        MODES,
      );
      if (token === undefined) return [];
      await output.secret(`${token}\n`).catch((error: unknown) => {
        throw new CliError(
          EXIT.internal,
          `${file} was changed, but the token cannot be printed: ${messageOf(error)}`,
          "Issue another with `kv user set NAME --new-token`, and the same --users.",
        );
      });
      return [];
    },
  };
}

interface ReadOptions {
  /** Gets the warnings about the file. */
  readonly output?: Pick<Output, "warn">;
  readonly mayBeMissing?: boolean;
}

export async function readUsers(
  file: string,
  { output, mayBeMissing = false }: ReadOptions = {},
): Promise<Users> {
  try {
    const text = fileText(await readFile(file));
    const users = parseUsers(text);
    for (const warning of repeatWarnings(text)) await output?.warn(`${file}: ${warning}`);
    return users;
  } catch (error) {
    if (mayBeMissing && hasErrno(error, "ENOENT")) return new Map();
    if (error instanceof Error && "syscall" in error) throw fileError("read", file, error);
    throw new CliError(EXIT.usage, `${file}: ${messageOf(error)}`);
  }
}
