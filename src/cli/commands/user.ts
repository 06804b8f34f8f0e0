import { InvalidArgumentError, Option, type Command } from "commander";
import { newToken } from "../../client/user-admin.ts";
import { userChanges } from "../../core/access/user-changes.ts";
import { isUserName, usersText, type User } from "../../core/access/users.ts";
import { grantsText } from "../../health/grants-text.ts";
import { namesText } from "../../health/names.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { KvCommand } from "../kv-command.ts";
import type { Output } from "../output/output.ts";
import { FILE_VARIABLE, NODE_VARIABLE, usersFileOf } from "../settings/users-file.ts";
import type { Shell } from "../shell.ts";
import { checkAccess, requestOf, type KeyRequest } from "../users/check-access.ts";
import { ClusterStore } from "../users/cluster-store.ts";
import {
  addGrantEdits,
  addRightsOptions,
  hasRightsFlag,
  rightsOf,
  rightsText,
  type RightsFlags,
} from "../users/rights-flags.ts";
import { fileStore, readUsers, type UsersEdit, type UserStore } from "../users/user-store.ts";
import { addTimeout } from "../key-options.ts";

const ENABLE_DOC = "confirm that a cluster without users will refuse anonymous clients from now on";

interface FileFlags {
  readonly users?: string;
}

interface UserFlags extends FileFlags, RightsFlags {
  readonly requestsPerSecond?: number | "none";
}

interface AddFlags extends UserFlags {
  /** false: `--no-token`. */
  readonly token: boolean;
}

interface SetFlags extends UserFlags {
  readonly newToken?: boolean;
}

export function addUserCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("user")
    .summary("manage who may send requests to nodes")
    .description(
      "Manages who may send requests to nodes. The cluster stores its users, and a change applies on every node when " +
        "the command returns. With --users, the commands edit a file for `kv serve --users FILE` instead.",
    )
    .examples(
      "kv user ls",
      "kv user add shop --grant write:carts/acme/ > shop.token",
      "kv user rm shop",
    );
  for (const add of [addAdd, addList, addCheck, addSet, addRemove, addImport, addExport])
    add(group, shell);
  for (const command of group.commands as readonly KvCommand[]) addTimeout(command);
}

function storeOf(command: Command, output: Output, { env, signal }: Shell): UserStore {
  const file = usersFileOf(command, env);
  if (file === undefined) return new ClusterStore(command, output, signal);
  // A script's unset variable must not turn the edit of a file into a change of the cluster.
  if (file !== "") return fileStore(file, output);
  throw new CliError(
    EXIT.usage,
    "no users file is given",
    `Name it with --users or ${FILE_VARIABLE}.`,
  );
}

function addAdd(group: KvCommand, shell: Shell): void {
  const command = group
    .command("add")
    .argument("<NAME>", "the user", userName)
    .summary("add a user")
    .description(
      "Adds a user and prints its token, which is never shown again. Say what it may do with --grant, or with --role " +
        "and either --buckets or --all-buckets.",
    );
  addRightsOptions(command)
    .addOption(rateOption())
    .option(
      "--no-token",
      "create no token: the user can only use a certificate whose common name is NAME",
    )
    .option("--enable", ENABLE_DOC);
  addFile(command).examples(
    "kv user add acme --grant read:config --grant write:carts/acme/ > acme.token",
    "kv user add shop --role writer --buckets carts,orders --users users.json > shop.token",
    "kv user add prometheus --role reader --buckets '' > prometheus.token   # /metrics alone",
  );
  command.run(async (output, name: string, flags: AddFlags, self: Command) => {
    await addUser(name, flags, { output, store: storeOf(self, output, shell) });
    const { env } = shell;
    if ((flags.users ?? env[FILE_VARIABLE]) === undefined && env[NODE_VARIABLE] !== undefined) {
      await output.note(
        `${NODE_VARIABLE} also makes each \`kv serve\` in this shell require authentication; ${FILE_VARIABLE} does not`,
      );
    }
    return EXIT.ok;
  });
}

async function addUser(
  name: string,
  { token: wanted, ...flags }: AddFlags,
  { output, store }: { readonly output: Output; readonly store: UserStore },
): Promise<void> {
  const rights = rightsOf(flags, { name, before: undefined });
  const { token, tokenSha256 } = wanted ? newToken() : {};
  const user: User = { name, ...rights, tokenSha256, requestsPerSecond: rateOf(flags) };
  const edit: UsersEdit = (users, isRetry) => {
    const added = new Map(users).set(name, user);
    if (!users.has(name) || (isRetry && userChanges(users, added).length === 0)) return added;
    throw new CliError(EXIT.conflict, `there is already a user '${name}' in ${store.name}`);
  };
  await store.change(name, edit, token);
  const { role } = rights;
  await output.note(
    `'${name}' is ${role === "operator" ? "an" : "a"} ${role} in ${store.name}${rightsText(rights)}${store.nextStep(user)}`,
  );
}

function addList(group: KvCommand, shell: Shell): void {
  const command = group
    .command("ls")
    .summary("list the users")
    .description("Lists the users and their grants.");
  addFile(command).examples("kv user ls", "kv user ls --users users.json");
  command.run(async (output, _flags: FileFlags, self: Command) => {
    const list = await storeOf(self, output, shell).list();
    await output.list({ users: list }, list, () => {
      const hasLimits = list.some((one) => one.requestsPerSecond !== undefined);
      const rows = list.map((one) => [
        one.name,
        one.role,
        one.proof,
        ...(hasLimits ? [String(one.requestsPerSecond ?? "-")] : []),
        grantsText(one.grants),
      ]);
      return output.table(
        ["USER", "ROLE", "AUTHENTICATION", ...(hasLimits ? ["REQUESTS/S"] : []), "GRANTS"],
        rows,
      );
    });
    return EXIT.ok;
  });
}

function addCheck(group: KvCommand, shell: Shell): void {
  const command = group
    .command("check")
    .argument("<NAME>", "the user", userName)
    .argument("<REQUEST>", "read:BUCKET/KEY or write:BUCKET/KEY", requestOf)
    .summary("say whether a user may read or write a key")
    .description(
      "Says whether a user may read or write a key, and by which grant. Exit code 9: it may not.",
    );
  addFile(command).examples("kv user check shop write:carts/acme/42");
  command.run(async (output, name: string, request: KeyRequest, _: FileFlags, self: Command) => {
    const store = storeOf(self, output, shell);
    const user = await store.find(name);
    if (user === undefined) throw noSuchUser(name, store);
    return checkAccess(user, request, output);
  });
}

function addSet(group: KvCommand, shell: Shell): void {
  const command = group
    .command("set")
    .argument("<NAME>", "the user", userName)
    .summary("change a user's grants, role, rate limit or token")
    .description(
      "Changes the given properties of a user. --grant, --buckets and --all-buckets replace all of its grants. An " +
        "operator has none to keep, so giving it another role needs one of them.",
    );
  addGrantEdits(addRightsOptions(command))
    .addOption(rateOption())
    .option("--new-token", "print a new token, and revoke the previous one");
  addFile(command).examples(
    "kv user set shop --add-grant read:prices/eu/",
    "kv user set shop --buckets carts,orders",
    "kv user set shop --new-token > shop.token.new",
    "kv user set east --all-buckets --users users.json",
    "kv user set shop --requests-per-second 500",
    "kv user set shop --requests-per-second none",
  );
  command.run(async (output, name: string, flags: SetFlags, self: Command) => {
    if (!hasRightsFlag(flags) && (flags.requestsPerSecond ?? flags.newToken) === undefined) {
      const advice =
        "Add --grant, --add-grant, --remove-grant, --role, --buckets, --all-buckets, --requests-per-second or --new-token.";
      throw new CliError(EXIT.usage, "nothing to change", advice);
    }
    const store = storeOf(self, output, shell);
    const { token, ...hash } = flags.newToken === true ? newToken() : { token: undefined };
    const rate = flags.requestsPerSecond !== undefined && { requestsPerSecond: rateOf(flags) };
    let changed: User | undefined;
    const edit: UsersEdit = (users, isRetry) => {
      const before = users.get(name);
      if (before === undefined) throw noSuchUser(name, store);
      changed = { ...before, ...rightsOf(flags, { name, before, isRetry }), ...rate, ...hash };
      return new Map(users).set(name, changed);
    };
    await store.change(name, edit, token);
    const rights = changed !== undefined && hasRightsFlag(flags) ? rightsText(changed) : "";
    await output.note(`changed '${name}' in ${store.name}${rights}${store.nextStep(changed)}`);
    return EXIT.ok;
  });
}

function addRemove(group: KvCommand, shell: Shell): void {
  const command = group
    .command("rm")
    .argument("<NAME>", "the user", userName)
    .summary("remove a user")
    .description(
      "Removes a user. Exit code 9: it was removed from the cluster, but the named nodes use a users file instead.",
    );
  addFile(command).examples("kv user rm shop", "kv user rm shop --users users.json");
  command.run(async (output, name: string, _flags: FileFlags, self: Command) => {
    const store = storeOf(self, output, shell);
    const ignoring = await store.change(name, (users, isRetry) => {
      if (!users.has(name) && !isRetry) throw noSuchUser(name, store);
      return new Map([...users].filter(([other]) => other !== name));
    });
    await output.note(`removed '${name}' from ${store.name}${store.nextStep()}`);
    return ignoring.length === 0 ? EXIT.ok : EXIT.checkFailed;
  });
}

function addImport(group: KvCommand, { signal }: Shell): void {
  const command = group
    .command("import")
    .argument("<FILE>", "a users file, or the output of `kv user export`")
    .summary("store a file's users in the cluster")
    .description("Makes the users in the file the cluster's users. Their tokens stay valid.")
    .option("--replace", "discard the users that the cluster already stores, except you")
    .option("--enable", ENABLE_DOC)
    .examples("kv user import users.json");
  command.run(
    async (output, file: string, flags: { readonly replace?: boolean }, self: Command) => {
      const imported = await readUsers(file, { output });
      const edit: UsersEdit = (users) => {
        const differing = userChanges(users, imported).map(({ user }) => user);
        if (users.size === 0 || differing.length === 0 || flags.replace === true) return imported;
        throw new CliError(
          EXIT.conflict,
          `the cluster already has users, and these differ from ${file}: ${namesText(differing)}`,
          "Add --replace to keep only the file's users. An old file brings back removed tokens.",
        );
      };
      await new ClusterStore(self, output, signal).import(edit);
      await output.note(`the cluster stores the users of ${file}`);
      return EXIT.ok;
    },
  );
}

function addExport(group: KvCommand, { signal }: Shell): void {
  const command = group
    .command("export")
    .summary("print the cluster's users as a users file")
    .description(
      "Prints the cluster's users with the hashes of their tokens. Mirrors do not copy them.",
    )
    .examples("kv user export > users.json");
  command.run(async (output, _flags: unknown, self: Command) => {
    const { users } = await new ClusterStore(self, output, signal).read();
    if (users.size === 0) throw new CliError(EXIT.notFound, "the cluster stores no users");
    await output.data(usersText(users));
    return EXIT.ok;
  });
}

function noSuchUser(name: string, store: UserStore): CliError {
  return new CliError(EXIT.notFound, `there is no user '${name}' in ${store.name}`);
}

function rateOption(): Option {
  return new Option(
    "--requests-per-second <N>",
    "the user's rate limit on each node (docs/operate/tenants.md), or none",
  ).argParser((text): number | "none" => {
    if (text === "none") return text;
    if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
    throw new InvalidArgumentError("It must be a positive integer, or none.");
  });
}

function rateOf({ requestsPerSecond }: UserFlags): number | undefined {
  return requestsPerSecond === "none" ? undefined : requestsPerSecond;
}

function addFile(command: Command & KvCommand): KvCommand {
  return command.option(
    "--users <FILE>",
    `a users file to use instead of the cluster, or ${FILE_VARIABLE}; ${NODE_VARIABLE} also works, but \`kv serve\` reads it too`,
  );
}

function userName(text: string): string {
  if (isUserName(text)) return text;
  throw new InvalidArgumentError("It must be 1 to 64 printable ASCII characters.");
}
