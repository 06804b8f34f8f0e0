import { CliError } from "../../exit-code.ts";
import { importRows } from "../import-rows.ts";
import { LeadingSlashWarning } from "../leading-slash-warning.ts";
import { Progress } from "../progress.ts";
import type { RowClient } from "../row-client.ts";
import { RowErrors } from "../row-errors.ts";
import { RowWriter, type RowResult } from "../row-writer.ts";
import { EarlierRows } from "./earlier-rows.ts";
import { ExistingKeys } from "./existing-keys.ts";
import type { Job } from "./job.ts";
import type { Outcome } from "./report.ts";
import { RowCheck } from "./row-check.ts";
import { SeenKeys } from "./seen-keys.ts";
import { withClearExpiry, type CheckedRow } from "./unclear-expiry.ts";

/** @param occupied the buckets in which a check has found keys of the rows; undefined: none has compared them */
export async function storeRows(
  { flags, input, buckets, clock, targets, timeoutMs, output, shell }: Job,
  { client, occupied }: { client: RowClient; occupied: ReadonlySet<string> | undefined },
): Promise<Outcome> {
  const { w, durability, includeLeases, concurrency, quiet = false } = flags;
  const { signal } = shell;
  using seen = input.kind === "stream" ? await SeenKeys.open() : undefined;
  using earlier = flags.keepLast === true ? await EarlierRows.open() : undefined;
  const check = new RowCheck(flags, { buckets, clock, seen, mayBeExport: input.mayBeExport });
  const options = { existing: flags.existing, timeoutMs, occupied };
  const existing = new ExistingKeys(options, { client, earlier });
  const progress = await Progress.open({ bytes: input.bytes, verb: "import", quiet }, shell);
  const errors = new RowErrors(output, progress);
  const writer = new RowWriter(client, { w, durability, includeLeases, timeoutMs });
  const slashes = new LeadingSlashWarning();
  const write = async (row: CheckedRow): Promise<RowResult> => {
    slashes.add(row.bucket, row.key);
    const target = await targets.of(row.bucket);
    return existing.write(withClearExpiry(row, target), target, writer);
  };
  // An import that stops early leaves them open.
  await using entries = input.entries({ isCheck: false, clock });
  const tally = await importRows(
    entries,
    { write },
    {
      rowOf: check.rowOf,
      concurrency,
      signal,
      onDone: (entry) => progress.row(entry),
      onRefused: (entry, error) => errors.report(entry, error),
    },
  );
  tally.imported -= existing.kept;
  for (const conflict of existing.conflicts()) {
    tally.imported -= 1;
    tally.refuse(conflict.error);
    await errors.report(conflict, conflict.error);
  }
  progress.close();
  await errors.end();
  const { imported, expired, refused, inDoubt, stopped } = tally;
  const tried = imported + existing.kept + expired + refused + inDoubt;
  // Not even the first row could be read, so this is probably the wrong file.
  if (stopped instanceof CliError && tried === 0) throw stopped;
  if (imported > 0) await slashes.print(flags, output, signal);
  return { tally, check, existing, rowsPerSecond: progress.rowsPerSecond() };
}
