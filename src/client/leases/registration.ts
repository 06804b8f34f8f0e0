import { KvError } from "../../core/errors.ts";
import { shown } from "../arguments.ts";
import type { HeldLease, LastGrant } from "./lease.ts";

/** A registered instance. It is renewed in the background, and keeps the process alive until it ends. */
export interface Registration extends AsyncDisposable {
  /**
   * Aborts when the registration has ended for good: it was released, this client registered the name again, or the
   * cluster refuses it, for example because the bucket was removed. An outage does not end it.
   */
  readonly signal: AbortSignal;
  /**
   * Deregisters the instance. It may be called repeatedly, and does not reject if the cluster is unavailable.
   * @returns whether the cluster confirmed it
   */
  release(): Promise<boolean>;
}

/** The prefix of the keys of a service's instances. */
export function servicePrefix(service: string): string {
  checkName("a service's name", service);
  if (!service.includes("/")) return `${service}/`;
  throw new KvError("key-invalid", "a service's name must not contain '/', which ends it in a key");
}

/** @throws TypeError */
export function checkName(what: string, name: unknown): void {
  if (typeof name === "string" && name !== "") return;
  throw new TypeError(`${what} must be a string that is not empty, not ${shown(name)}`);
}

/** Resumes the lost lease, or else waits until the key is free: two processes must not overwrite each other in turn. */
type NextLease = (lost: LastGrant, signal: AbortSignal) => Promise<HeldLease>;

/** A series of leases on one key: whenever one is lost, the next is acquired. */
export class RenewedRegistration implements Registration {
  readonly #ended = new AbortController();
  readonly #finished: Promise<boolean>;

  constructor(first: HeldLease, next: NextLease) {
    this.#finished = this.#keep(first, next).catch((error: unknown) => {
      this.#ended.abort(error);
      return false;
    });
  }

  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  release(): Promise<boolean> {
    return this.end(undefined);
  }

  /** Releases it, with this reason for its signal. */
  end(reason: unknown): Promise<boolean> {
    this.#ended.abort(reason);
    return this.#finished;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  async #keep(first: HeldLease, next: NextLease): Promise<boolean> {
    for (let lease = first; ; lease = await next(lease.lastGrant(), this.signal)) {
      await firstAborted(lease.signal, this.signal);
      if (this.signal.aborted) return lease.release();
    }
  }
}

function firstAborted(...signals: readonly AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      for (const signal of signals) signal.removeEventListener("abort", end);
      resolve();
    };
    for (const signal of signals) signal.addEventListener("abort", end);
    if (signals.some(({ aborted }) => aborted)) end();
  });
}
