import { KvError } from "../../core/errors.ts";
import { Fifo } from "../sending/fifo.ts";
import type { ClientModules } from "../options.ts";
import { ContentionBackoff } from "../sending/contention-backoff.ts";
import { SignalGroups } from "../shared-signal.ts";
import { TIMER_MS_MAX } from "../sending/timer.ts";

/** Maximum number of idle keys whose contention backoff is remembered. */
const IDLE_MAX = 1_000;

interface Waiting {
  readonly resolve: () => void;
  readonly reject: (reason: unknown) => void;
  isOver: boolean;
}

interface Key {
  readonly backoff: ContentionBackoff;
  readonly waiting: Fifo<Waiting>;
  isBusy: boolean;
  /** When an update last succeeded, and why the one after it failed. */
  succeededAt: number;
  failure: KvError | undefined;
}

interface Limits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** Serialises one client's updates of each key, because concurrent ones would only conflict with each other. */
export class KeyUpdates {
  readonly #keys = new Map<string, Key>();
  readonly #waitingMax: number;
  readonly #modules: Pick<ClientModules, "now" | "random">;
  #waiting = 0;
  readonly #bySignal = new SignalGroups<Waiting>((waiting, reason) => {
    waiting.isOver = true;
    waiting.reject(reason);
  });

  constructor(
    { waitingMax }: { readonly waitingMax: number },
    modules: Pick<ClientModules, "now" | "random">,
  ) {
    this.#waitingMax = waitingMax;
    this.#modules = modules;
  }

  /**
   * Runs an update once it holds the key's lock. If a merge hangs, the lock is released after the update's timeout.
   * @throws KvError `overloaded`; `write-unavailable` if no update of the key has succeeded within this one's timeout
   */
  async inTurn<T>(
    id: string,
    limits: Limits,
    update: (backoff: ContentionBackoff) => Promise<T>,
  ): Promise<T> {
    const { now } = this.#modules;
    const since = now();
    const key = this.#keyOf(id);
    if (key.isBusy) await this.#waitForLock(key, limits.signal);
    key.isBusy = true;
    let holdsLock = true;
    const unlock = (): void => {
      clearTimeout(timer);
      if (holdsLock) this.#unlock(id, key);
      holdsLock = false;
    };
    const timer = setTimeout(unlock, Math.min(limits.timeoutMs, TIMER_MS_MAX));
    try {
      checkProgress(key, { since, now: now(), timeoutMs: limits.timeoutMs });
      const result = await update(key.backoff);
      key.succeededAt = now();
      key.failure = undefined;
      return result;
    } catch (error) {
      if (error instanceof KvError) key.failure = error;
      throw error;
    } finally {
      unlock();
    }
  }

  #keyOf(id: string): Key {
    const known = this.#keys.get(id);
    if (known !== undefined) return known;
    const { now, random } = this.#modules;
    const key = {
      backoff: new ContentionBackoff(random),
      waiting: new Fifo<Waiting>(),
      isBusy: false,
      succeededAt: now(),
      failure: undefined,
    };
    this.#keys.set(id, key);
    return key;
  }

  async #waitForLock({ waiting }: Key, signal: AbortSignal | undefined): Promise<void> {
    if (this.#waiting >= this.#waitingMax) {
      const detail = `${this.#waiting} updates are waiting in this client (waitingMax): await some before you make more`;
      throw new KvError("overloaded", detail);
    }
    signal?.throwIfAborted();
    this.#waiting += 1;
    let own: Waiting | undefined;
    try {
      await new Promise<void>((resolve, reject) => {
        own = { resolve, reject, isOver: false };
        waiting.push(own);
        if (signal !== undefined) this.#bySignal.add(signal, own);
      });
    } finally {
      this.#waiting -= 1;
      if (signal !== undefined && own !== undefined) this.#bySignal.delete(signal, own);
    }
  }

  #unlock(id: string, key: Key): void {
    const { waiting } = key;
    while (waiting.first?.isOver === true) waiting.shift();
    const next = waiting.first;
    if (next !== undefined) {
      waiting.shift();
      next.isOver = true;
      return next.resolve();
    }
    key.isBusy = false;
    this.#keys.delete(id);
    if (key.backoff.isFree) return;
    // Reinserting keeps the map in least-recently-used order.
    this.#keys.set(id, key);
    if (this.#keys.size <= IDLE_MAX) return;
    for (const [eldest, { isBusy }] of this.#keys) {
      if (isBusy) continue;
      this.#keys.delete(eldest);
      return;
    }
  }
}

/** Fails fast if the key is unwritable. Otherwise queued updates would each wait for their own timeout in turn. */
function checkProgress(
  { failure, succeededAt }: Key,
  {
    since,
    now,
    timeoutMs,
  }: { readonly since: number; readonly now: number; readonly timeoutMs: number },
): void {
  if (failure === undefined || now - Math.max(since, succeededAt) < timeoutMs) return;
  const detail = `no update of the key has succeeded for ${timeoutMs} ms; last error: ${failure.message}`;
  throw new KvError("write-unavailable", detail, {}, { cause: failure });
}
