import { hasCode } from "../../core/errors.ts";
import type { Value } from "../calls/content.ts";
import { acquire, type Attempt } from "./acquire.ts";
import { LeaseKey, type LeaseModules } from "./lease-key.ts";
import {
  checkLeaseOptions,
  LEASE_OPTIONS,
  type LeaseOptions,
  type LockOptions,
} from "./lease-options.ts";
import { HeldLease, type Lease } from "./lease.ts";
import { checkName, servicePrefix, type Registration } from "./registration.ts";
import { Registrations } from "./registrations.ts";
import { spreadable } from "../arguments.ts";
import { linkSignals } from "../shared-signal.ts";

/**
 * How long closing waits for the holder of a lease without a `work` function. Such a holder may leave the release to
 * `close()`, which must not then take a tenth of a long lease.
 */
const CLOSE_GRACE_MS_MAX = 3_000;

/** The locks, leaderships and registrations of one client. */
export class Leases {
  readonly #closing: AbortSignal;
  readonly #modules: LeaseModules;
  readonly #held = new Set<HeldLease>();
  readonly #registrations: Registrations;
  /** The acquisitions, cleanups and releases that closing waits for. */
  readonly #pending = new Set<Promise<unknown>>();

  constructor(closing: AbortSignal, modules: LeaseModules) {
    this.#closing = closing;
    this.#modules = modules;
    this.#registrations = new Registrations(closing, {
      ...modules,
      take: (key, attempt) => this.#take(key, attempt, 0),
      track: (promise) => this.#track(promise),
    });
  }

  get hasHolders(): boolean {
    return this.#held.size > 0;
  }

  lock(name: string, options: LockOptions): Promise<HeldLease> {
    const key = this.#lockKey(name, options);
    return this.#take(key, { ifHeld: "wait", ...limitsOf(options, Infinity) });
  }

  async tryLock(name: string, options: LockOptions): Promise<Lease | undefined> {
    const key = this.#lockKey(name, options);
    const limits = limitsOf(options, this.#modules.limits.timeoutMs);
    try {
      return await this.#take(key, { ifHeld: "fail", ...limits });
    } catch (error) {
      if (hasCode(error, "lock-held")) return undefined;
      throw error;
    }
  }

  async withLock<T>(
    name: string,
    options: LockOptions,
    work: (lock: Lease) => T | Promise<T>,
  ): Promise<T> {
    const key = this.#lockKey(name, options);
    const attempt = { ifHeld: "wait", ...limitsOf(options, Infinity) } as const;
    const lease = await this.#take(key, attempt, Infinity);
    try {
      lease.signal.throwIfAborted();
      const result = await work(lease);
      const isLost = lease.remainingMs() === 0 && hasCode(lease.signal.reason, "lease-lost");
      if (isLost) lease.signal.throwIfAborted();
      return result;
    } finally {
      await lease.release();
    }
  }

  elect(name: string, value: Value, options: LeaseOptions): Promise<Lease> {
    checkName("an election's name", name);
    checkLeaseOptions(options, LEASE_OPTIONS);
    const key = new LeaseKey({ ...spreadable(options), name, value }, this.#modules);
    return this.#take(key, { ifHeld: "wait", ...limitsOf(options, Infinity) });
  }

  async register(
    { service, instance, value }: { service: string; instance: string; value: Value },
    options: LeaseOptions,
  ): Promise<Registration> {
    checkName("an instance's name", instance);
    checkLeaseOptions(options, LEASE_OPTIONS);
    const name = servicePrefix(service) + instance;
    const key = new LeaseKey({ ...spreadable(options), name, value }, this.#modules);
    const limits = limitsOf(options, this.#modules.limits.timeoutMs);
    return this.#registrations.register(key, limits);
  }

  /** Releases every lease once its holder has stopped. The `closing` signal must have aborted. */
  async close(): Promise<void> {
    this.#registrations.close();
    for (const lease of this.#held) this.#track(lease.close());
    // An acquisition that fails adds its cleanup.
    while (this.#pending.size > 0) await Promise.allSettled(this.#pending);
  }

  #lockKey(name: string, options: LockOptions): LeaseKey {
    checkName("a lock's name", name);
    checkLeaseOptions(options, [...LEASE_OPTIONS, "value"]);
    const { value = "" } = options;
    return new LeaseKey({ ...spreadable(options), name, value }, this.#modules);
  }

  #take(
    key: LeaseKey,
    attempt: Omit<Attempt, "signal"> & Signalled,
    closeGraceMsMax = CLOSE_GRACE_MS_MAX,
  ): Promise<HeldLease> {
    const { signal, unlink } = linkSignals(attempt.signal, this.#closing);
    const taking = this.#acquire(key, { ...attempt, signal }, closeGraceMsMax);
    taking.then(unlink, unlink);
    this.#track(taking);
    return taking;
  }

  #track(promise: Promise<unknown>): void {
    const untrack = (): boolean => this.#pending.delete(promise);
    this.#pending.add(promise);
    promise.then(untrack, untrack);
  }

  async #acquire(key: LeaseKey, attempt: Attempt, closeGraceMsMax: number): Promise<HeldLease> {
    const onCleanup = (cleanup: Promise<void>): void => this.#track(cleanup);
    const grant = await acquire(key, attempt, { ...this.#modules, onCleanup });
    const lease: HeldLease = new HeldLease(key, grant, {
      ...this.#modules,
      closeGraceMsMax,
      onFinished: () => this.#held.delete(lease),
    });
    this.#held.add(lease);
    if (attempt.signal.aborted) await lease.release();
    attempt.signal.throwIfAborted();
    return lease;
  }
}

type Signalled = Pick<LeaseOptions, "signal">;

function limitsOf(
  { timeoutMs, signal, onRetry }: LockOptions,
  usualMs: number,
): Signalled & Pick<Attempt, "timeoutMs" | "onRetry"> {
  return { timeoutMs: timeoutMs ?? usualMs, signal, onRetry };
}
