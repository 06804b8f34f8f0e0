import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import type { Attempt } from "./acquire.ts";
import type { LeaseKey, LeaseModules } from "./lease-key.ts";
import type { HeldLease } from "./lease.ts";
import { RenewedRegistration, type Registration } from "./registration.ts";
import { settleWithin } from "./settle-within.ts";

interface Limits {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  readonly onRetry?: Attempt["onRetry"];
}

interface Modules extends Pick<LeaseModules, "now" | "sleep"> {
  readonly take: (key: LeaseKey, attempt: Omit<Attempt, "signal"> & Limits) => Promise<HeldLease>;
  /** Makes closing wait for the promise. */
  readonly track: (promise: Promise<unknown>) => void;
}

/** The registrations of one client. A key has at most one: that of the last call that succeeded. */
export class Registrations {
  readonly #closing: AbortSignal;
  readonly #modules: Modules;
  readonly #current = new Map<string, RenewedRegistration>();
  /** Per key: settles when all calls so far have. */
  readonly #calls = new Map<string, Promise<unknown>>();

  constructor(closing: AbortSignal, modules: Modules) {
    this.#closing = closing;
    this.#modules = modules;
  }

  register(key: LeaseKey, limits: Limits): Promise<Registration> {
    const id = idOf(key);
    const earlier = this.#calls.get(id);
    const call = earlier ? this.#replaceAfter(earlier, key, limits) : this.#replace(key, limits);
    const calls: Promise<unknown> = Promise.allSettled([earlier ?? call, call]).then(
      () => this.#calls.get(id) === calls && this.#calls.delete(id),
    );
    this.#calls.set(id, calls);
    return call;
  }

  close(): void {
    for (const registration of this.#current.values()) {
      this.#modules.track(registration.end(this.#closing.reason));
    }
  }

  async #replaceAfter(
    earlier: Promise<unknown>,
    key: LeaseKey,
    limits: Limits,
  ): Promise<Registration> {
    const { timeoutMs, signal } = limits;
    const { now } = this.#modules;
    const deadline = now() + timeoutMs;
    if (await settleWithin(earlier, { ms: timeoutMs, signal }, this.#modules)) {
      return this.#replace(key, { ...limits, timeoutMs: deadline - now() });
    }
    signal?.throwIfAborted();
    const describe = (place: string): string =>
      `an earlier call to register ${place} did not finish within ${timeoutMs} ms; nothing was sent`;
    throw key.error("write-unavailable", describe);
  }

  /** The earlier registration ends only after the write, so the instance stays listed throughout. */
  async #replace(key: LeaseKey, limits: Limits): Promise<Registration> {
    const { take, track } = this.#modules;
    const first = await take(key, { ifHeld: "replace", ...limits });
    // Closing has then released the lease.
    this.#closing.throwIfAborted();
    const registration = new RenewedRegistration(first, (resumes, signal) =>
      take(key, { ifHeld: "wait", timeoutMs: Infinity, signal, resumes, onRetry: limits.onRetry }),
    );
    const id = idOf(key);
    const replaced = this.#current.get(id);
    this.#current.set(id, registration);
    registration.signal.addEventListener("abort", () => {
      if (this.#current.get(id) === registration) this.#current.delete(id);
    });
    const describe = (place: string): string =>
      `the registration of ${place} was replaced by a later one`;
    if (replaced !== undefined) track(replaced.end(key.error("lease-lost", describe)));
    return registration;
  }
}

function idOf({ bucket = DEFAULT_BUCKET, name }: LeaseKey): string {
  return `${bucket}/${name}`;
}
