import type { Command } from "commander";
import { hasCode } from "../../../core/errors.ts";
import { CliError, EXIT, exitCodeOf } from "../../exit-code.ts";
import {
  addScope,
  momentOption,
  scopeOf,
  scopeText,
  type ScopeFlags,
} from "../../history/options.ts";
import { rollBack, type RollbackEnd } from "../../history/roll-back.ts";
import { RollbackReport, type Totals } from "../../history/rollback-report.ts";
import { givenOnce, isOption } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Output } from "../../output/output.ts";
import { ADAPTIVE } from "../../rows/concurrency.ts";
import { ROW_TIMEOUT_MS, RowClient } from "../../rows/row-client.ts";
import { bulkTimeout } from "../../settings/apply.ts";
import type { Shell } from "../../shell.ts";

interface RollbackFlags extends ScopeFlags {
  readonly to: string;
  readonly by?: string;
  readonly dryRun?: boolean;
}

const DESCRIPTION = `Puts keys back as they were at a time: restores what was changed or deleted since, and deletes what was created. It writes only what differs, as new versions, so you can repeat it and undo it. It is not atomic. It keeps held locks, and a key that is written while it runs.

Exit code 0: all keys are as they were. 9: some are not, and are listed as conflict or failed. 3: the user of --by has written none of them.`;

export function addRollback(program: KvCommand, shell: Shell): void {
  const command = program
    .command("rollback")
    .summary("put a key or a prefix back as it was at a time")
    .description(DESCRIPTION);
  addScope(command)
    .addOption(momentOption("--to", "the time to return to").makeOptionMandatory())
    .option(
      "--by <USER>",
      "undo only this user's writes; a key that another has written after them is a conflict",
      givenOnce,
    )
    .option("--dry-run", "write nothing, and show each difference")
    .examples(
      'kv rollback --prefix app/ -b config --to "10m ago" --dry-run',
      'kv rollback --prefix app/ -b config --to "10m ago" --by deploy',
      'kv rollback app/limit -b config --to "1h ago"',
    );
  command.run(async (output, key: string | undefined, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<RollbackFlags>();
    const { bucket, by, dryRun = false, to } = flags;
    const scope = scopeOf(key, self);
    if (by !== undefined && (by === "" || isOption(by, self)))
      throw new CliError(EXIT.usage, "--by has no value: give the name of a user");
    const { signal } = shell;
    await using client = await RowClient.open(flags, { concurrency: ADAPTIVE, signal });
    const report = new RollbackReport({ dryRun }, output);
    const timeoutMs = bulkTimeout(self, ROW_TIMEOUT_MS);
    const request = { bucket, scope, to, by, dryRun, timeoutMs, signal };
    const end = await rollBack(request, client, (result) => report.add(result));
    const { totals } = report;
    const exitCode = exitCodeAfter(end, totals, by);
    const { undoTo } = end;
    await report.end({ bucket, to: end.to, undoTo, complete: exitCode === EXIT.ok });
    const subject = scopeText(scope, bucket);
    if (exitCode === EXIT.notFound && end.stoppedBy === undefined) {
      const others = end.users.size === 0 ? "" : `; these users have: ${[...end.users].join(", ")}`;
      await output.warn(`'${by}' has not written ${subject} since ${end.to}${others}`);
    } else if (exitCode !== EXIT.ok) await explainRest(end, totals, output);
    else if (Object.values(totals).every((count) => count === 0))
      await output.note(`no write of ${subject} since ${end.to}`);
    else if (dryRun) await output.note(`to apply this, use --to ${end.to} without --dry-run`);
    if (totals.restored + totals.deleted === 0 && /[*?]/.test(flags.prefix ?? ""))
      await output.note("a prefix has no wildcards: * and ? match only themselves");
    if (undoTo !== undefined) {
      const without = by === undefined ? "" : ", and with your own user after --by";
      await output.note(`to undo this rollback, run it with --to ${undoTo}${without}`);
    }
    return exitCode;
  });
}

function exitCodeAfter(
  { stoppedBy, users }: RollbackEnd,
  { conflicts, failed }: Totals,
  by: string | undefined,
): number {
  if (stoppedBy !== undefined) return exitCodeOf(stoppedBy);
  if (conflicts + failed > 0) return EXIT.checkFailed;
  // A mistyped name must not look like a rollback that had nothing left to do.
  return by === undefined || users.has(by) ? EXIT.ok : EXIT.notFound;
}

async function explainRest(
  { stoppedBy, to }: RollbackEnd,
  { conflicts, failed }: Totals,
  output: Output,
): Promise<void> {
  if (stoppedBy !== undefined) await output.error(stoppedBy);
  if (hasCode(stoppedBy, "history-not-covered")) {
    await output.warn(`the rollback is incomplete: the history no longer covers ${to}`);
  } else if (stoppedBy !== undefined || failed > 0) {
    await output.warn(`the rollback is incomplete: fix the cause, and repeat it with --to ${to}`);
  }
  if (conflicts > 0) {
    await output.warn(
      `keys in conflict are left as they are: ${conflicts}; to overwrite one, roll back that KEY with --to ${to}, and without --by`,
    );
  }
}
