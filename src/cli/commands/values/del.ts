import { Option, type Command } from "commander";
import { hasCode } from "../../../core/errors.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { openClient } from "../../open-client.ts";
import { keyName } from "../../output/json-bytes.ts";
import {
  addKeyArgument,
  addSingleWriteOptions,
  givenOnce,
  keyOf,
  quorum,
} from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";
import { reportWritten, withWriteId } from "../../output/written.ts";
import { deleteMany, type DelFlags } from "./del-many.ts";
import { withoutUndefined } from "../../../client/arguments.ts";

const DESCRIPTION = `Deletes a key, and succeeds even if it has no value. In a siblings bucket it
reads the key and deletes those values, unless you give --causal-context.

--prefix, --start, --end and --all delete many keys, but keep held locks. Only
kv rollback, in a bucket with a history, or kv backup restore --prefix can undo
this, so preview it with --dry-run. It is not atomic: after an error, run it
again.`;

const OF_ONE_KEY = ["writeId", "ifMatch", "causalContext"];

export function addDel(program: KvCommand, shell: Shell): void {
  const command = program
    .command("del")
    .summary("delete a key, or all keys in a prefix, range or bucket")
    .description(DESCRIPTION);
  addSingleWriteOptions(addKeyArgument(command, "[KEY]"));
  for (const option of [
    new Option("--prefix <TEXT>", "delete all keys that begin with this text"),
    new Option("--start <KEY>", "delete all keys from this one up, inclusive"),
    new Option("--end <KEY>", "delete all keys below this one"),
    new Option("--all", "delete all keys of the bucket").conflicts(["prefix", "start", "end"]),
  ]) {
    if (option.required) option.argParser(givenOnce);
    command.addOption(option.conflicts(OF_ONE_KEY));
  }
  command
    .option("--dry-run", "for many keys: delete nothing, and count them")
    .option("--include-leases", "for many keys: also those of put --lease, but not of kv lock")
    .option("--yes", "for many keys: confirm; only a history or a backup can undo this")
    .option(
      "-r <COUNT>",
      "for many keys, except in strong buckets: replicas to list (default: max(r, n - w + 1); if unknown, all or else a majority)",
      quorum,
    )
    .examples(
      "kv del greeting",
      "kv del greeting -w all",
      "kv del job-7 -b locks --if-match 107tdfeu0hs-170rg8p   # only if the key still has the ETag from `kv put -o json`",
      "kv del --prefix user/42/ --dry-run",
      "kv del --start log/2025 --end log/2026 --yes",
      "kv del --all -b sessions --yes             # empties the bucket, and keeps its properties",
    );
  command.run(async (output, text: string | undefined, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<DelFlags>();
    checkForm(text, flags);
    if (text === undefined) return deleteMany(self, { output, shell });
    const key = keyOf(text, flags.keyEncoding);
    const { bucket, w, durability, causalContext: context, ifMatch, timeout } = flags;
    await using client = await openClient(flags);
    const limits = { timeoutMs: timeout, signal: shell.signal };
    const options = withoutUndefined({ bucket, w, durability, context, ifMatch, ...limits });
    const written = await withWriteId(flags, async (idempotency) => {
      try {
        return await client.delete(key, { ...options, ...idempotency });
      } catch (error) {
        if (!hasCode(error, "context-required")) throw error;
        // Only a siblings bucket asks for this, so the other modes need no read.
        const seen = withoutUndefined({
          context: (await client.get(key, { bucket, ...limits })).context,
        });
        const isRetry = idempotency.isRetry || error.outcome === "unknown";
        return await client.delete(key, { ...options, ...idempotency, ...seen, isRetry });
      }
    });
    const { removed } = written;
    const note = removed === false ? `${keyName(key)} had no value` : `deleted ${keyName(key)}`;
    await reportWritten(output, { bucket, key, written, note, fields: { removed } });
    return EXIT.ok;
  });
}

/** @throws CliError unless the command line names either one key or many */
function checkForm(key: string | undefined, flags: DelFlags): void {
  const { prefix, start, end, all, dryRun, yes, r, includeLeases } = flags;
  const many = "--prefix, --start, --end or --all";
  const isMany = (prefix ?? start ?? end ?? all) !== undefined;
  if (isMany === (key !== undefined)) {
    const advice = isMany ? "To name the bucket, use -b." : undefined;
    throw new CliError(EXIT.usage, `give either a KEY, or ${many}`, advice);
  }
  if (!isMany && (dryRun ?? yes ?? r ?? includeLeases) !== undefined) {
    throw new CliError(
      EXIT.usage,
      `--include-leases, --dry-run, --yes and -r need ${many} instead of a KEY`,
    );
  }
}
