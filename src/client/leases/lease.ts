import { hasCode, KvError, messageOf } from "../../core/errors.ts";
import type { WriteId } from "../../core/ids.ts";
import { loopPauseMs } from "../responses/retry-after.ts";
import { FAILOVER_PAUSE_MS, isFailover, isTemporary } from "./lease-errors.ts";
import type { LeaseKey, LeaseModules } from "./lease-key.ts";

/** A held lock or leadership. It is renewed in the background, and keeps the process alive until it ends. */
export interface Lease extends AsyncDisposable {
  /** The fencing token: higher than that of every earlier holder of this key. */
  readonly token: number;
  /**
   * Aborts when the holder must stop: when the lease is released, or with the reason `lease-lost` when it could not be
   * renewed or the client closes. That is at least a fifth of its length before it can expire in the cluster.
   */
  readonly signal: AbortSignal;
  /**
   * How much longer the holder may act unless a renewal succeeds; 0 once it must stop. Unlike `signal.aborted`, it is
   * also right immediately after the process was paused.
   */
  remainingMs(): number;
  /**
   * How long the holder may take to stop once the lease is lost: a tenth of its length, or less after a pause. After
   * `close()`, it is the time until the client frees the key.
   */
  graceMs(): number;
  /**
   * Aborts `signal`, then deletes the key if this lease still holds it. It may be called repeatedly, and does not
   * reject if the cluster is unavailable, because the lease then expires.
   * @returns whether the cluster confirmed the release
   */
  release(): Promise<boolean>;
}

/** One moment on both clocks. The monotonic clock stops during a suspend, and the wall clock can be set back. */
export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function instant({ now, wallNow }: LeaseModules): Instant {
  return { monotonicMs: now(), wallMs: wallNow() };
}

/**
 * Shares of the lease's length, counted from when the last successful write was first sent.
 *
 *     0           1/3                    0.8       0.9        1
 *     ├────────────┼──────────────────────┼─────────┼─────────┤
 *     sent         renew, with retries    signal    stopped   may expire
 */
export const LEASE_SHARES = { renew: 1 / 3, signal: 0.8, stopped: 0.9 } as const;

/** A long lease has minutes of grace time, and its `work` may itself be waiting for `close()`. */
const CLOSE_WAIT_MS_MAX = 10_000;

export interface Grant {
  readonly token: number;
  readonly etag: string;
  /** The lease began no earlier than this. */
  readonly begunAt: Instant;
}

/** What a lost lease may have left in its key. */
export interface LastGrant extends Grant {
  /** A renewal of this grant that may have been applied. */
  readonly unconfirmed: WriteId | undefined;
}

interface Modules extends LeaseModules {
  /** Called once the lease needs no more requests: it was lost, or its release has finished. */
  readonly onFinished: () => void;
  /** Limits how long {@link HeldLease.close} waits for the holder. */
  readonly closeGraceMsMax: number;
}

export class HeldLease implements Lease {
  readonly token: number;
  readonly #key: LeaseKey;
  readonly #modules: Modules;
  readonly #ended = new AbortController();
  readonly #releasing = new AbortController();
  /** When a closing client frees the key. */
  #freedAt = Infinity;
  #etag: string;
  #begunAt: Instant;
  /** The renewal that may have been applied, but is not confirmed. */
  #unconfirmed: WriteId | undefined;
  #lastFailure: KvError | undefined;
  #released: Promise<boolean> | undefined;

  /** Renews from now on. The grant must have time left: see {@link isFresh}. */
  constructor(key: LeaseKey, { token, etag, begunAt }: Grant, modules: Modules) {
    this.token = token;
    this.#key = key;
    this.#modules = modules;
    this.#etag = etag;
    this.#begunAt = begunAt;
    void this.#awaitDeadline();
    this.#keepRenewing().catch((error: unknown) => this.#lose(reasonOf(error), error));
  }

  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  remainingMs(): number {
    if (this.signal.aborted) return 0;
    const remainingMs = this.#untilShare(LEASE_SHARES.signal);
    if (remainingMs > 0) return remainingMs;
    const failure = this.#lastFailure;
    const detail = failure === undefined ? "" : ` (${failure.code}: ${failure.message})`;
    this.#lose(`no renewal was confirmed in time${detail}`, failure);
    return 0;
  }

  graceMs(): number {
    const { signal, stopped } = LEASE_SHARES;
    const fullMs = Math.round(this.#key.ttlMs * (stopped - signal));
    const untilFreedMs = Math.floor(this.#freedAt - this.#modules.now());
    return Math.max(0, Math.min(fullMs, this.#untilShare(stopped), untilFreedMs));
  }

  lastGrant(): LastGrant {
    const { token } = this;
    return { token, etag: this.#etag, begunAt: this.#begunAt, unconfirmed: this.#unconfirmed };
  }

  release(): Promise<boolean> {
    // Assigned first, because a listener of the signal may release too. The delete is sent after the listeners ran.
    this.#released ??= Promise.resolve()
      .then(() => this.#remove())
      .finally(this.#modules.onFinished);
    this.#ended.abort();
    this.#releasing.abort();
    return this.#released;
  }

  /** Tells the holder to stop, and frees the key once the holder has released it or its grace time has passed. */
  async close(): Promise<boolean> {
    const { now, sleep, closeGraceMsMax } = this.#modules;
    const { signal } = this.#releasing;
    this.#freedAt = now() + Math.min(this.graceMs(), closeGraceMsMax);
    this.#lose("the client was closed", undefined);
    const until = now() + CLOSE_WAIT_MS_MAX;
    while (!signal.aborted && this.graceMs() > 0) {
      // The holder may still be working, so the key is left to expire.
      if (now() >= until) return (this.#released ??= Promise.resolve(false));
      await sleep(Math.min(this.graceMs(), until - now()), signal);
    }
    return this.release();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  /** A timer of its own, so that the signal does not depend on when a request fails. */
  async #awaitDeadline(): Promise<void> {
    for (let ms = this.remainingMs(); ms > 0; ms = this.remainingMs()) {
      await this.#modules.sleep(ms, this.signal);
    }
  }

  async #keepRenewing(): Promise<void> {
    while (!this.signal.aborted) {
      await this.#modules.sleep(Math.max(0, this.#untilShare(LEASE_SHARES.renew)), this.signal);
      await this.#renew();
    }
  }

  /** Every attempt has the same write id: under a new one, the condition would fail against this lease's own write. */
  async #renew(): Promise<void> {
    const { signal, token } = this;
    const writeId = this.#key.newWriteId();
    const sentAt = instant(this.#modules);
    for (let timeoutMs = this.remainingMs(); timeoutMs > 0; timeoutMs = this.remainingMs()) {
      const sending = { writeId, isRetry: this.#unconfirmed !== undefined, timeoutMs, signal };
      this.#unconfirmed = writeId;
      try {
        const { etag } = await this.#key.renew(sending, { etag: this.#etag, token });
        [this.#etag, this.#unconfirmed, this.#lastFailure] = [etag, undefined, undefined];
        // A response that comes after the deadline must not revive the lease.
        if (this.remainingMs() > 0) this.#begunAt = sentAt;
        return;
      } catch (error) {
        if (!isTemporary(error)) throw error;
        this.#lastFailure = error;
        const pauseMs = isFailover(error) ? FAILOVER_PAUSE_MS : this.#modules.limits.backoffMs;
        // A gateway's `Retry-After` must not cost the lease.
        const pauseMsMax = Math.max(pauseMs, this.remainingMs() / 2);
        await this.#modules.sleep(Math.min(loopPauseMs(error, pauseMs), pauseMsMax), signal);
      }
    }
  }

  /** If the delete succeeds, a renewal in flight fails its condition. If the renewal came first, its version is read. */
  async #remove(): Promise<boolean> {
    const timeoutMs = Math.min(this.#modules.limits.timeoutMs, this.#key.ttlMs);
    const unconfirmed = this.#unconfirmed;
    try {
      if (await this.#key.remove(this.#etag, timeoutMs)) return true;
      return unconfirmed !== undefined && (await this.#key.removeWrite(unconfirmed, timeoutMs));
    } catch (error) {
      if (error instanceof KvError) return false;
      throw error;
    }
  }

  #untilShare(share: number): number {
    return this.#key.ttlMs * share - ageMs(this.#begunAt, this.#modules);
  }

  #lose(why: string, cause: unknown): void {
    if (this.signal.aborted) return;
    const describe = (key: string): string => `the lease on ${key} was lost: ${why}`;
    this.#ended.abort(this.#key.error("lease-lost", describe, { cause }));
    if (this.#released === undefined) this.#modules.onFinished();
  }
}

/** Whether a lease that began then has the usual time for its first renewal. */
export function isFresh(begunAt: Instant, ttlMs: number, modules: LeaseModules): boolean {
  return ageMs(begunAt, modules) < ttlMs * LEASE_SHARES.renew;
}

function ageMs({ monotonicMs, wallMs }: Instant, { now, wallNow }: LeaseModules): number {
  return Math.max(now() - monotonicMs, wallNow() - wallMs);
}

function reasonOf(error: unknown): string {
  return hasCode(error, "condition-unmet") ? "its key was deleted or replaced" : messageOf(error);
}
