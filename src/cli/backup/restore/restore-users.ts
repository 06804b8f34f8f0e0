import type { Command } from "commander";
import type { StoredUsers } from "../../../core/access/stored-users.ts";
import { userChanges } from "../../../core/access/user-changes.ts";
import { operatorNames, parseUsersJson, type Users } from "../../../core/access/users.ts";
import { listed, namesText } from "../../../health/names.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { credentialsOf } from "../../open-client.ts";
import type { Output } from "../../output/output.ts";
import type { GlobalFlags } from "../../settings/global-flags.ts";
import { callerIn, keeping } from "../../users/caller.ts";
import { ClusterStore } from "../../users/cluster-store.ts";
import type { BackupFile } from "../backup-file.ts";
import type { Chain } from "../chain.ts";
import { backupsWithId } from "../folder.ts";
import { isSameCluster, type Manifest } from "../manifest.ts";
import { userCount } from "../users.ts";
import type { Existing } from "../../rows/row-writer.ts";

/** The users with which `kv init` starts a cluster. */
const INITIAL_USERS = new Set(["operator", "prometheus"]);

export interface UsersFlags {
  readonly includeUsers?: boolean;
  readonly only?: string;
  readonly enable?: boolean;
  readonly existingUsers?: Existing;
  readonly allowAnonymous?: boolean;
}

/** The steps before and after the keys are written. */
export type UsersPlan = Partial<Record<"before" | "after", () => Promise<void>>>;

type Backup = Pick<BackupFile, "path" | "manifest">;

/**
 * The newest backup that has the users: the requested one, or else one of those that it needs.
 * @param folder if the operator named a directory, its earlier backups of the same cluster count too. An increment
 *   needs none of them if all its buckets were copied in full.
 */
export async function usersSourceOf(chain: Chain, folder: string | undefined): Promise<Backup> {
  const { last } = chain;
  if (userCount(last.manifest) > 0 || last.manifest.hadUsers === false) return last;
  const nearby = folder === undefined ? [] : await backupsWithId(last.manifest.clusterId, folder);
  const earlier = nearby.filter(
    ({ manifest }) => isSameCluster(manifest, last.manifest) && manifest.to <= last.manifest.to,
  );
  const withUsers = [...earlier, ...chain.files].filter(({ manifest }) => userCount(manifest) > 0);
  return withUsers.toSorted((a, b) => a.manifest.to.localeCompare(b.manifest.to)).at(-1) ?? last;
}

/**
 * Checks that the users can be restored as the flags ask and lists their changes, or says that they will not be restored.
 *
 * Invariant: without `--allow-anonymous`, no key of a protected cluster is written while this one serves anonymous
 * clients. So such a cluster gets its users first: a restore that stops halfway must not leave keys exposed. Any other
 * gets them last, so that the applications' tokens work only once their keys are back.
 */
export async function planUsers(
  { source, last, isOpen }: { source: Backup; last: Backup; isOpen: boolean },
  { command, output, signal }: { command: Command; output: Output; signal: AbortSignal },
): Promise<UsersPlan> {
  const flags = command.optsWithGlobals<GlobalFlags & UsersFlags>();
  const { manifest } = source;
  const count = userCount(manifest);
  const wouldExpose = isOpen && flags.allowAnonymous !== true;
  if (flags.includeUsers !== true) {
    if (wouldExpose) checkWasOpen(manifest);
    if (flags.only !== undefined) return {};
    if (count > 0)
      await output.note(
        `the backup's users are not restored; --include-users restores all ${count}`,
      );
    else if (manifest.hadUsers === true)
      await output.warn("the backup does not include its cluster's users, so none are restored");
    return {};
  }
  if (count === 0)
    throw new CliError(
      EXIT.notFound,
      `the backup has no users${manifest.usersOmitted ? ` (${manifest.usersOmitted})` : ""}; nothing was restored`,
      "Omit --include-users, or use a backup for which kv backup ls -o json shows users.",
    );
  if (source !== last) {
    await output.warn(
      `the backup has no users, so they come from '${source.path}': changes to them since ${manifest.to} are undone`,
    );
  }
  const saved = parseUsersJson(manifest.users);
  const store = new ClusterStore(command, output, signal);
  const first = await store.read();
  if (first.users.size === 0 && flags.enable !== true) {
    const advice = "Add --enable to confirm that it will refuse anonymous clients from then on.";
    throw new CliError(EXIT.conflict, "the cluster stores no users; nothing was restored", advice);
  }
  if (wouldExpose && callerIn(saved, await credentialsOf(flags))?.role !== "operator") {
    throw new CliError(
      EXIT.conflict,
      "this cluster serves anonymous clients, so it must get its users before the keys, and you would be locked out; nothing was restored",
      `Pass the old token of one of these operators with --token-file: ${operatorNames(saved)}. Or add --allow-anonymous, which exposes the keys until the restore has ended.`,
    );
  }
  const restored = restoredUsers(first, saved, flags);
  const planned = keeping(restored, store.lockedOut(first.users, restored));
  for (const change of changeTexts(first.users, planned))
    await output.warn(`the restore ${change}`);
  if (first.users.size === 0) {
    await output.warn(
      `after the restore you need the old token or certificate of one of these operators: ${operatorNames(saved)}`,
    );
  }
  const restore = async (): Promise<void> => {
    const stored = await store.import((users) => restoredUsers({ ...first, users }, saved, flags));
    const kept = new Set(userChanges(saved, stored).map(({ user }) => user));
    const names = [...saved.keys()].filter((name) => !kept.has(name));
    await output.note(`restored the backup's users: ${namesText(names) || "none"}`);
  };
  return wouldExpose ? { before: restore } : { after: restore };
}

/** @throws CliError unless the backup shows that its cluster served anonymous clients too */
function checkWasOpen({ hadClientCertificates, hadUsers, users }: Manifest): void {
  if (hadUsers === false && hadClientCertificates !== true) return;
  const had =
    hadUsers === false
      ? "required client certificates"
      : `${hadUsers === true ? "had" : "may have had"} users`;
  const protect =
    users === undefined
      ? "Give this cluster users first, with kv user import FILE --enable"
      : "Add --include-users --enable, and the old token of an operator";
  throw new CliError(
    EXIT.conflict,
    `the backup's cluster ${had}, but this one lets anyone who reaches it read and write the keys; nothing was restored`,
    `${protect}. If the keys may be open, add --allow-anonymous.`,
  );
}

function changeTexts(before: Users, after: Users): readonly string[] {
  return userChanges(before, after).map(({ audit, user, changed }) => {
    const verb = audit === "user-added" ? "adds" : "removes";
    return `${changed === undefined ? verb : `reverts the ${listed(changed)} of`} the user '${user}'`;
  });
}

/**
 * Users that somebody has set up may be newer than the backup, and nothing records which tokens were revoked. So only
 * `--existing-users` changes them: `--existing` is about keys, and must not bring back access that was taken away.
 */
function restoredUsers(
  { revision, users }: StoredUsers,
  saved: Users,
  { existingUsers }: UsersFlags,
): Users {
  const isNewCluster = revision <= 1 && [...users.keys()].every((name) => INITIAL_USERS.has(name));
  const changes = changeTexts(users, saved);
  if (isNewCluster || changes.length === 0 || existingUsers === "replace") return saved;
  if (existingUsers === "keep") return new Map([...saved, ...users]);
  throw new CliError(
    EXIT.conflict,
    `the cluster's users may be newer than the backup, which ${namesText(changes)}; nothing was restored`,
    "Omit --include-users to leave them as they are. --existing-users keep adds the missing users, removed ones too. --existing-users replace also makes revoked tokens work again.",
  );
}
