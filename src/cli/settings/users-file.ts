import type { Command } from "commander";
import { variableOf } from "../../core/config/config.ts";
import type { Env } from "./effective.ts";

export const FILE_VARIABLE = "KV_USERS_FILE";
/** The variable of `kv serve --users`: a node started from the same shell accepts only these users. */
export const NODE_VARIABLE = variableOf("users");

/** The file on which a `kv user` command works instead of the cluster; undefined for every other command. */
export function usersFileOf(command: Command, env: Env): string | undefined {
  if (command.parent?.name() !== "user") return undefined;
  if (!command.options.some(({ long }) => long === "--users")) return undefined;
  return command.opts<{ users?: string }>().users ?? env[FILE_VARIABLE] ?? env[NODE_VARIABLE];
}
