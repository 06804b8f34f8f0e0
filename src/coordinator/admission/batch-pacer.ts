import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import { TenantShares } from "../../core/limits/tenant-shares.ts";
import { waitInQueue, type Clock, type Instant } from "../../ports/clock.ts";

/** A user with more items on the node than two full batches, running or queued, is heavy. The others are light. */
const LIGHT_ITEMS_MAX = 2 * BATCH_ITEMS_MAX;
/** How long a user counts as active after an operation. */
const ACTIVE_MS = 1_000;
const SLICE_ITEMS = 64;
/** A slice that takes longer is waiting for a disk or a lock, not using the CPU, so the next one starts beside it. */
const SLICE_MS_MAX = 25;

/** Who waits for a turn, which is the right to run one slice, and until when. */
interface Turn {
  readonly user: string | undefined;
  /** From then on a slice runs out of turn, so that pacing does not make it time out. */
  readonly until: Instant;
}

/**
 * Keeps one user's large batches from slowing other users' requests. Admission limits cannot do that: an admitted
 * request still waits, in each of its rounds, for the CPU time of all running batches. So while a light user is active,
 * the batches of heavy users run in slices of 64 items, one slice at a time.
 */
export class BatchPacer {
  readonly #clock: Clock;
  /** The number of batch items of each user, running or queued. */
  readonly #items = new TenantShares();
  readonly #activeAt = new Map<string, Instant>();
  /** A semaphore that counts items, not bytes. It admits one full slice, or several short ones. */
  readonly #slices = new ByteBudget(SLICE_ITEMS);

  constructor({ clock }: { readonly clock: Clock }) {
    this.#clock = clock;
  }

  noteOperation(user: string, at: Instant): void {
    this.#activeAt.set(user, at);
  }

  /** Counts a batch's items as the user's load. */
  track(user: string, items: number): Disposable {
    this.#items.add(user, items);
    return { [Symbol.dispose]: () => this.#items.add(user, -items) };
  }

  /** Whether this user is heavy, and a light one is active. */
  mustPace(user: string | undefined): boolean {
    if (this.#items.heldBy(user) <= LIGHT_ITEMS_MAX) return false;
    const since = this.#clock.now() - ACTIVE_MS;
    for (const [other, at] of this.#activeAt) {
      if (at < since) this.#activeAt.delete(other);
      else if (this.#items.heldBy(other) <= LIGHT_ITEMS_MAX) return true;
    }
    return false;
  }

  async pace<I>(
    items: readonly I[],
    turn: Turn,
    run: (slice: readonly I[]) => Promise<void>,
  ): Promise<void> {
    const slices: Promise<void>[] = [];
    for (let at = 0; at < items.length; at += SLICE_ITEMS) {
      const slice = items.slice(at, at + SLICE_ITEMS);
      slices.push(this.#inTurn(slice.length, turn, () => run(slice)));
    }
    await Promise.all(slices);
  }

  async #inTurn(items: number, turn: Turn, run: () => Promise<void>): Promise<void> {
    let hasTurn = await this.#waitForTurn(items, turn);
    // Called by the timer or at the end of the slice, or by both. Only the first call releases the turn.
    const leave = (): void => {
      timer.cancel();
      if (hasTurn) this.#slices.leave(items, turn.user);
      hasTurn = false;
    };
    const timer = this.#clock.after(SLICE_MS_MAX, leave);
    await run().finally(leave);
  }

  /** @returns false if the wait timed out: the slice then runs anyway, and has nothing to release */
  #waitForTurn(items: number, { user, until }: Turn): Promise<boolean> {
    if (this.#slices.enter(items, user)) return Promise.resolve(true);
    return waitInQueue(this.#clock, until, (onEnd) =>
      this.#slices.wait(items, () => onEnd(true), user),
    );
  }
}
