import type { Bucket } from "../../../client/calls/bucket-calls.ts";
import { hasCode } from "../../../core/errors.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { openClient } from "../../open-client.ts";
import { errorLine, type Output, type Terminal } from "../../output/output.ts";
import type { EndpointFlags } from "../../settings/global-flags.ts";
import type { ImportTally } from "../import-rows.ts";
import type { BucketDemands, RowCheck } from "./row-check.ts";

/** A preview also works without a cluster, and a proxy or a user's rights may hide buckets. */
const LOOKUP_MS = 2_000;

/**
 * Says which buckets give rows their default TTL.
 * @returns the error for a bucket that does not exist, or that would refuse rows
 */
export async function reportBuckets(
  { demands }: RowCheck,
  flags: EndpointFlags & { readonly dryRun?: boolean },
  { output, shell: { signal } }: Terminal,
): Promise<Error | undefined> {
  await using client = await openClient(flags);
  const lookups = [...demands].map(async ([name, demand]): Promise<Error | undefined> => {
    const rows = demand.inheriting;
    const subject = `rows without an expiry in bucket '${name}': ${rows}`;
    try {
      const bucket = await client.admin.bucket(name, { timeoutMs: LOOKUP_MS, signal });
      const { ttlSeconds } = bucket;
      if (rows > 0 && typeof ttlSeconds === "number")
        await output.note(`${subject}; they get its default TTL of ${ttlSeconds} s`);
      return unfitError(bucket, demand);
    } catch (error) {
      if (hasCode(error, "bucket-not-found")) return error;
      if (rows > 0 && flags.dryRun === true)
        await output.note(`${subject}; no node told whether it has a default TTL for them`);
    }
    return undefined;
  });
  return (await Promise.all(lookups)).find((error) => error !== undefined);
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
  readonly rowsPerSecond: number;
  /** The check has refused rows, so none is written. */
  readonly isRejected?: boolean;
}

export async function reportOutcome(
  { tally, check, rowsPerSecond, isRejected }: Outcome,
  { dryRun, output }: { readonly dryRun: boolean; readonly output: Output },
): Promise<void> {
  const { imported, retried, expired, refused, inDoubt, stopped } = tally;
  const { expiring, live, repeated } = check;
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
  for (const [kind, rows] of check.skipped) await output.note(`skipped as ${kind}: ${rows}`);
  const skipped = check.skipped.values().reduce((sum, rows) => sum + rows, 0);
  const ifAny = (counts: Record<string, number>) => Object.entries(counts).filter(([, n]) => n > 0);
  const others = ifAny({ expired, repeated, skipped }).map(([name, n]) => `, ${name} ${n}`);
  if (output.forPrograms) {
    const counts = dryRun ? { dryRun, rows: imported } : { imported, retried, rowsPerSecond };
    const extra = Object.fromEntries(ifAny({ expiring, repeated, skipped }));
    const complete = stopped === undefined && !isRejected;
    await output.json({ ...counts, refused, expired, ...extra, complete });
  } else if (dryRun) {
    await output.data(`would import ${imported}, refused ${refused}${others.join("")}\n`);
  } else {
    const counts = `imported ${imported}, retried ${retried}, refused ${refused}${others.join("")}`;
    await output.data(`${counts}, ${rowsPerSecond} rows/s\n`);
  }
}
