import { InvalidArgumentError, Option, type Command } from "commander";
import { RESTORE_START } from "../../../client/calls/call-options.ts";
import type { KvClient } from "../../../client/client.ts";
import { flagOf } from "../../../core/config/config.ts";
import { Chain } from "../../backup/chain.ts";
import { consistencyText } from "../../backup/consistent.ts";
import { warnOfTransactions } from "../../backup/transactions/verdict.ts";
import { LatestRows } from "../../backup/latest-rows.ts";
import { planBuckets, type BucketPlan } from "../../backup/restore/restore-buckets.ts";
import { previewDeletes, restoreKeys, type KeysFlags } from "../../backup/restore/restore-keys.ts";
import { setProperties } from "../../backup/restore/set-properties.ts";
import { SourceHistory } from "../../backup/restore/source-history.ts";
import { lostClusterBackup, useOf } from "../../backup/folder.ts";
import { clusterOf, type BucketCopy, type Manifest } from "../../backup/manifest.ts";
import { mirrorWarning } from "../../backup/mirror-points.ts";
import { awaitTokenFloor, timestampAt } from "../../backup/token-floor.ts";
import { checkPrefix, previewKeys } from "../../backup/restore/restore-prefix.ts";
import {
  planUsers,
  usersSourceOf,
  type UsersFlags,
  type UsersPlan,
} from "../../backup/restore/restore-users.ts";
import { verifyShown } from "../../backup/verify.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import {
  concurrencyOption,
  givenOnce,
  keyOf,
  wholeNumber,
  type KeyFlags,
} from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { openClient } from "../../open-client.ts";
import type { Output, Terminal } from "../../output/output.ts";
import { endpointsOf } from "../../settings/global-flags.ts";
import type { Shell } from "../../shell.ts";
import { BULK_OPTIONS } from "../../rows/row-client.ts";
import { gapsOfRestore } from "../../backup/gaps.ts";
import { reportGaps } from "../../backup/partial.ts";
import { warnOfGrants } from "../../users/bucket-grants.ts";
import { isOpenCluster } from "../../users/open-cluster.ts";

interface RestoreFlags extends KeysFlags, UsersFlags, Partial<Pick<KeyFlags, "keyEncoding">> {
  readonly tokenFloor?: number;
  readonly dryRun?: boolean;
}

export function addBackupRestore(group: KvCommand, shell: Shell): void {
  const command = group
    .command("restore")
    .argument("<FILE>", "a backup, a directory (its newest backup), or - for stdin")
    .summary("restore the buckets and keys of a backup into a cluster")
    .description(DESCRIPTION)
    .addOption(
      new Option("--existing <WHAT>", "what to do with keys that already have a value").choices([
        "replace",
        "keep",
      ]),
    )
    .option("--apply-deletes", "delete previously restored keys that the backup no longer has")
    .option(
      "--ignore-identity",
      "with --apply-deletes: also keys restored from another cluster with the same id",
    )
    .option(
      "--include-leases",
      "also restore locks, and let --existing replace overwrite held ones",
    )
    .option("--include-users", "also restore the users; you stay an operator")
    .addOption(
      new Option(
        "--existing-users <WHAT>",
        "with --include-users: both bring back removed users, and replace also revoked tokens",
      ).choices(["replace", "keep"]),
    )
    .option(
      "--enable",
      "with --include-users: confirm that a cluster without users will refuse anonymous clients",
    )
    .option("--allow-anonymous", "restore protected keys into a cluster that serves everybody")
    .option("--only <BUCKET>", "restore only this bucket", givenOnce)
    .addOption(
      new Option(
        "--prefix <TEXT>",
        "with --only: restore only keys that begin with this text; --existing defaults to keep",
      )
        .argParser(givenOnce)
        .conflicts(["applyDeletes", "includeUsers"]),
    )
    .addOption(
      new Option("--key-encoding <ENCODING>", "how the prefix is written (default: utf8)").choices([
        "utf8",
        "base64url",
      ]),
    )
    .option("--as <NAME>", "with --only: restore it under this name")
    .option("--from <PART>", "resume an interrupted restore at this part", wholeNumber, 1)
    .addOption(concurrencyOption("keys written"))
    .option(
      "--token-floor <TOKEN>",
      "the highest fencing token in use; 0 skips the check",
      parseToken,
    )
    .option(
      "--dry-run",
      "change nothing; show the buckets, or with --prefix the keys, that would return",
    )
    .examples(
      "kv backup restore /backups --dry-run",
      "kv backup restore /backups --include-users",
      "kv backup restore /backups --only carts --prefix user/42/ --dry-run   # undo a delete",
      "kv backup restore /backups --only carts --as carts-before",
      "kv backup restore /backups --existing replace --apply-deletes   # update a standby",
    );
  command.run((output, path: string, _flags: unknown, self: Command) =>
    restore(path, self.optsWithGlobals<RestoreFlags>(), { command: self, output, shell }),
  );
}

const DESCRIPTION = `Verifies a backup and restores it into any cluster, creating missing buckets.
Preview it with --dry-run. If a bucket already has keys, choose --existing:
  replace  overwrites the backup's keys, even if clients have written them since
  keep     writes only keys that have no value
Both bring back keys that were deleted since the backup.

--apply-deletes also deletes keys that an earlier restore from the same cluster
wrote and that this backup lacks.

Exit code 9: the backup is damaged, and nothing was restored; or the restore has
ended, but the backup is partial or the cluster refused a property.`;

function parseToken(text: string): number {
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new InvalidArgumentError("It must be a fencing token, or 0.");
}

interface CommandContext extends Terminal {
  readonly command: Command;
}

async function restore(
  path: string,
  flags: RestoreFlags,
  context: CommandContext,
): Promise<number> {
  const { output, shell } = context;
  const { signal } = shell;
  const startedAt = performance.now();
  checkFlags(flags);
  const prefix =
    flags.prefix === undefined ? undefined : keyOf(flags.prefix, flags.keyEncoding ?? "utf8");
  await using chain = await Chain.named(path, shell, flags.only);
  const file = chain.last.path === path ? undefined : chain.last.path;
  if (file !== undefined) await checkFolder(path, chain, flags);
  const copies = wantedOf(chain, flags.only);
  await verifyShown(chain, { quiet: flags.quiet === true, shell });
  const rows = new LatestRows(
    chain,
    copies.map(({ properties }) => properties.name),
    prefix,
  );
  await rows.prepare(signal);
  if (prefix !== undefined) await checkPrefix(rows, { last: chain.last, prefix });
  await using client = await openClient(flags, BULK_OPTIONS);
  const nameOf = (bucket: string) => flags.as ?? bucket;
  const cluster = clusterOf(chain.last.manifest);
  const isSubset = prefix !== undefined;
  const plans = await planBuckets(client, copies, { nameOf, cluster, rows, isSubset, signal });
  checkFrom(plans, rows, flags);
  const omitted = flags.only === undefined ? chain.last.manifest.omitted : undefined;
  const history = new SourceHistory(chain);
  const job = { rows, history, plans, flags, file, omitted };
  const access = { client, endpoints: endpointsOf(flags), signal };
  const lww = { [RESTORE_START]: await timestampAt(startedAt, access) };
  const modules = { lister: client, lww, output, shell };
  if (copies.some(({ properties }) => properties.mode === "strong")) {
    const floors = { recorded: chain.last.manifest.tokens, override: flags.tokenFloor };
    await awaitTokenFloor(floors, access, output);
    await warnOfTransactions(chain.last.manifest, output);
  } else if (flags.tokenFloor !== undefined) {
    throw new CliError(
      EXIT.usage,
      "--token-floor applies to strong buckets, and this restore has none",
    );
  }
  const source = await usersSourceOf(chain, file === undefined ? undefined : path);
  const isOpen = await isOpenCluster(access);
  const users = await planUsers({ source, last: chain.last, isOpen }, { ...context, signal });
  if (flags.as !== undefined) await warnOfGrants(flags.as, { client, output, signal });
  const end = () => reportGaps(chain.last, gapsOfRestore(chain.last.manifest, flags.only), output);
  if (flags.dryRun === true) {
    if (isSubset) {
      await output.note(`previewing '${chain.last.path}'`);
      for (const plan of plans) await previewKeys({ rows, plan, flags }, context);
    } else {
      const deletes = flags.applyDeletes === true ? await previewDeletes(job, modules) : undefined;
      await reportPlans({ plans, rows, deletes }, output);
    }
    await warnOfProperties(plans, output);
    return await end();
  }
  if (!isSubset) checkExisting(plans, flags);
  await output.note(`restoring '${chain.last.path}'`);
  await noteConsistency({ manifest: chain.last.manifest, plans }, output);
  const ofMirror = mirrorWarning(copies);
  if (ofMirror !== undefined) await output.warn(ofMirror);
  await warnOfProperties(plans, output);
  const writeKeys = () => restoreKeys(job, modules);
  const exitCode = await apply({ plans, users, writeKeys }, client, context);
  const ofGaps = await end();
  return exitCode === EXIT.ok ? ofGaps : exitCode;
}

interface Steps {
  readonly plans: readonly BucketPlan[];
  readonly users: UsersPlan;
  /** @returns the exit code */
  readonly writeKeys: () => Promise<number>;
}

/** @returns the exit code */
async function apply(
  { plans, users, writeKeys }: Steps,
  client: KvClient,
  { output, shell: { signal } }: Terminal,
): Promise<number> {
  const onWarning = (text: string): Promise<void> => output.warn(text);
  const setAll = async (which: "before" | "deferred"): Promise<boolean> => {
    let hasAll = true;
    for (const { name, [which]: settings } of plans)
      hasAll = (await setProperties({ name, settings }, client, { signal, onWarning })) && hasAll;
    return hasAll;
  };
  await users.before?.();
  const hasFirst = await setAll("before");
  const exitCode = await writeKeys();
  if (exitCode !== EXIT.ok) {
    if (users.after !== undefined)
      await onWarning("the users were not restored, because some keys were not");
    return exitCode;
  }
  const hasDeferred = await setAll("deferred");
  await users.after?.();
  if (hasFirst && hasDeferred) return EXIT.ok;
  await onWarning("the keys are restored; set the refused properties with kv bucket set");
  return EXIT.checkFailed;
}

/** Each flag, and the one without which it would be ignored. */
const REQUIREMENTS = [
  ["as", "only"],
  ["prefix", "only"],
  ["keyEncoding", "prefix"],
  ["ignoreIdentity", "applyDeletes"],
  ["enable", "includeUsers"],
  ["existingUsers", "includeUsers"],
] as const;

function checkFlags(flags: RestoreFlags): void {
  for (const [name, required] of REQUIREMENTS) {
    if (flags[name] !== undefined && flags[required] === undefined)
      throw new CliError(EXIT.usage, `${flagOf(name)} requires ${flagOf(required)}`);
  }
  if (flags.prefix === "")
    throw new CliError(EXIT.usage, "--prefix is empty", "To restore the whole bucket, omit it.");
}

async function warnOfProperties(plans: readonly BucketPlan[], output: Output): Promise<void> {
  for (const text of plans.flatMap(({ differences, warning }) => differences.concat(warning ?? [])))
    await output.warn(text);
}

/** @throws CliError if the restore would take the keys of whichever of two clusters was backed up last */
async function checkFolder(path: string, chain: Chain, flags: RestoreFlags): Promise<void> {
  const { clusterId } = chain.last.manifest;
  const lost = await lostClusterBackup(chain.last.manifest, path);
  if (lost !== undefined && flags.ignoreIdentity !== true) {
    throw new CliError(
      EXIT.usage,
      `the newest backup, '${chain.last.path}', is of a new cluster that lacks most of the previous one's keys; nothing was restored`,
      `Name a backup file instead of the directory. The previous cluster's last one is '${lost}'.`,
    );
  }
  const use = await useOf(clusterId, path);
  // The flag says that the newest cluster is a rebuild of the one before.
  if (use === "single" || (use === "succession" && flags.ignoreIdentity === true)) return;
  throw new CliError(
    EXIT.usage,
    `'${path}' has backups of several clusters with the id '${clusterId}'; nothing was restored`,
    `Name a backup file instead of the directory, or give each cluster its own. The newest is '${chain.last.path}', and kv backup ls shows the cluster of each.`,
  );
}

async function noteConsistency(
  { manifest, plans }: { readonly manifest: Manifest; readonly plans: readonly BucketPlan[] },
  output: Output,
): Promise<void> {
  const { buckets, consistent } = manifest;
  if (consistent === undefined) return;
  const planned = plans.filter(({ copy }) => consistent.buckets.includes(copy.properties.name));
  if (planned.length === 0) return;
  if (planned.filter(({ state }) => state !== "has keys").length === consistent.buckets.length)
    return output.note(consistencyText(consistent, buckets));
  await output.note(
    "the backup is consistent, but the keys and buckets that this restore does not replace may not match it",
  );
}

function wantedOf({ last }: Chain, only: string | undefined): readonly BucketCopy[] {
  const copies = last.manifest.buckets.filter(
    ({ properties }) => only === undefined || only === properties.name,
  );
  if (copies.length > 0) return copies;
  const what = only === undefined ? "no bucket" : `no bucket '${only}'`;
  throw new CliError(EXIT.notFound, `'${last.path}' has ${what}`);
}

/** @throws CliError if `--from` would skip keys that no earlier run can have restored */
function checkFrom(plans: readonly BucketPlan[], rows: LatestRows, { from }: RestoreFlags): void {
  if (from === 1) return;
  const missing = plans.find(({ state }) => state === "new");
  if (from <= rows.parts && missing === undefined) return;
  const why =
    missing === undefined
      ? `the last part of this restore is ${rows.parts}`
      : `bucket '${missing.name}' does not exist, so no restore has begun here`;
  throw new CliError(
    EXIT.usage,
    `cannot resume with --from ${from}: ${why}`,
    "Run the command without --from to restore everything.",
  );
}

/** @throws CliError if a bucket already has keys and `--existing` is not given */
function checkExisting(plans: readonly BucketPlan[], { existing, from }: RestoreFlags): void {
  const full = plans.filter(({ state }) => state === "has keys").map(({ name }) => `'${name}'`);
  if (full.length === 0 || existing !== undefined) return;
  const again = from > 1 ? "" : "; nothing was restored";
  throw new CliError(
    EXIT.conflict,
    `there are keys already in ${full.join(", ")}${again}`,
    "Choose what to do with keys that are also in the backup: --existing replace, or --existing keep.",
  );
}

interface Preview {
  readonly plans: readonly BucketPlan[];
  readonly rows: LatestRows;
  /** By bucket; undefined: without --apply-deletes. */
  readonly deletes: ReadonlyMap<string, number> | undefined;
}

async function reportPlans({ plans, rows, deletes }: Preview, output: Output): Promise<void> {
  const keys = new Map<unknown, number>();
  for await (const entry of rows.entries()) {
    const bucket = entry.fields().get("bucket");
    keys.set(bucket, (keys.get(bucket) ?? 0) + 1);
  }
  const items = plans.map(({ copy, name, state, before }) => ({
    bucket: name,
    mode: copy.properties.mode,
    copies: before?.n ?? null,
    keys: keys.get(copy.properties.name) ?? 0,
    ...(deletes && { deletes: deletes.get(name) ?? 0 }),
    state,
  }));
  await output.list({ dryRun: true, buckets: items }, items, () =>
    output.table(
      ["BUCKET", "MODE", "KEYS", ...(deletes ? ["TO DELETE"] : []), "IN THE CLUSTER"],
      items.map((item) => [
        item.bucket,
        item.mode,
        String(item.keys),
        ...(deletes ? [String(item.deletes)] : []),
        STATES[item.state],
      ]),
    ),
  );
}

const STATES = {
  new: "missing: it would be created",
  empty: "empty: it would get its properties and keys",
  "has keys": "has keys: --existing decides whether they are replaced",
} as const;
