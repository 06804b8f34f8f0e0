import { KvError } from "../../core/errors.ts";
import { forAttempt } from "../../core/in-doubt.ts";
import type { Queued } from "../../ports/operations.ts";
import type { AdmissionQueue, Claim } from "./admission-queue.ts";
import type { Admission, AdmissionOptions } from "./admission.ts";
import { Quotas, type CheckedWrite, type QuotasModules } from "./quotas.ts";
import { ResponseBudget } from "./response-budget.ts";
import { WriteBudget } from "./write-budget.ts";

/** A batch's smaller values bypass the write budget, so that many of them together do not queue behind large values. */
const UNBUDGETED_VALUE_BYTES_MAX = 1024;

export interface BudgetsOptions extends AdmissionOptions {
  /** How many processes coordinate for this node: the main one and its worker processes. Default: 1. */
  readonly processes?: number | undefined;
}

interface BudgetsModules extends QuotasModules {
  readonly admission: Pick<Admission, "deadlineOf">;
}

/** What a single write, a batch or a transaction needs while it runs. */
interface Demand<W, Atomic extends boolean> extends Queued, Pick<Claim, "onRejected" | "user"> {
  readonly writes: readonly W[];
  /** False for a batch, whose other items still run if a quota rejects a write. */
  readonly isAtomic: Atomic;
  /** The highest among its writes. */
  readonly attempt: number;
  /** The limit on the keys of all requests of its kind, and how many it has. */
  readonly keys?: { readonly queue: AdmissionQueue; readonly count: number };
  /** How many values a batch reads. */
  readonly reads?: number;
}

/** Gets the writes as `Quotas.acquire` returns them, and what the waits have left of the client's timeout. */
type Work<W, T> = (writes: readonly W[], timeoutMs: number | undefined) => Promise<T>;

/**
 * The queues before `Admission.run`. All requests take them in one order, so that none holds what another waits for
 * while it waits for what the other holds. A request queues as a unit, or its writes would use up each other's time.
 */
export class Budgets {
  readonly quotas: Quotas;
  readonly responses: ResponseBudget;
  readonly #writes: WriteBudget;
  readonly #options: BudgetsOptions;
  readonly #modules: BudgetsModules;

  constructor(options: BudgetsOptions, modules: BudgetsModules) {
    this.#options = options;
    this.#modules = modules;
    this.quotas = new Quotas(options.processes ?? 1, modules);
    this.responses = new ResponseBudget(modules);
    this.#writes = new WriteBudget(options, modules);
  }

  /** If not, a single write can skip {@link run}, as most do. */
  appliesTo(write: CheckedWrite): boolean {
    return this.quotas.appliesTo(write) || this.#writes.appliesTo(budgetedBytesOf(write, 0));
  }

  /** @throws KvError `overloaded`, `quota-exceeded` */
  run<W extends CheckedWrite, T>(demand: Demand<W, true>, work: Work<W, T>): Promise<T>;
  run<W extends CheckedWrite, T>(demand: Demand<W, false>, work: Work<W | KvError, T>): Promise<T>;
  async run<W extends CheckedWrite, T>(
    demand: Demand<W, boolean>,
    work: Work<W | KvError, T>,
  ): Promise<T> {
    const { admission, clock } = this.#modules;
    const { isAtomic, keys, onRejected, queuedMs = 0, reads = 0, timeoutMs, user } = demand;
    // Without a timeout, a client prefers waiting to failing. The node's default then starts with the work.
    const waitMs = Math.min(timeoutMs ?? Infinity, this.#options.requestTimeoutMaxMs - queuedMs);
    const claim = { until: clock.now() + waitMs, user, onRejected };
    let writes: readonly (W | KvError)[] = demand.writes;
    try {
      // 1. The buckets' quotas come first, so that their waits hold up no other bucket.
      const until = admission.deadlineOf(clock.now(), timeoutMs);
      using quota = demand.writes.some((write) => this.quotas.appliesTo(write))
        ? await this.quotas.acquire(demand.writes, { isAtomic, until, user })
        : undefined;
      writes = quota?.writes ?? writes;
      let size = keys?.count ?? 0;
      let bytes = 0;
      for (const write of writes) {
        if (write instanceof KvError) size -= 1;
        else bytes += budgetedBytesOf(write, isAtomic ? 0 : UNBUDGETED_VALUE_BYTES_MAX);
      }
      // 2. The keys of all batches, or of all transactions.
      using _keys = size > 0 ? await keys?.queue.acquire({ ...claim, size }) : undefined;
      // 3. The memory for the response.
      using _response = reads > 0 ? await this.responses.acquire(reads, claim) : undefined;
      // 4. The large values that are being written.
      using values = this.#writes.appliesTo(bytes)
        ? await this.#writes.acquire({ ...claim, size: bytes })
        : undefined;
      const leftMs = timeoutMs === undefined ? undefined : Math.max(1, claim.until - clock.now());
      const result = await work(writes, leftMs);
      if (values !== undefined) values.hasSucceeded = true;
      return result;
    } catch (error) {
      throw forAttempt(this.quotas.withSizes(error, writes), demand.attempt);
    }
  }
}

function budgetedBytesOf({ content, wait }: CheckedWrite, freeBytesMax: number): number {
  const bytes = content?.value.length ?? 0;
  // A write with `wait` has already queued for its key, and its value is limited in size.
  return wait === undefined && bytes > freeBytesMax ? bytes : 0;
}
