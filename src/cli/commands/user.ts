import { createHash, randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { InvalidArgumentError, Option, type Command } from "commander";
import { fileText } from "../../core/encoding/file-text.ts";
import { variableOf } from "../../core/config/config.ts";
import { messageOf } from "../../core/errors.ts";
import { isBucketName, type BucketName } from "../../core/ids.ts";
import {
  isUserName,
  parseUsers,
  ROLES,
  usersText,
  type Role,
  type User,
  type Users,
} from "../../core/access/users.ts";
import { hasErrno } from "../../node/io/files/has-errno.ts";
import { changeFile } from "../files/change-file.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import type { KvCommand } from "../kv-command.ts";
import type { Output } from "../output/output.ts";
import { listOf } from "../settings/table.ts";
import type { Shell } from "../shell.ts";

const TOKEN_BYTES = 32;
/** The file holds no secrets, and the nodes may run as another user. */
const MODES = { file: 0o644, isShared: true, folder: 0o755 };

const FILE_VARIABLE = "KV_USERS_FILE";
/** The variable of `kv serve --users`: a node started from the same shell accepts only these users. */
const NODE_VARIABLE = variableOf("users");

interface FileFlags {
  readonly users?: string;
}

interface RateFlags extends FileFlags {
  readonly requestsPerSecond?: number | "none";
}

interface AddFlags extends RateFlags {
  readonly role: Role;
  readonly buckets?: readonly BucketName[];
  /** false: `--no-token`. */
  readonly token: boolean;
}

interface SetFlags extends RateFlags {
  readonly role?: Role;
  readonly buckets?: readonly BucketName[];
  readonly allBuckets?: boolean;
}

export function addUserCommands(program: KvCommand, { env }: Shell): void {
  const group = program
    .command("user")
    .summary("manage who may send requests to nodes")
    .description(
      "Manages who may send requests to nodes, in a file that `kv serve --users FILE` reads. Copy the file to " +
        "every node; a node applies changes within seconds. It holds no secrets, only the hashes of tokens.",
    )
    .examples(
      "kv user add shop --role writer --buckets carts --users users.json > shop.token",
      "kv user ls --users users.json",
      "kv user rm shop --users users.json",
    );
  addAdd(group, env);
  addList(group, env);
  addSet(group, env);
  addRemove(group, env);
}

function addAdd(group: KvCommand, env: Shell["env"]): void {
  const command = group
    .command("add")
    .argument("<NAME>", "the user", userName)
    .summary("add a user")
    .description(
      "Adds a user and prints its token, which is never shown again. To replace a token, add another user, and " +
        "remove the old one once no client uses its token.",
    )
    .addOption(roleOption().makeOptionMandatory())
    .option(
      "--buckets <NAME,…>",
      "the buckets whose keys it may read or write; all if not given",
      buckets,
    )
    .addOption(rateOption())
    .option(
      "--no-token",
      "create no token: the user can only use a certificate whose common name is NAME",
    );
  addFile(command).examples(
    "kv user add shop --role writer --buckets carts,orders --users users.json > shop.token",
    "kv user add prometheus --role reader --buckets '' --users users.json > prometheus.token   # /metrics alone",
  );
  command.run((output, name: string, flags: AddFlags) => addUser(name, flags, { output, env }));
}

async function addUser(
  name: string,
  { role, buckets: named, token: wanted, ...flags }: AddFlags,
  { output, env }: { readonly output: Output; readonly env: Shell["env"] },
): Promise<number> {
  checkBuckets(role, named);
  const token = wanted ? randomBytes(TOKEN_BYTES).toString("base64url") : undefined;
  const tokenSha256 = token && createHash("sha256").update(token).digest("hex");
  const user: User = {
    name,
    role,
    buckets: named === undefined ? undefined : new Set(named),
    tokenSha256,
    requestsPerSecond: rateOf(flags),
  };
  const file = fileOf(flags, env);
  await changeUsers(file, (users) => {
    if (!users.has(name)) return new Map([...users, [name, user]]);
    throw new CliError(EXIT.conflict, `there is already a user '${name}' in ${file}`);
  });
  if (token !== undefined) await output.data(`${token}\n`);
  await output.note(
    `'${name}' is ${role === "operator" ? "an" : "a"} ${role} in ${file}; copy the file to every node`,
  );
  if (flags.users === undefined && env[FILE_VARIABLE] === undefined) {
    await output.note(
      `${NODE_VARIABLE} also makes each \`kv serve\` in this shell require authentication; ${FILE_VARIABLE} does not`,
    );
  }
  return EXIT.ok;
}

function addList(group: KvCommand, env: Shell["env"]): void {
  const command = group.command("ls").summary("list the users").description("Lists the users.");
  addFile(command).examples("kv user ls --users users.json");
  command.run(async (output, flags: FileFlags) => {
    const users = await readUsers(fileOf(flags, env));
    const list = [...users.values()].map(
      ({ name, role, buckets: bound, tokenSha256, requestsPerSecond }) => ({
        name,
        role,
        buckets: bound === undefined ? null : [...bound],
        proof: tokenSha256 === undefined ? "certificate" : "token",
        ...(requestsPerSecond !== undefined && { requestsPerSecond }),
      }),
    );
    await output.list({ users: list }, list, () => {
      const hasLimits = list.some((one) => one.requestsPerSecond !== undefined);
      const rows = list.map((one) => [
        one.name,
        one.role,
        one.buckets === null ? "all" : one.buckets.join(",") || "none",
        one.proof,
        ...(hasLimits ? [String(one.requestsPerSecond ?? "-")] : []),
      ]);
      return output.table(
        ["USER", "ROLE", "BUCKETS", "AUTHENTICATION", ...(hasLimits ? ["REQUESTS/S"] : [])],
        rows,
      );
    });
    return EXIT.ok;
  });
}

function addSet(group: KvCommand, env: Shell["env"]): void {
  const command = group
    .command("set")
    .argument("<NAME>", "the user")
    .summary("change a user's role, buckets or rate limit")
    .description(
      "Changes the given properties of a user. Its token stays the same. The role operator clears its list of buckets.",
    )
    .addOption(roleOption())
    .option("--buckets <NAME,…>", "replace the list of buckets that it may use", buckets)
    .addOption(
      new Option("--all-buckets", "allow every bucket, including later ones").conflicts("buckets"),
    )
    .addOption(rateOption());
  addFile(command).examples(
    "kv user set shop --buckets carts,orders --users users.json",
    "kv user set east --all-buckets --users users.json",
    "kv user set shop --requests-per-second 500 --users users.json",
    "kv user set shop --requests-per-second none --users users.json",
  );
  command.run(async (output, name: string, flags: SetFlags) => {
    if (
      (flags.role ?? flags.buckets ?? flags.allBuckets ?? flags.requestsPerSecond) === undefined
    ) {
      const advice = "Add --role, --buckets, --all-buckets or --requests-per-second.";
      throw new CliError(EXIT.usage, "nothing to change", advice);
    }
    const file = fileOf(flags, env);
    await changeUsers(file, (users) => {
      const user = users.get(name);
      if (user === undefined) throw noSuchUser(name, file);
      return new Map(users).set(name, changedUser(user, flags));
    });
    await output.note(`changed '${name}' in ${file}; copy the file to every node`);
    return EXIT.ok;
  });
}

function changedUser(user: User, flags: SetFlags): User {
  const { role = user.role, buckets: named, allBuckets } = flags;
  checkBuckets(role, named);
  const kept = allBuckets === true || role === "operator" ? undefined : user.buckets;
  return {
    ...user,
    role,
    buckets: named === undefined ? kept : new Set(named),
    ...(flags.requestsPerSecond !== undefined && { requestsPerSecond: rateOf(flags) }),
  };
}

function checkBuckets(role: Role, named: readonly BucketName[] | undefined): void {
  if (role !== "operator" || named === undefined) return;
  throw new CliError(
    EXIT.usage,
    "operators may use every bucket: --buckets does not apply to them",
  );
}

function addRemove(group: KvCommand, env: Shell["env"]): void {
  const command = group
    .command("rm")
    .argument("<NAME>", "the user")
    .summary("remove a user")
    .description(
      "Removes a user. A node rejects the user's requests as soon as it has read the new file.",
    );
  addFile(command).examples("kv user rm shop --users users.json");
  command.run(async (output, name: string, flags: FileFlags) => {
    const file = fileOf(flags, env);
    await changeUsers(file, (users) => {
      if (users.has(name)) return new Map([...users].filter(([other]) => other !== name));
      throw noSuchUser(name, file);
    });
    await output.note(`removed '${name}' from ${file}; copy the file to every node`);
    return EXIT.ok;
  });
}

function noSuchUser(name: string, file: string): CliError {
  return new CliError(EXIT.notFound, `there is no user '${name}' in ${file}`);
}

function roleOption(): Option {
  const doc = "readers read keys, writers also write them, operators do anything";
  return new Option("--role <ROLE>", doc).choices(ROLES);
}

function rateOption(): Option {
  return new Option(
    "--requests-per-second <N>",
    "the user's rate limit on each node (docs/operate/tenants.md), or none; nodes before 0.7.0 reject a file with a limit",
  ).argParser((text): number | "none" => {
    if (text === "none") return text;
    if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
    throw new InvalidArgumentError("It must be a positive integer, or none.");
  });
}

function rateOf({ requestsPerSecond }: RateFlags): number | undefined {
  return requestsPerSecond === "none" ? undefined : requestsPerSecond;
}

function addFile(command: Command & KvCommand): KvCommand {
  return command.option(
    "--users <FILE>",
    `the users file, or ${FILE_VARIABLE}; ${NODE_VARIABLE} also works, but \`kv serve\` reads it too`,
  );
}

function fileOf({ users }: FileFlags, env: Shell["env"]): string {
  const file = users ?? env[FILE_VARIABLE] ?? env[NODE_VARIABLE] ?? "";
  if (file !== "") return file;
  throw new CliError(
    EXIT.usage,
    "no users file is given",
    `Name it with --users or ${FILE_VARIABLE}.`,
  );
}

function changeUsers(file: string, change: (users: Users) => Users): Promise<void> {
  return changeFile(file, async () => usersText(change(await readUsers(file, true))), MODES);
}

async function readUsers(file: string, mayBeMissing = false): Promise<Users> {
  try {
    return parseUsers(fileText(await readFile(file)));
  } catch (error) {
    if (mayBeMissing && hasErrno(error, "ENOENT")) return new Map();
    if (error instanceof Error && "syscall" in error) throw fileError("read", file, error);
    throw new CliError(EXIT.usage, `${file}: ${messageOf(error)}`);
  }
}

function userName(text: string): string {
  if (isUserName(text)) return text;
  throw new InvalidArgumentError("It must be 1 to 64 printable ASCII characters.");
}

function buckets(text: string): readonly BucketName[] {
  const names = listOf(text);
  if (names.every(isBucketName)) return names;
  throw new InvalidArgumentError("It must be a list of bucket names, separated by commas.");
}
