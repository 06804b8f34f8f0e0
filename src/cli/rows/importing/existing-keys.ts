import { RESTORE_START } from "../../../client/calls/call-options.ts";
import { contentsOf, etagOf, type ReadResult } from "../../../client/responses/reading.ts";
import type { Bucket } from "../../../client/calls/bucket-calls.ts";
import { hasCode } from "../../../core/errors.ts";
import { timestampOfMs } from "../../../core/hlc.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { keyName } from "../../output/json-bytes.ts";
import type { RowClient } from "../row-client.ts";
import {
  unexpiredOf,
  type Existing,
  type Guard,
  type RowResult,
  type RowWriter,
} from "../row-writer.ts";
import { compareRow, type Difference } from "./compare-row.ts";
import type { EarlierRows } from "./earlier-rows.ts";
import type { Target } from "./targets.ts";
import type { CheckedRow } from "./unclear-expiry.ts";

/**
 * For this long, a key that had no value is written without another read. The guard of an `lww` write sees only values
 * above the write fence, which is at least 15 minutes old.
 */
const VACANT_MS_MAX = 10 * 60_000;
/** Reads of a key whose guarded write keeps failing. */
const ROUNDS_MAX = 5;
const NOT_WRITTEN: RowResult = { retried: false, expired: false };

const DIFFERENCES: Readonly<Record<Difference, string>> = {
  "other-value": "has another value or content type",
  "later-expiry": "has this value, but with a later expiry or none",
  lease: "is a held lock, which only --include-leases overwrites",
};

type Mode = Bucket["mode"];

interface Options {
  /** undefined: a row that would replace something is refused. */
  readonly existing: Existing | undefined;
  readonly timeoutMs: number;
  /** The buckets in which a check has found a value for some row's key; undefined: there was no check. */
  readonly occupied?: ReadonlySet<string> | undefined;
}

interface Modules {
  readonly client: RowClient;
  /** undefined: the rows of a key are equal. */
  readonly earlier: EarlierRows | undefined;
}

/** Applies `--existing`: decides what becomes of a row whose key has a value, or gets one during the import. */
export class ExistingKeys {
  /** Rows that differ from their keys, and were left out or would replace them. */
  kept = 0;
  replaced = 0;
  /** The buckets in which some row's key had a value. */
  readonly occupied = new Set<string>();
  readonly #options: Options;
  readonly #modules: Modules;
  /** Of the buckets that a proxy hides. One without causal contexts counts as `lww` until it refuses that guard. */
  readonly #modes = new Map<string, Mode>();

  constructor(options: Options, modules: Modules) {
    this.#options = options;
    this.#modules = modules;
  }

  /** @returns whether the row is to be written. @throws CliError if it is refused */
  decide(row: CheckedRow, target: Target, found: ReadResult): boolean {
    const { existing } = this.#options;
    const { client, earlier } = this.#modules;
    const nowMs = client.now();
    const contents = unexpiredOf(row, nowMs);
    if (found.kind === "absent") return contents.some(({ value }) => value !== null);
    this.occupied.add(row.bucket);
    const ttlSeconds = target.properties && (target.properties.ttlSeconds ?? null);
    const comparison = compareRow(contents, found, { nowMs, ttlSeconds });
    if (earlier?.isOwn(row, contentsOf(found)) === true) return comparison !== "equal";
    if (comparison === "equal" || comparison === "less") {
      // With keep, a value stays as it is. Only the siblings that an interrupted import has left out are added.
      if (existing === "keep")
        return contentsOf(found).length < contents.length && comparison === "less";
      if (existing === undefined) earlier?.stored(row, contentsOf(found));
      return comparison === "less";
    }
    if (existing === "replace") {
      this.replaced += 1;
      return true;
    }
    if (existing === "keep") {
      this.kept += 1;
      return false;
    }
    const conflict = `the key ${keyName(row.key)} in bucket '${row.bucket}' ${DIFFERENCES[comparison]}`;
    if (earlier === undefined) throw conflictError(conflict);
    earlier.conflicted(row, row.entry.where, conflict);
    return false;
  }

  /** The refusals that had to wait for the last row. */
  *conflicts(): Generator<{ readonly where: string; readonly error: CliError }> {
    for (const { where, conflict } of this.#modules.earlier?.conflicts() ?? [])
      yield { where, error: conflictError(conflict) };
  }

  /** Without `--existing replace`, each write is guarded, so that it does not replace what a client writes meanwhile. */
  async write(row: CheckedRow, target: Target, writer: RowWriter): Promise<RowResult> {
    const { existing, timeoutMs } = this.#options;
    const { client, earlier } = this.#modules;
    const { bucket, key } = row;
    if (existing === "replace" || unexpiredOf(row, client.now()).length === 0)
      return writer.write(row);
    // Its own earlier row has a recent timestamp, at which the guard of `lww` would fail.
    let isRecent = earlier?.has(row) === true;
    const vacant = isRecent ? undefined : this.#guardIfVacant(row, target);
    let written = vacant && (await this.#tryWrite(row, writer, vacant));
    for (let round = 0; written === undefined && round < ROUNDS_MAX; round++) {
      const sinceMs = client.now();
      const found = await client.get(key, { bucket, timeoutMs });
      if (!this.decide(row, target, found)) return NOT_WRITTEN;
      const mode = target.properties?.mode ?? this.#guessMode(bucket, found);
      // `lww` has no other guard for a key that was written or deleted just now, and that the read has found replaceable.
      const guard = mode === "lww" && isRecent ? {} : guardAfter(found, { mode, sinceMs });
      written = await this.#tryWrite(row, writer, guard);
      isRecent = true;
    }
    if (written === undefined)
      throw conflictError(`the key ${keyName(key)} in bucket '${bucket}' keeps changing`);
    earlier?.stored(row, unexpiredOf(row, client.now()));
    return written;
  }

  #guessMode(bucket: string, { context }: ReadResult): Mode {
    return this.#modes.getOrInsert(bucket, context === undefined ? "lww" : "siblings");
  }

  /** @returns undefined unless the row can be written without a read */
  #guardIfVacant({ bucket, contents }: CheckedRow, target: Target): Guard | undefined {
    const { isEmpty, sinceMs, properties } = target;
    const isVacant = isEmpty || this.#options.occupied?.has(bucket) === false;
    if (!isVacant || contents.some(({ value }) => value === null)) return undefined;
    const mode = properties?.mode ?? this.#modes.get(bucket);
    if (mode === "strong") return { ifAbsent: true };
    const isFresh = this.#modules.client.now() - sinceMs < VACANT_MS_MAX;
    return mode === "lww" && isFresh ? { [RESTORE_START]: timestampOfMs(sinceMs) } : undefined;
  }

  /** @returns undefined if the guard has failed, or is not that of the bucket's mode */
  async #tryWrite(
    row: CheckedRow,
    writer: RowWriter,
    guard: Guard,
  ): Promise<RowResult | undefined> {
    try {
      return await writer.writeGuarded(row, guard);
    } catch (error) {
      if (hasCode(error, "condition-unmet")) return undefined;
      const isGuess = RESTORE_START in guard && this.#modes.has(row.bucket);
      // A row of siblings fits neither mode.
      if (!isGuess || row.contents.length > 1 || !hasCode(error, "bucket-mode-unfit")) throw error;
      this.#modes.set(row.bucket, "strong");
      return undefined;
    }
  }
}

/** @param sinceMs when the read began */
function guardAfter(
  found: ReadResult,
  { mode, sinceMs }: { readonly mode: Mode; readonly sinceMs: number },
): Guard {
  if (mode === "siblings") return { context: found.context };
  if (mode === "lww") return { [RESTORE_START]: timestampOfMs(sinceMs) };
  return found.kind === "absent" ? { ifAbsent: true } : { ifMatch: etagOf(found) };
}

function conflictError(conflict: string): CliError {
  return new CliError(
    EXIT.conflict,
    conflict,
    "Add --existing replace to overwrite such keys, or --existing keep to store only the other rows.",
  );
}
