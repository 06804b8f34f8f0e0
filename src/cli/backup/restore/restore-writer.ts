import { contentsOf, type ReadResult } from "../../../client/responses/reading.ts";
import { equalBytes } from "../../../core/encoding/bytes.ts";
import { hasCode } from "../../../core/errors.ts";
import { ROW_TIMEOUT_MS, type RowClient } from "../../rows/row-client.ts";
import {
  unexpiredOf,
  RowWriter,
  type BucketRow,
  type Existing,
  type Guard,
  type RowResult,
} from "../../rows/row-writer.ts";
import { withExplicitExpiries } from "../../rows/row.ts";
import type { BucketPlan } from "./restore-buckets.ts";
import { showsLease } from "../../../client/prefix/spare-leases.ts";

/** What a restore would do with a key. */
export type Effect = "restored" | "replaced" | "kept" | "expired";

export interface RestoreChoices {
  readonly existing: Existing;
  readonly includeLeases?: boolean | undefined;
}

export class RestoreWriter {
  kept = 0;
  /** Keys that were skipped because they are a lease, in the backup or in the cluster. */
  leases = 0;
  readonly #client: RowClient;
  readonly #writer: RowWriter;
  readonly #plan: BucketPlan;
  readonly #choices: RestoreChoices;
  readonly #lww: Guard;

  constructor(client: RowClient, plan: BucketPlan, choices: RestoreChoices, lww: Guard) {
    const { includeLeases } = choices;
    const newWriteId = (): string => plan.provenance.newWriteId();
    this.#client = client;
    this.#writer = new RowWriter(client, { timeoutMs: ROW_TIMEOUT_MS, includeLeases, newWriteId });
    this.#plan = plan;
    this.#choices = choices;
    this.#lww = lww;
  }

  async write(stored: BucketRow): Promise<RowResult> {
    const { existing } = this.#choices;
    const row = withExplicitExpiries(stored);
    if (this.#isSkippedLease(row)) {
      this.leases += 1;
      return { retried: false, expired: true };
    }
    try {
      if (existing === "replace") return await this.#writer.write(row);
      return await (this.#isStrong
        ? this.#writer.writeGuarded(row, { ifAbsent: true })
        : this.#createAfterRead(row));
    } catch (error) {
      if (!hasCode(error, "condition-unmet")) throw error;
      if (existing === "replace") this.leases += 1;
      return this.#keep();
    }
  }

  /** What `write` would do now. It changes nothing. */
  async preview(row: BucketRow): Promise<Effect> {
    const { existing, includeLeases } = this.#choices;
    if (this.#isSkippedLease(row) || unexpiredOf(row, this.#client.now()).length === 0)
      return "expired";
    if (this.#plan.state === "new") return "restored";
    const found = await this.#read(row);
    if (this.#isMissing(found, row)) return "restored";
    const isHeld = found.kind === "value" && found.lease === true && includeLeases !== true;
    return existing === "keep" || isHeld ? "kept" : "replaced";
  }

  get #isStrong(): boolean {
    return this.#plan.copy.properties.mode === "strong";
  }

  /** Earlier releases backed up locks, which would return without their holders. */
  #isSkippedLease({ contents }: BucketRow): boolean {
    return this.#isStrong && this.#choices.includeLeases !== true && contents.some(showsLease);
  }

  #read({ key, bucket }: BucketRow): Promise<ReadResult> {
    return this.#client.get(key, { bucket, r: this.#plan.readQuorum, timeoutMs: ROW_TIMEOUT_MS });
  }

  #isMissing(found: ReadResult, row: BucketRow): boolean {
    return found.kind === "absent" || this.#isPartlyRestored(found, row);
  }

  /** With the causal context of this very read, a value that a client writes in between survives as a sibling. */
  async #createAfterRead(row: BucketRow): Promise<RowResult> {
    const found = await this.#read(row);
    if (!this.#isMissing(found, row)) return this.#keep();
    if (this.#plan.copy.properties.mode === "lww") return this.#writer.writeGuarded(row, this.#lww);
    return this.#writer.writeGuarded(row, { context: found.context });
  }

  /**
   * Siblings are written one by one, so an interrupted restore may have left only some of them. The row has all their
   * values, so writing it loses none.
   */
  #isPartlyRestored(found: ReadResult, row: BucketRow): boolean {
    const wanted = unexpiredOf(row, this.#client.now()).filter(({ value }) => value !== null);
    const stored = contentsOf(found);
    const isInRow = ({ value }: (typeof stored)[number]): boolean =>
      wanted.some((one) => one.value !== null && equalBytes(one.value, value));
    return (
      stored.length < wanted.length &&
      stored.every(isInRow) &&
      this.#plan.provenance.mayBeOwn(found)
    );
  }

  #keep(): RowResult {
    this.kept += 1;
    return { retried: false, expired: false };
  }
}
