import type { Mode } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import { inDoubt } from "../../core/in-doubt.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { BatchItem, BatchResult, Operations, ReadResult } from "../../ports/operations.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { checkNotAbandoned } from "../admission/abandoned-writes.ts";
import type { Admission, AdmissionModules, AdmittedKeys } from "../admission/admission.ts";
import type { AdmissionQueue } from "../admission/admission-queue.ts";
import { isConfigConfirmed } from "../admission/config-guard.ts";
import { RESPONSE_BYTES_MAX, type ResponseBudget } from "../admission/response-budget.ts";
import { measureRead, measureWrite } from "../measure.ts";
import type { ProtocolModules } from "../protocol.ts";
import { forwardGroup } from "./forward-group.ts";
import type { GroupRun, Group, Indexed, Planner, ReadItem, WriteItem } from "./plan.ts";
import { readGroup } from "./read-group.ts";
import { writeGroup } from "./write-group.ts";

/**
 * Limit on a batch's concurrent reads of values that may be large. The response's size is checked before each read, so
 * it can exceed `RESPONSE_BYTES_MAX` by this many large values.
 */
const LARGE_READS_MAX = 16;

export interface BatchModules extends ProtocolModules, AdmissionModules {
  readonly admission: Admission;
  /** These writes bypass the write budget, because the batch has already reserved it for all of them. */
  readonly operations: Pick<Operations, "read" | "write">;
  readonly planner: Planner;
  readonly responseBudget: Pick<ResponseBudget, "observe">;
  /** Limits the reads that all batches together run as single operations. */
  readonly singleReads: AdmissionQueue;
}

/**
 * The protocol of a group: `readGroup`, `writeGroup` for `lww` writes, or `forwardGroup` for `strong` and `siblings`
 * writes, which it forwards to each key's sequencer.
 */
type Rounds<I extends BatchItem> = (
  group: Group<I>,
  run: GroupRun,
  modules: ProtocolModules,
) => Promise<void>;

/**
 * Runs the items of one admitted batch concurrently. Items with the same bucket and quorum form a group (`plan.ts`),
 * which sends one message per node and phase. A group handles only the common case: a key that needs more, such as a
 * large value, leaves it and runs as a single operation with the batch's remaining time.
 *
 * A failed item yields an error result and does not affect the others. See docs/design/013-batches.md.
 */
export class Batch {
  /** In the order of the items; complete once `run` has been called for all of them and has returned. */
  readonly results: BatchResult[] = [];
  readonly #deadline: Instant;
  readonly #modules: BatchModules;
  readonly #singles: Promise<void>[] = [];
  /** A semaphore: each read takes one unit, whatever its bytes. */
  #largeReads: ByteBudget | undefined;
  #responseBytes = 0;

  constructor(deadline: Instant, modules: BatchModules) {
    this.#deadline = deadline;
    this.#modules = modules;
  }

  /** May be called several times, with successive slices of the batch. */
  async run(items: readonly Indexed[]): Promise<void> {
    const { clusterConfig, planner } = this.#modules;
    const { reads, writes, singles } = planner.plan(items, clusterConfig());
    const groups = [
      ...reads.map((group) => this.#runGroup(group, readGroup)),
      ...writes.map((group) => this.#runGroup(group, writeRoundsOf(group))),
    ];
    this.#startUngrouped(singles);
    for (const group of groups) await group;
    // The groups are awaited first, because a running group can still add to `#singles`.
    for (const single of this.#singles.splice(0)) await single;
  }

  /**
   * Admits the group as one operation. Nothing is awaited between planning and admission, so the group's replicas are
   * those of the current configuration. Never rejects.
   */
  async #runGroup<I extends BatchItem>(group: Group<I>, rounds: Rounds<I>): Promise<void> {
    const { admission, clock, telemetry } = this.#modules;
    const { first, needsLease, op } = group;
    // A group cannot wait before it starts, but single operations can.
    const wanted = { op, bucket: first.item.bucket, needsLease };
    if (!isConfigConfirmed(wanted, this.#deadline, this.#modules))
      return this.#startUngrouped(group.keys);
    const { mode } = first.target.properties;
    const keys: AdmittedKeys = { count: group.keys.length, errors: [] };
    // The indexes of the keys that have left the group to run as single operations.
    const dropped = new Set<number>();
    const settle: GroupRun["settle"] = ({ at }, result) => {
      this.results[at] = result;
      if (result.kind === "failed") keys.errors.push(result.error);
    };
    const runAsSingle: GroupRun["runAsSingle"] = (key, size) => {
      dropped.add(key.at);
      // This decrements `keys.count`, which is therefore the number of keys still in the group.
      admission.releaseKey(keys);
      this.#startSingle(key, size);
    };
    const begun = clock.now();
    const timeoutMs = Math.max(1, this.#deadline - begun);
    // The outcome to report if admission refuses the group.
    const refused = "not-applied";
    const request = first.item;
    let failure: KvError | undefined;
    try {
      if (request.kind === "write") checkNotAbandoned({ arrival: request.arrival });
      const facts = {
        op,
        mode,
        key: undefined,
        keys,
        request,
        timeoutMs,
        begun,
        refused,
        needsLease,
      } as const;
      await admission.run(facts, async (deadline) => {
        await rounds(group, { deadline, settle, runAsSingle }, this.#modules);
      });
    } catch (error) {
      failure = asKvError(error, request, telemetry);
    }
    telemetry.metrics.batchItems.with("grouped").add(keys.count);
    telemetry.metrics.batchItems.with("dropped").add(dropped.size);
    for (const key of group.keys) {
      if (!dropped.has(key.at)) this.#finishGrouped(key, mode, failure);
    }
  }

  /**
   * Records the metrics of a key that stayed in its group.
   *
   * @param groupFailure such as a lost configuration lease. It replaces the key's result, unless that is a failure too.
   */
  #finishGrouped({ at, item }: Indexed, mode: Mode, groupFailure: KvError | undefined): void {
    const { metrics } = this.#modules.telemetry;
    if (item.kind === "write") measureWrite(item.attempt, item.content, metrics);
    const result = this.results[at];
    if (result?.kind === "failed") {
      if (result.error.code === "internal") reportBug(result.error, item, this.#modules.telemetry);
    } else if (groupFailure !== undefined) {
      // An earlier attempt of a retry may have been applied, so `inDoubt` changes its outcome to `unknown`.
      const isRetry = item.kind === "write" && item.attempt > 1;
      this.results[at] = { kind: "failed", error: isRetry ? inDoubt(groupFailure) : groupFailure };
    } else if (result?.kind === "read") {
      measureRead(mode, result.result, metrics);
      this.#countResponse(result.result);
    }
  }

  #startUngrouped(items: readonly Indexed[]): void {
    this.#modules.telemetry.metrics.batchItems.with("single").add(items.length);
    for (const item of items) this.#startSingle(item);
  }

  /** @param size `small`, which only `readGroup` passes, lets a read bypass {@link LARGE_READS_MAX} */
  #startSingle(indexed: Indexed, size: "small" | "unknown" = "unknown"): void {
    this.#singles.push(this.#runSingle(indexed, size));
  }

  async #runSingle({ at, item }: Indexed, size: "small" | "unknown"): Promise<void> {
    const { operations, telemetry } = this.#modules;
    try {
      if (item.kind === "write") {
        const result = await operations.write({ timeoutMs: this.#leftMs, ...item });
        this.results[at] = { kind: "write", result };
      } else {
        const result = await (size === "small" ? this.#read(item) : this.#readLarge(item));
        this.results[at] = { kind: "read", result };
      }
    } catch (error) {
      this.results[at] = { kind: "failed", error: asKvError(error, item, telemetry) };
    }
  }

  /** The wait has no timer of its own, because the reads ahead of it end at the same deadline. */
  async #readLarge(item: ReadItem): Promise<ReadResult> {
    const limit = (this.#largeReads ??= new ByteBudget(LARGE_READS_MAX));
    if (!limit.enter(1)) await new Promise<void>((resolve) => limit.wait(1, resolve));
    try {
      return await this.#read(item);
    } finally {
      limit.leave(1);
    }
  }

  #read(item: ReadItem): Promise<ReadResult> {
    const { admission, operations, singleReads, telemetry } = this.#modules;
    const waits = {
      size: 1,
      timeoutMs: this.#leftMs,
      refused: "not-applied",
      user: item.user,
      onRejected: (error: unknown) =>
        admission.countRejected({ op: "read", bucket: item.bucket }, error),
    } as const;
    return singleReads.run(waits, async (timeoutMs) => {
      if (this.#responseBytes >= RESPONSE_BYTES_MAX) {
        telemetry.metrics.refused.with("batchAnswerBytesMax").add();
        const detail = "earlier values filled the batch's response; read this key again";
        throw new KvError("batch-too-large", detail);
      }
      const result = await operations.read({ timeoutMs, ...item });
      this.#countResponse(result);
      return result;
    });
  }

  #countResponse(result: ReadResult): void {
    const size = sizeOf(result);
    this.#modules.responseBudget.observe(size);
    this.#responseBytes += size;
  }

  /** At least 1 ms, so that a late item is rejected by the operation itself. */
  get #leftMs(): number {
    return Math.max(1, this.#deadline - this.#modules.clock.now());
  }
}

function writeRoundsOf({ first }: Group<WriteItem>): Rounds<WriteItem> {
  return first.target.properties.mode === "lww" ? writeGroup : forwardGroup;
}

/** Total bytes of the values in a read result. */
export function sizeOf({ version, siblings }: ReadResult): number {
  if (siblings.length === 0) return version?.content?.value.length ?? 0;
  return siblings.reduce((sum, one) => sum + (one.content?.value.length ?? 0), 0);
}

/**
 * Converts an unexpected exception to `internal`, so that a bug in one item does not hide the results of the others.
 */
function asKvError(error: unknown, item: BatchItem, telemetry: Telemetry): KvError {
  if (!(error instanceof KvError) || error.code === "internal") reportBug(error, item, telemetry);
  if (error instanceof KvError) return error;
  return new KvError(
    "internal",
    "this operation of the batch failed unexpectedly; see the node's log",
    {},
    { cause: error },
  );
}

/** The batch's response is a success, so the HTTP layer neither logs nor counts this. The alert KvBug needs both. */
function reportBug(error: unknown, { requestId }: BatchItem, { log, metrics }: Telemetry): void {
  log.error({ err: error, requestId }, "bug");
  metrics.problems.with("internal").add();
}
