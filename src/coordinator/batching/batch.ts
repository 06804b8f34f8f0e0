import type { Mode } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import { forAttempt } from "../../core/in-doubt.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { BatchItem, BatchResult, Operations, ReadResult } from "../../ports/operations.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Admission } from "../admission/admission.ts";
import type { AdmissionQueue } from "../admission/admission-queue.ts";
import type { Budgets } from "../admission/budgets.ts";
import type { Admitted, KeyGroup } from "../admission/operation.ts";
import { RESPONSE_BYTES_MAX } from "../admission/response-budget.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import { measureRead, measureWrite } from "../measure.ts";
import type { ProtocolModules } from "../protocol.ts";
import { PROTOCOLS } from "../protocols.ts";
import { LargeRecord } from "../quorum/read-phases.ts";
import { planBatch, type Group, type Indexed, type ReadItem, type RoutedItem } from "./plan.ts";

/**
 * Limit on a batch's concurrent reads of values that may be large. The response's size is checked before each read, so
 * it can exceed `RESPONSE_BYTES_MAX` by this many large values.
 */
const LARGE_READS_MAX = 16;

export interface BatchModules extends ProtocolModules {
  readonly admission: Admission;
  /** These writes bypass `budgets`, which the batch has passed for all of them. */
  readonly operations: Pick<Operations, "read" | "write">;
  readonly budgets: Budgets;
  /** Limits the reads that all batches together run as single operations. */
  readonly singleReads: AdmissionQueue;
}

interface RunningGroup extends KeyGroup {
  /** The indexes of the reads that have found a large value, and continue as single operations. */
  readonly dropped: Set<number>;
}

/** The configuration has changed while a group waited for admission, so its items may no longer belong together. */
class OutdatedPlan extends Error {}

/**
 * Runs the items of one admitted batch concurrently. Each is the same operation as a single request, and the engine
 * combines their messages. Only admission is paid once for a group of items (`plan.ts`).
 *
 * A failed item yields an error result and does not affect the others. See docs/design/013-engine.md.
 */
export class Batch {
  /** In the order of the items; complete once `run` has been called for all of them and has returned. */
  readonly results: BatchResult[] = [];
  readonly deadline: Instant;
  readonly #modules: BatchModules;
  /** By the index of their item. */
  readonly #singles = new Map<number, Promise<void>>();
  /** A semaphore: each read takes one unit, whatever its bytes. */
  #largeReads: ByteBudget | undefined;
  #responseBytes = 0;

  constructor(deadline: Instant, modules: BatchModules) {
    this.deadline = deadline;
    this.#modules = modules;
  }

  /** May be called several times, also concurrently, with disjoint slices of the batch. */
  async run(items: readonly Indexed[]): Promise<void> {
    const config = this.#modules.clusterConfig();
    const { groups, singles } = planBatch(items, config);
    const running = groups.map((group) => this.#runGroup(group, config));
    this.#startUngrouped(singles);
    for (const group of running) await group;
    // The groups are awaited first, because a running group can still add to `#singles`.
    if (this.#singles.size > 0) for (const { at } of items) await this.#singles.get(at);
  }

  get isLate(): boolean {
    return this.#modules.clock.now() >= this.deadline;
  }

  /** Ends an item. @returns the error that its client gets */
  fail({ at, item }: Indexed, cause: KvError): KvError {
    const { quotas } = this.#modules.budgets;
    const error =
      item.kind === "read" ? cause : forAttempt(quotas.withSizes(cause, [item]), item.attempt);
    this.results[at] = { kind: "failed", error };
    return error;
  }

  /** Admits the group as one operation. Never rejects. */
  async #runGroup({ items, needsLease, op }: Group, planned: ClusterConfig): Promise<void> {
    const { admission, telemetry } = this.#modules;
    const [{ item: request, target }] = items;
    const { mode } = target.properties;
    const dropped = new Set<number>();
    const group: RunningGroup = { count: items.length, errors: [], dropped };
    const route = (config: ClusterConfig) => {
      if (config !== planned) throw new OutdatedPlan();
      return { mode, needsLease, keys: items };
    };
    const operation = { op, access: request.kind, request, timeoutMs: this.#leftMs, group, route };
    let failure: KvError | undefined;
    try {
      await admission.run(operation, (admitted, opContext) => {
        opContext.batch = this;
        return Promise.all(admitted.keys.map((item) => this.#runItem(item, opContext, group)));
      });
    } catch (error) {
      if (error instanceof OutdatedPlan) return this.#startUngrouped(items);
      failure = asKvError(error, request, telemetry);
    }
    telemetry.metrics.batchItems.with("grouped").add(group.count);
    telemetry.metrics.batchItems.with("dropped").add(dropped.size);
    for (const item of items) if (!dropped.has(item.at)) this.#finishGrouped(item, mode, failure);
  }

  async #runItem(
    routed: Admitted<RoutedItem>,
    opContext: OperationContext,
    group: RunningGroup,
  ): Promise<void> {
    const { at, item, quorum, target } = routed;
    const protocol = PROTOCOLS[target.properties.mode];
    try {
      if (item.kind === "read") {
        const read = { request: item, target, r: quorum, opContext, smallOnly: true };
        this.results[at] = { kind: "read", result: await protocol.read(read, this.#modules) };
      } else {
        const write = { request: item, target, w: quorum, opContext };
        this.results[at] = { kind: "write", result: await protocol.write(write, this.#modules) };
      }
    } catch (error) {
      this.#failItem(routed, error, group);
    }
  }

  #failItem({ at, item }: Indexed, cause: unknown, group: RunningGroup): void {
    const { admission, telemetry } = this.#modules;
    if (cause instanceof LargeRecord) {
      group.dropped.add(at);
      // This decrements `group.count`, which is therefore the number of keys still in the group.
      admission.inflight.releaseKey(group);
      this.#singles.set(at, this.#runSingle({ at, item }));
    } else {
      group.errors.push(this.fail({ at, item }, asKvError(cause, item, telemetry)));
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
    if (result?.kind === "failed") return;
    if (groupFailure !== undefined) {
      this.fail({ at, item }, groupFailure);
    } else if (result?.kind === "read") {
      measureRead(mode, result.result, metrics);
      this.#countResponse(result.result);
    }
  }

  #startUngrouped(items: readonly Indexed[]): void {
    this.#modules.telemetry.metrics.batchItems.with("single").add(items.length);
    for (const item of items) this.#singles.set(item.at, this.#runSingle(item));
  }

  async #runSingle({ at, item }: Indexed): Promise<void> {
    const { operations, telemetry } = this.#modules;
    try {
      if (item.kind === "write") {
        const result = await operations.write({ timeoutMs: this.#leftMs, ...item });
        this.results[at] = { kind: "write", result };
      } else {
        const result = await this.#readLarge(item);
        this.results[at] = { kind: "read", result };
      }
    } catch (error) {
      this.fail({ at, item }, asKvError(error, item, telemetry));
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

  async #read(item: ReadItem): Promise<ReadResult> {
    const { admission, operations, singleReads, telemetry } = this.#modules;
    const { bucket, user } = item;
    const onRejected = (error: KvError): void =>
      admission.inflight.countRejected({ op: "read", bucket }, error);
    const slot = singleReads.acquire({ size: 1, until: this.deadline, user, onRejected });
    using _slot = slot instanceof Promise ? await slot : slot;
    if (this.#responseBytes >= RESPONSE_BYTES_MAX) {
      telemetry.metrics.refused.with("batchAnswerBytesMax").add();
      const detail = "earlier values filled the batch's response; read this key again";
      throw new KvError("batch-too-large", detail);
    }
    const result = await operations.read({ timeoutMs: this.#leftMs, ...item });
    this.#countResponse(result);
    return result;
  }

  #countResponse(result: ReadResult): void {
    const size = sizeOf(result);
    this.#modules.budgets.responses.observe(size);
    this.#responseBytes += size;
  }

  /** At least 1 ms, so that a late item is rejected by the operation itself. */
  get #leftMs(): number {
    return Math.max(1, this.deadline - this.#modules.clock.now());
  }
}

/** Total bytes of the values in a read result. */
export function sizeOf({ version, siblings }: Pick<ReadResult, "version" | "siblings">): number {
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
