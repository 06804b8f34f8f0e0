import { Option, type Command } from "commander";
import { parseBucketName } from "../../../core/ids.ts";
import type { MirrorAction, MirrorStatus, StaleReads } from "../../../core/mirror/status.ts";
import { MIRROR_RESPONSE_BYTES_MAX } from "../../../ports/mirrors.ts";
import { byteSize } from "../../../core/config/byte-size.ts";
import { unmirroredNotes, unmirroredOf } from "../../../health/convergence/mirrors.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { addTimeout, CHANGE_MS_MAX, flagParser } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { add, bucketsToAdd, type AddFlags } from "../../mirror/add.ts";
import { bucketsText, forEachBucket, type MirrorContext } from "../../mirror/context.ts";
import { MirrorClient } from "../../mirror/mirror-client.ts";
import { cancelPromotion, forcePromotion, promote } from "../../mirror/promote.ts";
import { reapply } from "../../mirror/reapply.ts";
import { needsReseed, previewReseed, reseed } from "../../mirror/reseed.ts";
import { showDetails, showMirrors } from "../../mirror/show.ts";
import { listAtRisk } from "../../mirror/split-transactions.ts";
import { verify } from "../../mirror/verify.ts";
import { openClient } from "../../open-client.ts";
import { openSource } from "../../rows/source.ts";
import { explicitTimeout } from "../../settings/apply.ts";
import { listOf } from "../../settings/table.ts";
import type { Shell } from "../../shell.ts";
import { checkMirrorExposure } from "../../users/open-cluster.ts";
import { endpointsOf } from "../../settings/global-flags.ts";

type Switch = "all" | "allowAnonymous" | "force" | "cancel" | "yes" | "listAtRisk";

interface MirrorFlags extends AddFlags, Partial<Record<Switch, boolean>> {
  readonly peer?: readonly string[];
  readonly local?: readonly string[];
  readonly staleReads?: StaleReads;
  readonly save: string;
  readonly timeout?: number;
}

/** @returns the exit code, or the statuses to print */
type Run = (
  context: MirrorContext,
  flags: MirrorFlags,
) => Promise<number | readonly MirrorStatus[]>;

/** What `--all` stands for in one command. */
interface All {
  readonly doc: string;
  readonly select: (client: MirrorClient, flags: MirrorFlags) => Promise<readonly string[]>;
}

type Define = (name: string, run: Run, all?: All) => KvCommand;

/** A page of differences holds the records of both sites in base64. */
const RESPONSE_BYTES_MAX = 3 * MIRROR_RESPONSE_BYTES_MAX;
const WAIT_DOC = "wait until the copy is complete, or until --timeout (24 h) has passed";
const RETAINED_DOC =
  "tombstones that a member may keep for the peer before the mirror detaches; 64MiB at most when disk space is low";

export function addMirrorCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("mirror")
    .summary("replicate a bucket to another cluster")
    .description(
      "For operators: asynchronous replication of a bucket between two clusters, the sites. Each command talks to " +
        "one site, which -e or --profile selects.",
    )
    .examples("kv mirror add orders --to https://west.example:8443", "kv mirror ls");
  const define: Define = (name, run, all = mirrorsWhere("mirror", () => true)) => {
    const command = group.command(`${name} [BUCKET...]`).option("--all", all.doc);
    return command.run(async (output) => execute(command, { run, all }, { output, shell }));
  };
  addSetUp(define);
  addReplication(define);
  const ls = group.command("ls");
  ls.run(async (output) => execute(ls, { run: list }, { output, shell }))
    .summary("list the mirrors")
    .description(
      "Lists this site's mirrors with their role, state and lag. If there are any, it also names buckets without " +
        "a mirror, and properties that differ between the sites.",
    )
    .examples("kv mirror ls");
  addChecks(define);
  addFailover(define);
  addReapply(group.command("reapply <FILE>"), shell);
  for (const command of group.commands as readonly KvCommand[]) addTimeout(command);
}

async function execute(
  command: Command,
  { run, all }: { readonly run: Run; readonly all?: All },
  { output, shell }: Pick<MirrorContext, "output" | "shell">,
): Promise<number> {
  const flags = command.optsWithGlobals<MirrorFlags>();
  const named = [...new Set(command.args)].map(parseBucketName);
  if (all !== undefined && named.length > 0 === (flags.all === true))
    throw new CliError(EXIT.usage, "give either one or more buckets, or --all");
  await using kv = await openClient(flags, { responseBytesMax: RESPONSE_BYTES_MAX });
  const waitMs = explicitTimeout(command);
  // Where --timeout limits a wait, each request keeps the default. Otherwise a short one would fail the cancellation.
  const isWait = flags.wait === true || ["promote", "verify"].includes(command.name());
  const timeoutMs = (isWait ? undefined : flags.timeout) ?? CHANGE_MS_MAX;
  const client = new MirrorClient(kv, { timeoutMs, signal: shell.signal });
  // Only `add` has these flags.
  const senders = flags.from ?? (flags.twoWay === true ? flags.to : undefined);
  const access = { client: kv, endpoints: endpointsOf(flags), signal: shell.signal };
  if (senders !== undefined && flags.allowAnonymous !== true)
    await checkMirrorExposure(senders, access);
  const buckets = flags.all === true && all ? await all.select(client, flags) : named;
  const [isSingle, selection] = [named.length === 1, named.join(" ") || "--all"];
  const mirrors = await run({ buckets, isSingle, selection, client, output, shell, waitMs }, flags);
  if (typeof mirrors === "number") return mirrors;
  const json = (isSingle ? mirrors[0] : undefined) ?? { mirrors };
  await output.list(json, mirrors, () => showMirrors(output, mirrors));
  return EXIT.ok;
}

/** @param what completes "every" */
function mirrorsWhere(what: string, isSelected: (status: MirrorStatus) => boolean): All {
  return {
    doc: `every ${what}`,
    async select(client) {
      const selected = (await client.list()).mirrors.filter(isSelected);
      if (selected.length > 0) return selected.map(({ bucket }) => bucket);
      throw new CliError(EXIT.notFound, `this site has no ${what}`, "`kv mirror ls` lists them.");
    },
  };
}

function addSetUp(define: Define): void {
  define("add", add, {
    doc: "every bucket here that is not a target, or with --from every mirror of the peer in the matching role",
    select: bucketsToAdd,
  })
    .summary("add this site's half of a mirror")
    .description(
      "Run it with --to at the site that has the data, and then with --from at the other site, which creates the " +
        "bucket and copies it. N, quorums, read repair, durability and the quota are not copied.",
    )
    .addOption(
      new Option("--to <URL,…>", "nodes or proxies of the site that gets the copy")
        .argParser(urls)
        .conflicts(["from", "replace", "wait"]),
    )
    .option("--from <URL,…>", "nodes or proxies of the site that has the data", urls)
    .option("--two-way", "both sites accept writes (lww and siblings); give it at both")
    .option("--retained-bytes-max <SIZE>", `${RETAINED_DOC} (1GiB unless given)`, size)
    .option("--replace", "with --from: accept a bucket that has keys; it then needs a reseed")
    .option("--allow-anonymous", "copy protected keys into a cluster that serves everybody")
    .option("--wait", `with --from: ${WAIT_DOC}`)
    .examples(
      "kv mirror add orders --to https://west.example:8443",
      "kv mirror add orders --from https://east.example:8443 --wait",
      "kv mirror add --all --to https://west.example:8443",
    );
  define("set", (context, { peer, retainedBytesMax, staleReads }) => {
    if ((peer ?? retainedBytesMax ?? staleReads) === undefined)
      throw new CliError(
        EXIT.usage,
        "nothing to change",
        "Add --peer, --retained-bytes-max or --stale-reads.",
      );
    return applyToEach(context, { action: "set", peerUrls: peer, retainedBytesMax, staleReads });
  })
    .summary("change a mirror's settings")
    .description("Changes the given settings at this site.")
    .option("--peer <URL,…>", "nodes or proxies of the other site", urls)
    .option("--retained-bytes-max <SIZE>", RETAINED_DOC, size)
    .addOption(
      new Option(
        "--stale-reads <WHAT>",
        "whether this target serves reads of strong keys; a site that becomes a target refuses them",
      ).choices(["allow", "refuse"]),
    )
    .examples(
      "kv mirror set orders --retained-bytes-max 10GiB",
      "kv mirror set --all --stale-reads allow",
    );
}

function addReplication(define: Define): void {
  define("pause", (context) => applyToEach(context, { action: "pause" }))
    .summary("pause replication")
    .description(
      "Stops replication in both directions. Tombstones are kept for the peer until the mirror detaches.",
    )
    .examples("kv mirror pause orders");
  define("resume", async (context) => {
    const statuses = await applyToEach(context, { action: "resume" });
    if (statuses.some(({ state }) => state === "paused"))
      await context.output.warn("the other site has paused the mirror; resume it there");
    return statuses;
  })
    .summary("resume replication")
    .description(
      "Continues from where the mirror was paused, unless it has detached. Run it at the site that paused it.",
    )
    .examples("kv mirror resume orders");
  define("rm", async (context, flags) => {
    const { buckets, client, isSingle, output } = context;
    if (flags.yes !== true)
      throw unconfirmed(
        `this ends the replication of ${bucketsText(buckets)}, and allows writes here; a new mirror needs a full copy`,
      );
    await forEachBucket(context, (bucket) => client.remove(bucket));
    const mirrors = buckets.map((bucket) => ({ bucket, removed: true }));
    await output.list((isSingle ? mirrors[0] : undefined) ?? { mirrors }, mirrors, async () => {});
    await output.note(
      `removed the mirror of ${bucketsText(buckets)} here; the other site's half must be removed there`,
    );
    return EXIT.ok;
  })
    .summary("remove this site's half of a mirror")
    .description(
      "Ends replication. The bucket keeps its keys and becomes writable. Run it at both sites.",
    )
    .option("--yes", "confirm: a new mirror needs a full copy")
    .examples("kv mirror rm orders --yes");
}

function addChecks(define: Define): void {
  define("status", async (context, { all }) => {
    const { buckets, client, isSingle, output } = context;
    if (all === true) return list(context);
    const statuses = await client.statuses(buckets);
    if (!isSingle) return statuses;
    for (const status of statuses) await showDetails(output, status);
    return EXIT.ok;
  })
    .summary("show the details of a mirror")
    .description(
      "Shows a mirror as this site sees it, or a table of several. Exit code 3: a bucket has no mirror.",
    )
    .examples("kv mirror status orders -o json");
  define("verify", verify)
    .summary("compare all keys at both sites")
    .description(
      "Compares all keys of the two sites while clients keep writing, and lists those that still differ once the " +
        "mirror has caught up. Exit code 9: the sites differ.",
    )
    .examples("kv mirror verify orders", "kv mirror verify --all");
}

function addFailover(define: Define): void {
  define(
    "promote",
    (context, { all, cancel, force, local, yes, listAtRisk: isListing }) => {
      if (local !== undefined && all !== true)
        throw new CliError(EXIT.usage, "--local needs --all");
      if (isListing === true) return listAtRisk(context);
      if (cancel === true) return cancelPromotion(context);
      return force === true ? forcePromotion(context, yes === true) : promote(context, local);
    },
    mirrorsWhere("one-way mirror", ({ role }) => role !== "two-way"),
  )
    .summary("make this site the source")
    .description(
      "Run it at the target. The source becomes read-only, this site catches up, and the roles swap without losing " +
        "a write. Several buckets switch together, or not at all. The promotion is cancelled on Ctrl-C, or when --timeout (60 s) has passed.",
    )
    .option(
      "--force",
      "do not contact the source: recent writes may be missing, and a partitioned source stays writable",
    )
    .option("--yes", "confirm --force")
    .option(
      "--local <BUCKET,…>",
      "with --all: the source's buckets that have no mirror on purpose; any other stops a planned promotion",
      listOf,
    )
    .addOption(
      new Option(
        "--list-at-risk",
        "promote nothing, but list the keys that --force may keep without the rest of their transaction",
      ).conflicts(["yes", "cancel"]),
    )
    .addOption(new Option("--cancel", "cancel an unfinished promotion").conflicts("force"))
    .examples("kv mirror promote --all", "kv mirror promote orders --force --yes");
  define(
    "reseed",
    async (context, flags) => {
      if (flags.yes === true) return reseed(context, flags);
      const preview = await previewReseed(context);
      throw unconfirmed(
        `this replaces this site's copy of ${bucketsText(context.buckets)} with the peer's, which is unavailable here meanwhile; ${preview}`,
      );
    },
    mirrorsWhere("mirror that needs a reseed", needsReseed),
  )
    .summary("replace this site's copy with the peer's")
    .description(
      "For a diverged or detached mirror. Makes the bucket read-only here, saves every key that could be lost, and " +
        "then deletes this copy and copies the peer's. After a forced promotion, it names the transactions that were split. " +
        "Without --yes, it only counts what it would discard, for about 10 s at most.",
    )
    .requiredOption("--save <FILE>", "new file for the keys that differ")
    .option("--yes", "confirm: the bucket is unavailable here until it is copied")
    .option("--wait", WAIT_DOC)
    .examples("kv mirror reseed orders --save orders.jsonl --yes --wait");
}

function addReapply(command: KvCommand, shell: Shell): void {
  command
    .run(async (output) => {
      const flags = command.optsWithGlobals<MirrorFlags>();
      await using source = await openSource(command.args[0] ?? "", shell);
      await using kv = await openClient(flags);
      const options = { timeoutMs: flags.timeout, signal: shell.signal };
      return await reapply(source.chunks, options, { kv, output });
    })
    .summary("write a reseed's unreplicated keys")
    .description("Run it at the peer. Skips keys that have changed since the save.")
    .examples("kv mirror reapply orders.jsonl");
}

async function list({ client, output }: MirrorContext): Promise<number> {
  const [{ mirrors }, names] = await Promise.all([client.list(), client.bucketNames()]);
  await output.list({ mirrors, unmirrored: unmirroredOf(names, mirrors) }, mirrors, async () => {
    await showMirrors(output, mirrors);
    for (const note of unmirroredNotes(names, mirrors)) await output.note(note);
  });
  return EXIT.ok;
}

function applyToEach(
  context: MirrorContext,
  action: MirrorAction,
): Promise<readonly MirrorStatus[]> {
  return forEachBucket(context, (bucket) => context.client.apply(bucket, action));
}

function unconfirmed(consequence: string): CliError {
  return new CliError(EXIT.usage, consequence, "To confirm, add --yes.");
}

/** The nodes validate them. */
function urls(text: string): readonly string[] {
  return text.split(",").map((url) => url.trim());
}

function size(text: string): number {
  return flagParser(byteSize({ min: 1, max: Number.MAX_SAFE_INTEGER }))(text);
}
