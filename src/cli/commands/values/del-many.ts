import type { Command } from "commander";
import type { QuorumChoice } from "../../../client/calls/call-options.ts";
import type { DeletePrefixProgress } from "../../../client/client.ts";
import { compareBytes } from "../../../core/encoding/bytes.ts";
import { hasCode, KvError } from "../../../core/errors.ts";
import { CliError, EXIT, exitCodeOf } from "../../exit-code.ts";
import { isOption, keyOf, type WriteFlags } from "../../key-options.ts";
import { openClient } from "../../open-client.ts";
import { keyName } from "../../output/json-bytes.ts";
import type { Output, Terminal } from "../../output/output.ts";
import { Progress } from "../../rows/progress.ts";
import { RETRY_OPTIONS, ROW_TIMEOUT_MS } from "../../rows/row-client.ts";
import { bulkTimeout } from "../../settings/apply.ts";

export interface DelFlags extends WriteFlags {
  readonly prefix?: string;
  readonly start?: string;
  readonly end?: string;
  readonly all?: boolean;
  readonly dryRun?: boolean;
  readonly includeLeases?: boolean;
  readonly yes?: boolean;
  readonly r?: QuorumChoice;
}

type Selection = Readonly<Record<"prefix" | "start" | "end", Uint8Array | undefined>>;

/** `kv del` with `--prefix`, `--start`, `--end` or `--all`. */
export async function deleteMany(command: Command, { output, shell }: Terminal): Promise<number> {
  const flags = command.optsWithGlobals<DelFlags>();
  const { bucket, all, dryRun = false, includeLeases, r, w, durability } = flags;
  const selection = selectionOf(command);
  const subject = `${describe(selection)} in bucket '${bucket}'`;
  if (!dryRun && flags.yes !== true) {
    const advice = "To count them first, add --dry-run. To confirm, add --yes.";
    throw new CliError(EXIT.usage, `this permanently deletes ${subject}`, advice);
  }
  await using client = await openClient(flags, RETRY_OPTIONS);
  const verb = dryRun ? "count" : "delete";
  const quiet = flags.quiet === true;
  const progress = await Progress.open({ bytes: "rows only", verb, unit: "keys", quiet }, shell);
  let totals = { deleted: 0, leasesKept: 0, degraded: false, failed: 0, unknown: 0 };
  const onProgress = (latest: DeletePrefixProgress): void => {
    progress.row({ end: 0, rows: latest.deleted - totals.deleted });
    totals = latest;
  };
  const { prefix = "", start, end } = selection;
  const limits = { timeoutMs: bulkTimeout(command, ROW_TIMEOUT_MS), signal: shell.signal };
  const range = { ...(start && { start }), ...(end && { end }) };
  const options = { bucket, ...range, all, dryRun, r, w, durability, onProgress, ...limits };
  const stopped = await client.deletePrefix(prefix, { ...options, includeLeases }).then(
    () => undefined,
    (error: unknown) => error,
  );
  progress.close();
  const { deleted, failed, unknown } = totals;
  if (stopped !== undefined && deleted + failed + unknown === 0) {
    await adviseQuorum(stopped, flags, output);
    throw stopped;
  }
  const keysPerSecond = progress.rowsPerSecond();
  const complete = stopped === undefined;
  if (output.forPrograms) await output.json({ bucket, dryRun, ...totals, keysPerSecond, complete });
  else if (dryRun) await output.data(`would delete ${deleted}${complete ? "" : " or more"}\n`);
  else {
    const failures = complete ? "" : `, failed ${failed}, unknown ${unknown}`;
    await output.data(`deleted ${deleted}${failures}, ${keysPerSecond} keys/s\n`);
  }
  await explain(totals, flags, output);
  if (complete && deleted === 0 && /[*?]/.test(flags.prefix ?? ""))
    await output.note("a prefix has no wildcards: * and ? match only themselves");
  if (complete) return EXIT.ok;
  // The totals above say what happened to the keys, so the error need only name the cause.
  const cause = stopped instanceof KvError && !dryRun ? withoutWriteId(stopped.cause) : stopped;
  await adviseQuorum(cause, flags, output);
  await output.error(cause);
  const when = cause instanceof KvError ? "once that is resolved, " : "";
  if (!dryRun) await output.warn(`keys may be left: ${when}run the command again to delete them`);
  return cause instanceof KvError && unknown > 0 ? EXIT.unknown : exitCodeOf(cause);
}

/** @throws CliError if a mistake on the command line could select more keys than intended */
function selectionOf(command: Command): Selection {
  const flags = command.optsWithGlobals<DelFlags>();
  const [prefix, start, end] = (["prefix", "start", "end"] as const).map((name) => {
    const text = flags[name];
    if (text === undefined) return undefined;
    if (text === "") {
      const advice = "To delete every key of the bucket, use --all instead.";
      throw new CliError(EXIT.usage, `--${name} is empty`, advice);
    }
    // With an empty variable, `--start $FROM --dry-run --yes` would delete from the key '--dry-run' on.
    if (isOption(text, command)) {
      const advice = `If ${text} is meant as a key, write it with --key-encoding base64url.`;
      throw new CliError(EXIT.usage, `--${name} has no value: ${text} is an option`, advice);
    }
    return keyOf(text, flags.keyEncoding);
  });
  if (start !== undefined && end !== undefined && compareBytes(start, end) > 0) {
    throw new CliError(EXIT.usage, `--start ${keyName(start)} is after --end ${keyName(end)}`);
  }
  return { prefix, start, end };
}

function describe({ prefix, start, end }: Selection): string {
  const limits = [
    ...(prefix === undefined ? [] : [`with the prefix ${keyName(prefix)}`]),
    ...(start === undefined ? [] : [`from ${keyName(start)} up`]),
    ...(end === undefined ? [] : [`below ${keyName(end)}`]),
  ];
  return `all keys ${limits.join(" and ")}`.trimEnd();
}

async function explain(
  { leasesKept, degraded, unknown }: DeletePrefixProgress,
  { includeLeases }: DelFlags,
  output: Output,
): Promise<void> {
  if (leasesKept > 0) {
    const advice = includeLeases
      ? ""
      : ", and --include-leases deletes those of put --lease or wait";
    await output.warn(
      `held locks and other leases are kept: ${leasesKept}; they end when their holders stop${advice}`,
    );
  }
  if (degraded) {
    await output.warn(
      "only a majority of the replicas was listed; if the bucket's w is below a majority, repeat this when all nodes are up",
    );
  }
  if (unknown > 0) await output.warn(`deletes that may or may not be applied: ${unknown}`);
}

/** Explains why the listing fails although reads of the bucket may work. */
async function adviseQuorum(error: unknown, { r }: DelFlags, output: Output): Promise<void> {
  if (r !== undefined || !hasCode(error, "read-unavailable", "read-timeout")) return;
  await output.note(
    "to find every key, the listing needs max(r, n - w + 1) replicas; unless the bucket is strong, -r lowers that, and may miss keys",
  );
}

/** The advice to repeat one write by its id does not apply here. */
function withoutWriteId(error: unknown): unknown {
  if (!(error instanceof KvError)) return error;
  const { writeId: _ofOneKey, ...data } = error.data;
  return new KvError(error.code, error.message, data);
}
