import { RateLimit } from "../../../core/access/rate-limit.ts";
import type { User } from "../../../core/access/users.ts";
import { KvError } from "../../../core/errors.ts";
import { LogRateLimiter } from "../../../core/limits/log-rate-limiter.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";

/**
 * Leases have a token bucket of their own, so that a burst of other requests does not cost a user its locks. Not every
 * client marks its locks as leases, so unmarked requests that may renew or release one share that bucket, at a lower
 * priority. The highest priority comes first, and `allowanceOf` in `routes/key-writes.ts` says which request gets
 * which.
 */
const LEASE_PRIORITIES = ["renewal", "release-or-ttl", "conditional-delete"] as const;

/** Which of a user's token buckets a request draws from, and with which priority. */
export type Allowance = "general" | "listing" | (typeof LEASE_PRIORITIES)[number];

interface UserState {
  readonly general: RateLimit;
  /** The work of listings, which delays only further listings. */
  readonly scans: RateLimit;
  readonly leases: RateLimit;
  readonly logLimiter: LogRateLimiter;
}

/** Enforces each user's `requestsPerSecond` on this node. */
export class UserRates {
  readonly #telemetry: Telemetry;
  /** Changed users are new objects, so their limits apply at once and removed users leave nothing behind. */
  readonly #states = new WeakMap<User, UserState>();

  constructor(telemetry: Telemetry) {
    this.#telemetry = telemetry;
  }

  /** @throws KvError `rate-limited` */
  charge(user: User, operations: number, allowance: Allowance): void {
    const { name, requestsPerSecond } = user;
    if (requestsPerSecond === undefined) return;
    const state = this.#stateOf(user, requestsPerSecond);
    const now = performance.now();
    const scanWaitMs = allowance === "listing" ? state.scans.take(0, now) : undefined;
    const retryAfterMs =
      allowance === "general" || allowance === "listing"
        ? (scanWaitMs ?? state.general.take(operations, now))
        : state.leases.take(operations, now, LEASE_PRIORITIES.indexOf(allowance));
    if (retryAfterMs === undefined) return;
    const { log, metrics } = this.#telemetry;
    metrics.rateLimited.with().add(operations);
    const suppressed = state.logLimiter.take(now);
    if (suppressed !== undefined) log.info({ user: name, suppressed }, "a user is rate-limited");
    const detail = `user '${name}' is limited to ${requestsPerSecond} operations per second on each node; retry later`;
    throw new KvError("rate-limited", detail, { retryAfterMs });
  }

  #stateOf(user: User, requestsPerSecond: number): UserState {
    let state = this.#states.get(user);
    if (state === undefined) {
      state = {
        logLimiter: new LogRateLimiter({ perSecond: 1 / 60, burst: 1 }),
        general: new RateLimit(requestsPerSecond),
        scans: new RateLimit(requestsPerSecond),
        leases: new RateLimit(requestsPerSecond, { priorities: LEASE_PRIORITIES.length }),
      };
      this.#states.set(user, state);
    }
    return state;
  }

  /** Adds a cost that is known only after a listing has run. It never rejects, but delays later listings. */
  surcharge(user: User, operations: number): void {
    this.#states.get(user)?.scans.surcharge(operations, performance.now());
  }
}
