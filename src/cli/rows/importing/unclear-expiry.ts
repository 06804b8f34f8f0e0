import type { Entry } from "../reading/entry.ts";
import type { BucketRow } from "../row-writer.ts";
import { malformed, withExplicitExpiries } from "../row.ts";
import type { Target } from "./targets.ts";

/** A row that has passed the check. */
export interface CheckedRow extends BucketRow {
  readonly entry: Entry;
  /**
   * It names its bucket and lacks an expiry field. That is how exports up to 0.11.0 have a permanent value, but a row
   * from another program means the bucket's default TTL by it.
   */
  readonly isExpiryUnclear: boolean;
}

/**
 * Where a proxy hides the bucket's default TTL, the values become permanent, which loses nothing.
 * @throws CliError if the two meanings differ in this bucket
 */
export function withClearExpiry(row: CheckedRow, { properties }: Target): CheckedRow {
  if (!row.isExpiryUnclear) return row;
  if (properties === undefined) return withExplicitExpiries(row);
  if (typeof properties.ttlSeconds !== "number") return row;
  throw malformed(
    `the row has no expiry field, like a permanent value in an export of kv 0.11.0 or earlier, but bucket '${row.bucket}' has a default TTL of ${properties.ttlSeconds} s`,
    "Add --missing-ttl none to store such values without an expiry, or --missing-ttl default to give them the bucket's TTL.",
  );
}
