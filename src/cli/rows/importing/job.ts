import type { WriteFlags } from "../../key-options.ts";
import type { Terminal } from "../../output/output.ts";
import type { Concurrency } from "../concurrency.ts";
import type { NodeClock } from "../node-clock.ts";
import type { Choice } from "../reading/reading.ts";
import type { RowBuckets } from "../row-buckets.ts";
import type { Existing } from "../row-writer.ts";
import type { Input } from "./input.ts";
import type { RedisCertificateFlags } from "./redis-certificate.ts";
import type { CheckFlags } from "./row-check.ts";
import type { Targets } from "./targets.ts";

export interface ImportFlags extends WriteFlags, Choice, CheckFlags, RedisCertificateFlags {
  readonly concurrency: Concurrency;
  readonly dryRun?: boolean;
  readonly existing?: Existing;
  readonly includeLeases?: boolean;
  readonly keepBuckets?: boolean;
}

/** What the two passes of an import share. */
export interface Job extends Terminal {
  readonly flags: ImportFlags;
  readonly input: Input;
  readonly buckets: RowBuckets;
  readonly clock: NodeClock;
  readonly targets: Targets;
  /** For each read or write of a row. */
  readonly timeoutMs: number;
}
