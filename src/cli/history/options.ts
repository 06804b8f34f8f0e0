import { InvalidArgumentError, Option, type Command } from "commander";
import { MOMENT_FORM, momentOf } from "../../core/key-history/moment.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { addKeyArgument, givenOnce, isOption, keyOf, type KeyFlags } from "../key-options.ts";
import type { KvCommand } from "../kv-command.ts";
import { keyName } from "../output/json-bytes.ts";

export interface ScopeFlags extends KeyFlags {
  readonly prefix?: string;
  readonly all?: boolean;
}

/** One key, or all keys with a prefix. */
export type Scope = Uint8Array | { readonly prefix: Uint8Array };

/** The text is sent as it is, so that a node counts an age by its own clock. */
export function momentOption(flag: string, meaning: string): Option {
  const forms = "2027-01-10T14:30:00Z, '10m ago', or a version from kv history";
  return new Option(`${flag} <TIME>`, `${meaning}: ${forms}`).argParser((text) => {
    if (momentOf(text) !== undefined) return text;
    throw new InvalidArgumentError(`It must be ${MOMENT_FORM}.`);
  });
}

export function addScope(command: KvCommand): KvCommand {
  return addKeyArgument(command, "[KEY]")
    .option("--prefix <TEXT>", "all keys that begin with this text", givenOnce)
    .option("--all", "all keys of the bucket");
}

/** @throws CliError if a mistake, such as an empty variable, could select other keys than intended */
export function scopeOf(key: string | undefined, command: Command): Scope {
  const { all, keyEncoding, prefix } = command.optsWithGlobals<ScopeFlags>();
  if ([key, prefix, all].filter((given) => given !== undefined).length !== 1) {
    const advice = key === undefined ? undefined : "To name the bucket, use -b.";
    throw new CliError(EXIT.usage, "give exactly one of KEY, --prefix and --all", advice);
  }
  if (key !== undefined) return keyOf(key, keyEncoding);
  if (prefix === "")
    throw new CliError(EXIT.usage, "--prefix is empty", "For the whole bucket, use --all instead.");
  if (prefix !== undefined && isOption(prefix, command))
    throw new CliError(EXIT.usage, `--prefix has no value: ${prefix} is an option`);
  return { prefix: keyOf(prefix ?? "", keyEncoding) };
}

export function scopeText(scope: Scope, bucket: string): string {
  if (!("prefix" in scope)) return `${keyName(scope)} in bucket '${bucket}'`;
  const which = scope.prefix.length === 0 ? "" : ` with the prefix ${keyName(scope.prefix)}`;
  return `the keys${which} in bucket '${bucket}'`;
}
