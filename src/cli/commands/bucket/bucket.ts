import { InvalidArgumentError, Option, type Command } from "commander";
import type { RequestOptions } from "../../../client/calls/call-options.ts";
import { hasProperty, PROPERTIES } from "../../../core/buckets/bucket-properties.ts";
import { byteSize, byteSizeText } from "../../../core/config/byte-size.ts";
import type {
  Bucket,
  BucketExpectation,
  BucketSettings,
  KvClient,
} from "../../../client/client.ts";
import { durationMsOf, exactDurationText } from "../../../core/config/duration.ts";
import { flagOf } from "../../../core/config/config.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { PLAN_CONTINUES, sentChange, withConsequence } from "../../interrupted-change.ts";
import { MirrorClient } from "../../mirror/mirror-client.ts";
import { warnIfUnmirrored } from "../../mirror/new-bucket.ts";
import { openClient } from "../../open-client.ts";
import { printPlan } from "../../plan/show.ts";
import { explicitTimeout } from "../../settings/apply.ts";
import { endpointsOf } from "../../settings/global-flags.ts";
import { addTimeout, CHANGE_MS_MAX, flagParser } from "../../key-options.ts";
import type { Output } from "../../output/output.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";
import {
  waitForPlan,
  makePlan,
  warnOfLowerN,
  type PlanContext,
  type ChangeFlags,
} from "../../plan/make.ts";
import { addBucketRestore } from "./bucket-restore.ts";
import { usageCaveats, usageCells } from "../../../health/usage-text.ts";
import { optionalColumns, USAGE_HEAD, usageIfAvailable } from "../../status/usage.ts";
import { quorumChangeNotes } from "../../../health/plans/quorum-changes.ts";
import { newestOf } from "../../../health/progress.ts";
import { queryProgress } from "../../status/wait-for-rebalance.ts";
import { warnOfGrants } from "../../users/bucket-grants.ts";

type Name = keyof typeof PROPERTIES;
const NAMES = Object.keys(PROPERTIES) as readonly Name[];

type BucketFlags = ChangeFlags & Partial<Record<Name | "history", string>>;

export function addBucketCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("bucket")
    .summary("create, list, change and remove buckets")
    .description(
      "For operators: buckets and their properties. A change needs a majority of the members. " +
        "If it fails halfway, repeat it.",
    )
    .examples("kv bucket create carts --mode siblings", "kv bucket ls");
  addPut(group, "create", shell);
  addList(group, shell);
  addShow(group, shell);
  addPut(group, "set", shell);
  addRemove(group, shell);
  addBucketRestore(group, shell);
}

function addPut(group: KvCommand, verb: "create" | "set", shell: Shell): void {
  const isNew = verb === "create";
  const command = group
    .command(`${verb} <NAME>`)
    .summary(isNew ? "create a bucket" : "change properties of a bucket")
    .description(
      isNew
        ? "Creates a bucket. Omitted properties get their built-in defaults, not those of the " +
            "bucket 'default'. --mode and --partition-segments cannot be changed later."
        : "Changes the given properties. A new n takes effect once every key has that many " +
            "copies; r and w are adjusted to it unless they are given. Until then, the present n cancels the change.",
    );
  addPropertyOptions(command, verb);
  if (!isNew) {
    command
      .option("--dry-run", "with --n: change nothing; show what each member would store and copy")
      .option(
        "--wait",
        "with --n: wait until every key has that many copies, or until --timeout has passed",
      );
  }
  addTimeout(command).examples(...(isNew ? CREATE_EXAMPLES : SET_EXAMPLES));
  command.run(async (output, name: string, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<BucketFlags>();
    const properties = propertiesFrom(flags);
    if (!isNew && Object.keys(properties).length === 0) {
      throw new CliError(EXIT.usage, "nothing to change", "`--help` lists the properties.");
    }
    if (properties.n === undefined && (flags.dryRun === true || flags.wait === true)) {
      throw new CliError(
        EXIT.usage,
        "--dry-run and --wait apply only to a change of n",
        "Add --n.",
      );
    }
    if (flags.dryRun === true) return dryResize({ name, properties }, { flags, output, shell });
    const deadline = performance.now() + (explicitTimeout(self) ?? Infinity);
    await using client = await openClient(flags);
    const options = { timeoutMs: flags.timeout ?? CHANGE_MS_MAX, signal: shell.signal };
    if (!isNew) await previewResize(client, output, { name, properties, ...options });
    const expect: BucketExpectation = isNew ? "absent" : "present";
    const bucket = await sentChange(
      client.admin.putBucket(name, properties, { expect, ...options }),
      `kv bucket show ${name}`,
    );
    const isResizing = !isNew && properties.n !== undefined && bucket.n !== properties.n;
    const until = isResizing ? `; it keeps n=${bucket.n} until n=${properties.n} is reached` : "";
    await output.note(`the cluster has the bucket '${name}'${until}`);
    await show(output, bucket);
    if (isNew) {
      await warnOfGrants(name, { client, output, ...options });
      await warnIfUnmirrored(name, new MirrorClient(client, options), output);
    }
    if (!isNew && (properties.r ?? properties.w) !== undefined)
      await noteQuorumChanges(client, { flags, output, shell }, name);
    if (isResizing) {
      const begun = await client.admin.plan(options).catch((error: unknown) => {
        throw withConsequence(error, PLAN_CONTINUES);
      });
      return await waitForPlan(client, begun, { flags, output, shell }, deadline);
    }
    return EXIT.ok;
  });
}

function addPropertyOptions(command: KvCommand, verb: "create" | "set"): void {
  const isNew = verb === "create";
  for (const name of NAMES) {
    const { doc, fixed, choices, modes, size } = PROPERTIES[name];
    const facts = [
      ...(modes === undefined ? [] : [`mode ${modes.join(" or ")}`]),
      ...(isNew ? [`${defaultOf(name)} unless given`] : []),
    ];
    const where = facts.length === 0 ? "" : ` (${facts.join("; ")})`;
    // Accepted even where it cannot change: the nodes say why, while "unknown option" would not.
    const option = new Option(`${flagOf(name)} <${size ? "SIZE" : "VALUE"}>`, `${doc}${where}`);
    // The HTTP API takes no units.
    if (size)
      option.argParser(flagParser((text) => (text === "none" ? text : `${byteSize(size)(text)}`)));
    option.hideHelp((!isNew && fixed === true && name !== "n") || name === "historySeconds");
    // For completion and help only: `choices()` would reject values that the nodes should validate.
    if (choices !== undefined) option.argChoices = [...choices];
    command.addOption(option);
  }
  command.addOption(
    new Option("--history <DURATION>", `${PROPERTIES.historySeconds.doc}; such as 90m or 7d`)
      .argParser(historySecondsText)
      .conflicts("historySeconds"),
  );
}

function addList(group: KvCommand, shell: Shell): void {
  const command = group
    .command("ls")
    .summary("list all buckets")
    .description(
      "Lists all buckets that you may use. The table includes their estimated sizes; for programs, " +
        "`kv status -o json` has them.",
    )
    .examples("kv bucket ls", "kv bucket ls -o jsonl              # one line of JSON per bucket");
  addTimeout(command);
  command.run(async (output, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<BucketFlags>();
    await using client = await openClient(flags);
    const options = { timeoutMs: flags.timeout, signal: shell.signal };
    const list = await client.admin.buckets(options);
    await output.list(list, list.buckets, async () => {
      const usage = await usageIfAvailable(client, options);
      if (usage === undefined) return output.table(HEAD, list.buckets.map(row));
      const optional = optionalColumns(usage);
      const sizes = new Map(usage.buckets.map((bucket) => [bucket.name, bucket]));
      await output.table(
        [...HEAD, ...USAGE_HEAD.slice(0, 2), ...optional.head],
        list.buckets.map((bucket) => [
          ...row(bucket),
          ...usageCells(sizes.get(bucket.name)).slice(0, 2),
          ...optional.cells(sizes.get(bucket.name)),
        ]),
      );
      for (const caveat of usageCaveats(usage)) await output.note(caveat);
    });
    await noteQuorumChanges(client, { flags, output, shell });
    return EXIT.ok;
  });
}

function addShow(group: KvCommand, shell: Shell): void {
  const command = group
    .command("show <NAME>")
    .summary("print all properties of a bucket")
    .description(
      "Prints all properties of a bucket; the table includes its estimated size. Exit code 3: there is no such bucket.",
    )
    .examples("kv bucket show default", "kv bucket show carts -o json");
  addTimeout(command);
  command.run(async (output, name: string, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<BucketFlags>();
    await using client = await openClient(flags);
    const options = { timeoutMs: flags.timeout, signal: shell.signal };
    await show(output, await client.admin.bucket(name, options));
    await noteQuorumChanges(client, { flags, output, shell }, name);
    const usage = output.forPrograms ? undefined : await usageIfAvailable(client, options);
    if (usage === undefined) return EXIT.ok;
    await output.data("\n");
    const [size, optional] = [
      usage.buckets.find((one) => one.name === name),
      optionalColumns(usage),
    ];
    await output.table(
      [...USAGE_HEAD, ...optional.head],
      [[...usageCells(size), ...optional.cells(size)]],
    );
    for (const caveat of usageCaveats(usage)) await output.note(caveat);
    return EXIT.ok;
  });
}

function addRemove(group: KvCommand, shell: Shell): void {
  const command = group
    .command("rm <NAME>")
    .summary("permanently remove a bucket and all its keys")
    .description(
      "Permanently removes a bucket and all its keys, unless it is in a user's --buckets. To empty a bucket and keep it, use `kv del --all`.",
    )
    .option("--yes", "confirm: this cannot be undone")
    .examples("kv bucket rm sessions --yes");
  addTimeout(command);
  command.run(async (output, name: string, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<BucketFlags & { readonly yes?: boolean }>();
    if (flags.yes !== true) {
      throw new CliError(
        EXIT.usage,
        `this permanently removes bucket '${name}' and all its keys`,
        "To confirm, add --yes.",
      );
    }
    await using client = await openClient(flags);
    const options = { timeoutMs: flags.timeout ?? CHANGE_MS_MAX, signal: shell.signal };
    await sentChange(client.admin.removeBucket(name, options), "kv bucket ls");
    if (output.forPrograms) await output.json({ name, removed: true });
    await output.note(`the cluster has removed the bucket '${name}'`);
    return EXIT.ok;
  });
}

/** Reports the changes of R and W that are in progress: of the bucket `only`, or else of all. */
async function noteQuorumChanges(
  client: KvClient,
  { flags, output, shell }: PlanContext,
  only?: string,
): Promise<void> {
  if (output.forPrograms) return;
  const statuses = await queryProgress(client, endpointsOf(flags), shell.signal);
  for (const [name, note] of quorumChangeNotes(statuses, newestOf(statuses)))
    if (name === (only ?? name)) await output.note(note);
}

/** Converts the flags to their JSON types. The nodes validate the values. */
function propertiesFrom(flags: BucketFlags): BucketSettings {
  const properties = NAMES.flatMap((name): [string, unknown][] => {
    const text = name === "historySeconds" ? (flags.history ?? flags[name]) : flags[name];
    if (text === undefined) return [];
    if (text === "none") return [[name, null]];
    const isNumber = PROPERTIES[name].json === "number" && /^-?\d+(\.\d+)?$/.test(text);
    return [[name, isNumber ? Number(text) : text]];
  });
  return Object.fromEntries(properties) as BucketSettings;
}

function historySecondsText(text: string): string {
  if (text === "none") return text;
  const ms = durationMsOf(text);
  if (ms !== undefined) return String(Math.ceil(ms / 1_000));
  throw new InvalidArgumentError(
    "It must be a duration with its unit, such as 90m, 12h or 7d, or none.",
  );
}

const HEAD =
  "BUCKET|MODE|N|R|W|DURABILITY|READ REPAIR|TTL|VALUE MAX|CHANGES|HISTORY|PARTITION SEGMENTS".split(
    "|",
  );

function row(bucket: Bucket): readonly string[] {
  const { name, mode, n, r, w, durability, readRepair, ttlSeconds, valueBytesMax } = bucket;
  const ttl = ttlSeconds === null ? "-" : `${ttlSeconds} s`;
  const chosen = Object.entries({ r, w, durability, readRepair }).map(([property, value]) =>
    hasProperty(mode, property as Name) ? String(value) : "-",
  );
  const segments = String(bucket.partitionSegments ?? "-");
  return [
    name,
    mode,
    `${n}`,
    ...chosen,
    ttl,
    byteSizeText(valueBytesMax),
    bucket.changes,
    bucket.historySeconds ? exactDurationText(1_000 * bucket.historySeconds) : "-",
    segments,
  ];
}

async function show(output: Output, bucket: Bucket): Promise<void> {
  if (output.forPrograms) return output.json(bucket);
  // A node omits a quota that is not set.
  const shown = NAMES.filter((name) => name in bucket && hasProperty(bucket.mode, name));
  await output.table(
    ["PROPERTY", "VALUE", ""],
    shown.map((name) => [name, String(bucket[name] ?? "none"), PROPERTIES[name].doc]),
  );
}

const CREATE_EXAMPLES = [
  "kv bucket create carts --mode siblings     # keeps concurrent writes side by side",
  "kv bucket create locks --mode strong       # linearizable, with conditional writes",
  "kv bucket create orders --partition-segments 2  # keys under user/42/ share their replicas",
  "kv bucket create sessions --ttl-seconds 3600 --read-repair background",
];
const SET_EXAMPLES = [
  "kv bucket set sessions --ttl-seconds 7200",
  "kv bucket set carts --r 1 --w 3            # switches once that is safe",
  "kv bucket set logs --quota-bytes 10GB",
  "kv bucket set config --history 7d          # keeps earlier versions, for kv rollback",
  "kv bucket set carts --n 5 --dry-run        # shows what that moves",
  "kv bucket set sessions --ttl-seconds none  # what is written from now on does not expire",
];

/** The default as text, for a cluster with enough members. */
function defaultOf(name: Name): string {
  if (name === "r" || name === "w") return "a majority of n";
  const value = PROPERTIES[name].default({
    members: Infinity,
    n: 0,
    mode: PROPERTIES[name].modes?.[0],
  });
  if (value === undefined) return "none";
  return PROPERTIES[name].size ? byteSizeText(Number(value)) : String(value);
}

interface Resized {
  readonly name: string;
  readonly properties: BucketSettings;
}

/** Shows what another N of a bucket would move, and changes nothing. @returns the exit code */
function dryResize({ name, properties }: Resized, context: PlanContext): Promise<number> {
  return makePlan({ sizes: sizesOf(name, properties) }, context);
}

/** Shows what a change of N will move. */
async function previewResize(
  client: KvClient,
  output: Output,
  { name, properties, ...options }: Resized & RequestOptions,
): Promise<void> {
  if (properties.n === undefined || output.forPrograms) return;
  const { plan } = await client.admin.makePlan(
    { sizes: sizesOf(name, properties), dryRun: true },
    options,
  );
  await printPlan(output, plan);
  if (plan !== null) await output.data("\n");
  await warnOfLowerN(client, output, { plan, ...options });
}

function sizesOf(name: string, { n = Number.NaN, r, w }: BucketSettings) {
  return { [name]: { n, ...(r !== undefined && { r }), ...(w !== undefined && { w }) } };
}
