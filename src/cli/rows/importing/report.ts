import type { Bucket } from "../../../client/calls/bucket-calls.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { errorLine, type Output } from "../../output/output.ts";
import type { ImportTally } from "../import-rows.ts";
import type { ExistingKeys } from "./existing-keys.ts";
import type { BucketDemands, RowCheck } from "./row-check.ts";
import type { Targets } from "./targets.ts";

/**
 * Says which buckets give rows their default TTL.
 * @returns the error for a bucket that does not exist, or that would refuse rows
 */
export async function reportBuckets(
  { demands }: RowCheck,
  { targets, dryRun, output }: { targets: Targets; dryRun: boolean; output: Output },
): Promise<Error | undefined> {
  let unfit: Error | undefined;
  for (const [name, demand] of demands) {
    const { properties, notFound } = await targets.of(name);
    const { inheriting, unclear } = demand;
    const subject = (rows: number): string => `rows without an expiry in bucket '${name}': ${rows}`;
    unfit ??= notFound ?? (properties && unfitError(properties, demand));
    if (inheriting > 0 && typeof properties?.ttlSeconds === "number")
      await output.note(
        `${subject(inheriting)}; they get its default TTL of ${properties.ttlSeconds} s`,
      );
    if ((properties ?? notFound) !== undefined) continue;
    if (inheriting > 0 && dryRun)
      await output.note(
        `${subject(inheriting)}; no node told whether it has a default TTL for them`,
      );
    if (unclear > 0) {
      await output.note(
        `${subject(unclear)}; they never expire, as in an old export, unless you add --missing-ttl default`,
      );
    }
  }
  return unfit;
}

function unfitError(
  bucket: Bucket,
  { valueBytesMax, siblingsMax }: BucketDemands,
): CliError | undefined {
  const { name, mode } = bucket;
  if (valueBytesMax > bucket.valueBytesMax) {
    const detail = `a value has ${valueBytesMax} bytes, but bucket '${name}' allows ${bucket.valueBytesMax}`;
    return new CliError(EXIT.usage, detail, "Raise its valueBytesMax, or choose another bucket.");
  }
  const kept = mode === "siblings" ? bucket.siblingsMax : 1;
  if (siblingsMax <= kept) return undefined;
  const detail = `a row has ${siblingsMax} siblings, but bucket '${name}' keeps ${kept}`;
  return new CliError(
    EXIT.conflict,
    detail,
    "Choose a bucket of the mode siblings, with a sufficient siblingsMax.",
  );
}

export interface Outcome {
  readonly tally: ImportTally;
  readonly check: RowCheck;
  readonly existing: Pick<ExistingKeys, "kept" | "replaced"> | undefined;
  readonly rowsPerSecond: number;
  /** The check has refused rows, so none is written. */
  readonly isRejected?: boolean;
}

export async function reportOutcome(
  { tally, check, existing, rowsPerSecond, isRejected }: Outcome,
  { dryRun, output }: { readonly dryRun: boolean; readonly output: Output },
): Promise<void> {
  const { imported, retried, expired, refused, inDoubt, stopped } = tally;
  const { expiring, live, repeated } = check;
  const { kept = 0, replaced = 0 } = existing ?? {};
  if (stopped !== undefined) {
    const cut = inDoubt > 0 ? `rows in flight (${inDoubt}) may or may not be stored, ` : "";
    await output.warn(
      `stopped before the end: ${errorLine(stopped)}; ${cut}the remaining rows were not tried`,
    );
  }
  if (stopped instanceof CliError && stopped.advice !== undefined)
    await output.note(stopped.advice);
  if (imported > 0 && expiring > 0)
    await output.note(`rows that will expire: ${expiring} of ${live}`);
  if (replaced > 0) await output.note(`rows that would replace another value: ${replaced}`);
  for (const [kind, rows] of check.skipped) await output.note(`skipped as ${kind}: ${rows}`);
  const skipped = check.skipped.values().reduce((sum, rows) => sum + rows, 0);
  const ifAny = (counts: Record<string, number>) => Object.entries(counts).filter(([, n]) => n > 0);
  const others = ifAny({ kept, expired, repeated, skipped }).map(([name, n]) => `, ${name} ${n}`);
  if (output.forPrograms) {
    const counts = dryRun ? { dryRun, rows: imported } : { imported, retried, rowsPerSecond };
    const extra = Object.fromEntries(ifAny({ kept, replaced, expiring, repeated, skipped }));
    const complete = stopped === undefined && !isRejected;
    await output.json({ ...counts, refused, expired, ...extra, complete });
  } else if (dryRun) {
    await output.data(`would import ${imported}, refused ${refused}${others.join("")}\n`);
  } else {
    const counts = `imported ${imported}, retried ${retried}, refused ${refused}${others.join("")}`;
    await output.data(`${counts}, ${rowsPerSecond} rows/s\n`);
  }
}
