import type { Command } from "commander";
import { flagOf } from "../../core/config/config.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { chainOf, OF_FILES } from "./apply.ts";
import type { Env } from "./effective.ts";
import { FILE_VARIABLE, NODE_VARIABLE, usersFileOf } from "./users-file.ts";

/** Flags for reaching a node and authenticating to it. */
const CONNECTION = ["endpoints", "ca", "cert", "key", "tokenFile", "profile"];
const FOR_TLS = ["ca", "cert", "key"];
/** A user who passes these to `kv serve` would wrongly believe that the node encrypts or authenticates. */
const FOR_SAFETY = [...FOR_TLS, "tokenFile"];
const WITHOUT_NODES = new Set(["serve", "install", "dev", "version", "check", "completion"]);

/**
 * Returns a warning about flags on the command line that have no effect on this command.
 * @returns undefined when each has an effect
 * @throws CliError for `kv serve`: the node would run without the safety that they seem to give it. Also for a
 * `kv user` command that names a cluster, but would edit a file: a removed user would keep its access.
 */
export function ineffectiveFlags(command: Command, env: Env): string | undefined {
  const names = chainOf(command).map((one) => one.name());
  const [name = "", group = ""] = names;
  const path = names.toReversed().slice(1).join(" ");
  const typed = (flags: readonly string[]): string => typedFlags(command, flags);
  const usersFile = usersFileOf(command, env);
  const cluster = typed(["endpoints", "profile"]);
  if (usersFile !== undefined && cluster !== "" && typed(["users"]) === "") {
    const variable = env[FILE_VARIABLE] === undefined ? NODE_VARIABLE : FILE_VARIABLE;
    throw new CliError(
      EXIT.usage,
      `${variable} selects the file '${usersFile}', but the command line selects a cluster (${cluster})`,
      `Unset ${variable} to use the cluster's users, or omit ${cluster} to use the file.`,
    );
  }
  const isOfFile = OF_FILES.includes(path) || usersFile !== undefined;
  if (group === "dev") {
    const ineffective = typed(["profile", ...FOR_TLS]);
    return ineffective === "" ? undefined : `${ineffective} has no effect on \`kv ${path}\``;
  }
  if (WITHOUT_NODES.has(names.at(-2) ?? "") || isOfFile) {
    const ineffective = typed(CONNECTION);
    if (ineffective === "") return undefined;
    const isMistaken = name === "serve" && typed(FOR_SAFETY) !== "";
    if (!isMistaken)
      return `${ineffective} has no effect on \`kv ${path}\`, which contacts no node`;
    throw new CliError(
      EXIT.usage,
      `${typed(FOR_SAFETY)} has no effect on \`kv ${path}\``,
      "`kv help serve` lists the options of a node, such as --tls-cert.",
    );
  }
  if (path === "init" || path === "rotate" || group === "cert") {
    const ineffective = typed(["endpoints", "ca", ...(group === "cert" ? ["profile"] : [])]);
    return ineffective === ""
      ? undefined
      : `${ineffective} has no effect on \`kv ${path}\`, which uses the nodes in DIR`;
  }
  if (group === "profile") {
    const ineffective = typed(name === "save" ? ["profile"] : CONNECTION);
    return ineffective === "" ? undefined : `${ineffective} has no effect on \`kv ${path}\``;
  }
  return undefined;
}

/** The flags on the command line that select a cluster, separated by commas. */
export function typedConnectionFlags(command: Command): string {
  return typedFlags(command, CONNECTION);
}

function typedFlags(command: Command, flags: readonly string[]): string {
  return flags
    .filter((flag) => command.getOptionValueSourceWithGlobals(flag) === "cli")
    .map(flagOf)
    .join(", ");
}
