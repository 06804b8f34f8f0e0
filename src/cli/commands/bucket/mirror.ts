import { Option, type Command } from "commander";
import type { MirrorStatus } from "../../../core/mirror/status.ts";
import { MIRROR_RESPONSE_BYTES_MAX } from "../../../ports/mirrors.ts";
import { byteSize } from "../../../core/config/byte-size.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { addTimeout, CHANGE_MS_MAX, flagParser } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { MirrorClient } from "../../mirror/mirror-client.ts";
import { cancelPromotion, forcePromotion, promote } from "../../mirror/promote.ts";
import { reseed } from "../../mirror/reseed.ts";
import { showDetails, showMirrors } from "../../mirror/show.ts";
import { verify } from "../../mirror/verify.ts";
import { waitForCopy, type MirrorContext } from "../../mirror/wait.ts";
import { openClient } from "../../open-client.ts";
import { shellWord } from "../../output/quoting.ts";
import { explicitTimeout } from "../../settings/apply.ts";
import { endpointsOf, type GlobalFlags } from "../../settings/global-flags.ts";
import type { Shell } from "../../shell.ts";

type Switch = "twoWay" | "replace" | "wait" | "force" | "cancel" | "yes";

interface MirrorFlags extends GlobalFlags, Partial<Record<Switch, boolean>> {
  readonly to?: readonly string[];
  readonly from?: readonly string[];
  readonly peer?: readonly string[];
  readonly retainedBytesMax?: number;
  readonly save?: string;
  readonly timeout?: number;
}

/** @returns the exit code, or a status to print */
type Run = (context: MirrorContext, flags: MirrorFlags) => Promise<number | MirrorStatus>;
type Define = (usage: string, run: Run) => KvCommand;

/** A page of differences holds the records of both sites in base64. */
const RESPONSE_BYTES_MAX = 3 * MIRROR_RESPONSE_BYTES_MAX;
const WAIT_DOC = "wait until the copy is complete, or until --timeout (24 h) has passed";
const RETAINED_DOC = "tombstones that a member may keep for the peer before the mirror detaches";

export function addMirrorCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("mirror")
    .summary("replicate a bucket to another cluster")
    .description(
      "For operators: asynchronous replication of a bucket between two clusters, the sites. Each command talks to " +
        "one site, which -e or --profile selects.",
    )
    .examples("kv mirror add orders --to https://west.example:8443", "kv mirror ls");
  const define: Define = (usage, run) => {
    const command = group.command(usage);
    return command.run(async (output) => execute(command, run, { output, shell }));
  };
  addSetUp(define);
  addChecks(define);
  addFailover(define);
  for (const command of group.commands as readonly KvCommand[]) addTimeout(command);
}

async function execute(
  command: Command,
  run: Run,
  { output, shell }: Pick<MirrorContext, "output" | "shell">,
): Promise<number> {
  const flags = command.optsWithGlobals<MirrorFlags>();
  await using kv = await openClient(flags, { responseBytesMax: RESPONSE_BYTES_MAX });
  const waitMs = explicitTimeout(command);
  // Where --timeout limits a wait, each request keeps the default. Otherwise a short one would fail the cancellation.
  const isWait = flags.wait === true || ["promote", "verify"].includes(command.name());
  const timeoutMs = (isWait ? undefined : flags.timeout) ?? CHANGE_MS_MAX;
  const client = new MirrorClient(kv, { timeoutMs, signal: shell.signal });
  const result = await run({ bucket: command.args[0] ?? "", client, output, shell, waitMs }, flags);
  if (typeof result === "number") return result;
  await output.list(result, [result], () => showMirrors(output, [result]));
  return EXIT.ok;
}

function addSetUp(define: Define): void {
  define("add <BUCKET>", add)
    .summary("add this site's half of a mirror")
    .description(
      "Run it with --to at the site that has the data, and then with --from at the other site, which creates the " +
        "bucket and copies it.",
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
    .option("--wait", `with --from: ${WAIT_DOC}`)
    .examples(
      "kv mirror add orders --to https://west.example:8443",
      "kv mirror add orders --from https://east.example:8443 --wait",
    );
  define("set <BUCKET>", ({ bucket, client }, { peer, retainedBytesMax }) => {
    if (peer === undefined && retainedBytesMax === undefined)
      throw new CliError(EXIT.usage, "nothing to change", "Add --peer or --retained-bytes-max.");
    return client.apply(bucket, { action: "set", peerUrls: peer, retainedBytesMax });
  })
    .summary("change the peer's URLs or the retention limit")
    .description("Changes the given settings at this site. The peer must remain the same cluster.")
    .option("--peer <URL,…>", "nodes or proxies of the other site", urls)
    .option("--retained-bytes-max <SIZE>", RETAINED_DOC, size)
    .examples("kv mirror set orders --retained-bytes-max 10GiB");
  define("pause <BUCKET>", ({ bucket, client }) => client.apply(bucket, { action: "pause" }))
    .summary("pause replication")
    .description(
      "Stops replication in both directions. Tombstones are kept for the peer meanwhile.",
    )
    .examples("kv mirror pause orders");
  define("resume <BUCKET>", async ({ bucket, client, output }) => {
    const status = await client.apply(bucket, { action: "resume" });
    if (status.state === "paused")
      await output.warn("the other site has paused the mirror; resume it there");
    return status;
  })
    .summary("resume replication")
    .description("Continues from where the mirror was paused. Run it at the site that paused it.")
    .examples("kv mirror resume orders");
  define("rm <BUCKET>", async ({ bucket, client, output }, flags) => {
    confirm(
      flags,
      `this ends the replication of '${bucket}', and makes it writable here; a new mirror needs a full copy`,
    );
    await client.remove(bucket);
    if (output.forPrograms) await output.json({ bucket, removed: true });
    await output.note(
      `removed the mirror of '${bucket}' here; the other site's half must be removed there`,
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
  define("ls", async ({ client, output }) => {
    const { mirrors } = await client.list();
    await output.list({ mirrors }, mirrors, () => showMirrors(output, mirrors));
    return EXIT.ok;
  })
    .summary("list the mirrors")
    .description("Lists this site's mirrors with their role, state and lag.")
    .examples("kv mirror ls");
  define("status <BUCKET>", async ({ bucket, client, output }) => {
    await showDetails(output, await client.status(bucket));
    return EXIT.ok;
  })
    .summary("show the details of a mirror")
    .description("Shows a mirror as this site sees it. Exit code 3: the bucket has no mirror.")
    .examples("kv mirror status orders -o json");
  define("verify <BUCKET>", verify)
    .summary("compare all keys at both sites")
    .description(
      "Compares all keys while clients keep writing. Keys that differ are compared again once the mirror has caught " +
        "up, for which it waits up to --timeout (60 s). Those that have changed by then count as changing, and the " +
        "others are listed; -o json lists the first 1,000. Exit code 9: keys differ.",
    )
    .examples("kv mirror verify orders");
}

function addFailover(define: Define): void {
  define("promote <BUCKET>", (context, { cancel, force, yes }) => {
    if (cancel === true) return cancelPromotion(context);
    return force === true ? forcePromotion(context, yes === true) : promote(context);
  })
    .summary("make this site the source")
    .description(
      "Run it at the target. The source becomes read-only, this site catches up, and the roles swap without losing " +
        "a write. The promotion is cancelled on Ctrl-C, or when --timeout (60 s) has passed.",
    )
    .option(
      "--force",
      "do not contact the source: recent writes may be missing, and a partitioned source stays writable",
    )
    .option("--yes", "confirm --force")
    .addOption(new Option("--cancel", "cancel an unfinished promotion").conflicts("force"))
    .examples("kv mirror promote orders", "kv mirror promote orders --force --yes");
  define("reseed <BUCKET>", async (context, flags) => {
    confirm(
      flags,
      `this replaces this site's copy of '${context.bucket}' with the peer's; it is unavailable here meanwhile`,
    );
    const { status, saved } = await reseed(context, flags.save ?? "");
    return { ...(flags.wait === true ? await waitForCopy(context, status) : status), saved };
  })
    .summary("replace this site's copy with the peer's")
    .description(
      "For a diverged or detached mirror. Makes the bucket read-only here, saves every key that could be lost, and " +
        "then deletes this copy and copies the peer's. Each line of the file has a kind (unreplicated, conflict, " +
        "superseded, local-only or peer-only), a row for `kv import`, and the versions of both sites.",
    )
    .requiredOption("--save <FILE>", "new file for the keys that differ")
    .option("--yes", "confirm: the bucket is unavailable here until it is copied")
    .option("--wait", WAIT_DOC)
    .examples("kv mirror reseed orders --save orders.jsonl --yes --wait");
}

async function add(context: MirrorContext, flags: MirrorFlags): Promise<MirrorStatus> {
  const { bucket, client, output } = context;
  const { to, from, twoWay, replace, retainedBytesMax } = flags;
  const peerUrls = to ?? from;
  if (peerUrls === undefined) {
    const advice = "Use --to at the site that has the data, and then --from at the other.";
    throw new CliError(EXIT.usage, "--to or --from is required", advice);
  }
  if (endpointsOf(flags).some((endpoint) => peerUrls.includes(endpoint)))
    throw new CliError(
      EXIT.usage,
      "the peer's URL is an endpoint of this site; give that of the other site",
    );
  const direction = to === undefined ? "from" : "to";
  const settings = { peerUrls, twoWay, replace, retainedBytesMax };
  const status = await client.apply(bucket, { action: "add", direction, ...settings });
  if (flags.wait === true && status.state === "active" && status.problem !== null)
    throw new CliError(
      EXIT.conflict,
      `the mirror exists, but makes no progress: ${status.problem}`,
    );
  if (status.state === "waiting") {
    const own = shellWord(endpointsOf(flags).join(","));
    const command = `kv mirror add ${bucket} --from ${own}${twoWay === true ? " --two-way" : ""} --wait`;
    await output.note(
      `now run this at the other site, with URLs that its nodes can reach:\n  ${command}`,
    );
  }
  return flags.wait === true ? waitForCopy(context, status) : status;
}

function confirm({ yes }: MirrorFlags, consequence: string): void {
  if (yes !== true) throw new CliError(EXIT.usage, consequence, "To confirm, add --yes.");
}

/** The nodes validate them. */
function urls(text: string): readonly string[] {
  return text.split(",").map((url) => url.trim());
}

function size(text: string): number {
  return flagParser(byteSize({ min: 1, max: Number.MAX_SAFE_INTEGER }))(text);
}
