import { InvalidArgumentError, Option } from "commander";
import { parseGrant } from "../../core/access/grants.ts";
import {
  changedRights,
  type ChangedUser,
  type RightsChange,
} from "../../core/access/rights-change.ts";
import { ROLES, type Rights, type Role } from "../../core/access/users.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import { isBucketName } from "../../core/ids.ts";
import { grantsText } from "../../health/grants-text.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { KvCommand } from "../kv-command.ts";
import { listOf } from "../settings/table.ts";

// The options of `kv user add` and `kv user set` that say what a user may do.

export interface RightsFlags {
  readonly grant?: readonly string[];
  readonly addGrant?: readonly string[];
  readonly removeGrant?: readonly string[];
  readonly role?: Role;
  readonly buckets?: readonly string[];
  readonly allBuckets?: boolean;
  readonly yes?: boolean;
}

const FLAGS: Readonly<Record<keyof RightsChange, string>> = {
  grants: "--grant",
  addGrants: "--add-grant",
  removeGrants: "--remove-grant",
  role: "--role",
  buckets: "--buckets",
  allBuckets: "--all-buckets",
  allowOpenPrefix: "--yes",
};

export function addRightsOptions(command: KvCommand): KvCommand {
  const roles = "readers read keys, writers also write them, operators do anything";
  return command
    .option(
      "--grant <GRANT>",
      "read:BUCKET or write:BUCKET, optionally followed by /PREFIX; can be repeated",
      withGrant,
    )
    .addOption(new Option("--role <ROLE>", roles).choices(ROLES))
    .option("--buckets <NAME,…>", "the buckets to which the role applies", buckets)
    .option("--all-buckets", "apply the role to every bucket, including later ones")
    .option("--yes", "confirm a prefix that ends in neither / nor :");
}

export function addGrantEdits(command: KvCommand): KvCommand {
  return command
    .option("--add-grant <GRANT>", "add a grant, and keep the others; can be repeated", withGrant)
    .option("--remove-grant <GRANT>", "remove a grant; can be repeated", withGrant);
}

export function hasRightsFlag(flags: RightsFlags): boolean {
  const { grant, addGrant, removeGrant, role, buckets: named, allBuckets } = flags;
  return (grant ?? addGrant ?? removeGrant ?? role ?? named ?? allBuckets) !== undefined;
}

/** @throws CliError */
export function rightsOf(flags: RightsFlags, user: Omit<ChangedUser, "spell">): Rights {
  const { grant: grants, addGrant: addGrants, removeGrant: removeGrants, yes } = flags;
  const change = { ...flags, grants, addGrants, removeGrants, allowOpenPrefix: yes };
  try {
    return changedRights(change, { ...user, spell: (option) => FLAGS[option] });
  } catch (error) {
    if (!hasCode(error, "option-invalid")) throw error;
    throw new CliError(EXIT.usage, error.message);
  }
}

/** Continues a message about the user. */
export function rightsText({ role, grants }: Rights): string {
  return role === "operator" ? "" : ` (grants: ${grantsText(grants)})`;
}

function withGrant(text: string, earlier: readonly string[] = []): readonly string[] {
  // It would be taken for one grant with a long prefix.
  if (/,\s*(?:read|write):/.test(text))
    throw new InvalidArgumentError("For several grants, repeat the option.");
  try {
    return [...earlier, parseGrant(text)];
  } catch (error) {
    throw new InvalidArgumentError(`${messageOf(error)}.`);
  }
}

function buckets(text: string): readonly string[] {
  const names = listOf(text);
  if (names.every(isBucketName)) return names;
  throw new InvalidArgumentError("It must be a list of bucket names, separated by commas.");
}
