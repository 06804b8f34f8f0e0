import { hasCode, KvError } from "../../core/errors.ts";
import type { WriteId } from "../../core/ids.ts";
import { timestampOfEtag } from "../../core/version/etag.ts";
import { gatewayWaitMs, loopPauseMs } from "../responses/retry-after.ts";
import { FAILOVER_PAUSE_MS, isFailover, isTemporary, withBucketAdvice } from "./lease-errors.ts";
import type { LeaseKey, LeaseModules, Sending, Version } from "./lease-key.ts";
import { instant, isFresh, type Grant, type Instant, type LastGrant } from "./lease.ts";
import { settleWithin } from "./settle-within.ts";

export interface Attempt {
  /** What to do if the key has a value. */
  readonly ifHeld: "wait" | "fail" | "replace";
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** A lost lease to renew if the key still has its version, instead of waiting for that to expire. */
  readonly resumes?: LastGrant;
  readonly onRetry?: ((error: KvError) => void) | undefined;
}

interface Modules extends LeaseModules {
  /** Receives the cleanup of a failed acquisition, which may outlast the call. */
  readonly onCleanup: (cleanup: Promise<void>) => void;
}

/**
 * One request waits for the lease's length, within these limits: a waiter notices a hung node only after that time. A
 * node needs the end of a wait for the write, so a shorter one than `worthwhile` would only limit that.
 */
const WAIT_MS = { worthwhile: 500, min: 2_000, max: 25_000 };
/** The least timeout of a request while the call has time left, whatever the client's own timeout. */
const REQUEST_MS_MIN = 1_000;
/** How long a call may outlast its timeout or abort, so that even a short timeout gets the cluster's response. */
const OVERRUN_MS = 500;
/** The timeout of each cleanup request: enough to fail over from one hung node. */
const CLEANUP_MS = 3_000;
/** The least time between two requests, in case a node responds without waiting. */
const INTERVAL_MS = 100;

/**
 * Writes the key, and returns a lease with most of its length left.
 * @throws KvError `lock-held` if the key is held and the attempt does not wait, or no longer
 */
export async function acquire(key: LeaseKey, attempt: Attempt, modules: Modules): Promise<Grant> {
  const acquisition = new Acquisition(key, attempt, modules);
  try {
    return await acquisition.run();
  } catch (error) {
    const cleanup = acquisition.undo();
    modules.onCleanup(cleanup);
    const ms = OVERRUN_MS + Math.min(0, acquisition.remainingMs());
    await settleWithin(cleanup, { ms }, modules);
    throw withBucketAdvice(error, key.bucket);
  }
}

class Acquisition {
  readonly #key: LeaseKey;
  readonly #attempt: Attempt;
  readonly #modules: LeaseModules;
  readonly #deadline: number;
  /** A waiter keeps its place in the node's queue by repeating this id. */
  #writeId: WriteId;
  /** When the write was first sent, if it may have been applied since. */
  #unknownSince: Instant | undefined;
  /** The grant that is being renewed before use. */
  #granted: Grant | undefined;
  /** The ETag of the other holder's version that is being replaced. */
  #replaces: string | undefined;

  constructor(key: LeaseKey, attempt: Attempt, modules: LeaseModules) {
    this.#key = key;
    this.#attempt = attempt;
    this.#modules = modules;
    this.#deadline = modules.now() + attempt.timeoutMs;
    const { resumes } = attempt;
    this.#granted = resumes;
    this.#writeId = resumes?.unconfirmed ?? key.newWriteId();
    if (resumes?.unconfirmed !== undefined) this.#unknownSince = resumes.begunAt;
  }

  /** Negative after the deadline. */
  remainingMs(): number {
    return this.#deadline - this.#modules.now();
  }

  async run(): Promise<Grant> {
    const { now, sleep } = this.#modules;
    const { signal } = this.#attempt;
    for (;;) {
      signal.throwIfAborted();
      const [startedAt, isRenewal] = [now(), this.#granted !== undefined];
      try {
        const grant = await this.#write();
        if (isFresh(grant.begunAt, this.#key.ttlMs, this.#modules)) return grant;
        if (isRenewal && now() >= this.#deadline) throw tooSlow(this.#key);
      } catch (error) {
        this.#handle(error);
        if (now() >= this.#deadline) throw hasCode(error, "condition-unmet") ? this.#held() : error;
        if ((gatewayWaitMs(error) ?? -Infinity) >= this.remainingMs()) throw error;
        if (isTemporary(error)) this.#attempt.onRetry?.(error);
        const intervalMs = isFailover(error) ? FAILOVER_PAUSE_MS : INTERVAL_MS;
        const nextAt = Math.min(startedAt + intervalMs, this.#deadline);
        await sleep(loopPauseMs(error, Math.max(0, nextAt - now())), signal);
      }
    }
  }

  /** Frees what the failed acquisition may hold. If that rejects, the lease expires. */
  async undo(): Promise<void> {
    const etag = this.#granted?.etag;
    if (this.#unknownSince === undefined) {
      if (etag !== undefined) await this.#key.remove(etag, CLEANUP_MS);
    } else if (etag === undefined && this.#replaces !== undefined) {
      // A delete with the write's condition would remove the other holder's version.
      await this.#key.removeWrite(this.#writeId, CLEANUP_MS);
    } else await this.#key.revoke(this.#writeId, etag, CLEANUP_MS);
  }

  /** A node that recognises a repeated write does not say when it was applied, so the lease counts from the first. */
  async #write(): Promise<Grant> {
    const isRetry = this.#unknownSince !== undefined;
    const sentAt = (this.#unknownSince ??= instant(this.#modules));
    const { etag, waitedMs = 0 } = await this.#send(isRetry);
    const token = this.#granted?.token ?? timestampOfEtag(etag);
    if (token === undefined) throw new KvError("answer-invalid", `${etag} is not a node's ETag`);
    const begunAt = {
      monotonicMs: sentAt.monotonicMs + waitedMs,
      wallMs: sentAt.wallMs + waitedMs,
    };
    this.#restart({ token, etag, begunAt });
    return { token, etag, begunAt };
  }

  #send(isRetry: boolean): Promise<Version> {
    const { ifHeld, onRetry: onNoSpace, signal } = this.#attempt;
    const remainingMs = this.remainingMs();
    const requestTimeoutMs = Math.max(this.#modules.limits.timeoutMs, REQUEST_MS_MIN);
    const limitMs = remainingMs + OVERRUN_MS;
    const timeoutMs = Math.min(requestTimeoutMs, limitMs);
    const sending: Sending = { writeId: this.#writeId, isRetry, timeoutMs, signal, onNoSpace };
    if (this.#granted !== undefined) return this.#key.renew(sending, this.#granted);
    if (this.#replaces !== undefined) return this.#key.replace(sending, this.#replaces);
    if (ifHeld !== "wait") return this.#key.create(sending, 0);
    const longestMs = Math.min(Math.max(this.#key.ttlMs, WAIT_MS.min), WAIT_MS.max);
    const waitMs = remainingMs < WAIT_MS.worthwhile ? 0 : Math.min(remainingMs, longestMs);
    return this.#key.create(
      { ...sending, timeoutMs: Math.min(waitMs + requestTimeoutMs, limitMs) },
      waitMs,
    );
  }

  /** Prepares the next request after a failed one, or throws if there must be none. */
  #handle(error: unknown): void {
    if (this.#attempt.signal.aborted || !(error instanceof KvError)) throw error;
    if (error.outcome === "not-applied") this.#unknownSince = undefined;
    if (error.code !== "condition-unmet") {
      if (isTemporary(error)) return;
      throw error;
    }
    const wasGranted = this.#granted !== undefined;
    // An id under which a lease may have begun and ended would be refused for good.
    if (wasGranted || error.data.reason === "superseded" || this.#attempt.ifHeld === "replace") {
      this.#restart(undefined);
    }
    if (this.#attempt.ifHeld === "replace") this.#replaces = error.data.etag;
    if (this.#attempt.ifHeld === "fail" && !wasGranted) throw this.#held();
  }

  #restart(granted: Grant | undefined): void {
    this.#granted = granted;
    this.#writeId = this.#key.newWriteId();
    this.#unknownSince = undefined;
  }

  #held(): KvError {
    const { ifHeld, timeoutMs } = this.#attempt;
    const waited = ifHeld === "fail" ? "" : ` after ${timeoutMs} ms of waiting`;
    const describe = (key: string): string => `${key} has another holder${waited}`;
    // The revocation of a delayed attempt can fail, and the attempt may then take the key for one lease.
    const data = { outcome: "unknown", writeId: this.#writeId } as const;
    return this.#key.error("lock-held", describe, this.#unknownSince === undefined ? {} : data);
  }
}

function tooSlow(key: LeaseKey): KvError {
  const describe = (place: string): string =>
    `the cluster responds too slowly for a lease of ${key.ttlMs} ms on ${place}; raise its length`;
  return key.error("write-unavailable", describe);
}
