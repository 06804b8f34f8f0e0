import { TenantShares, type Tenant } from "./tenant-shares.ts";

interface Waiting {
  readonly bytes: number;
  readonly tenant: Tenant;
  readonly onAdmit: () => void;
}

/**
 * A semaphore weighted by bytes, with fair queueing between tenants, which are usually users. Each tenant's callers are
 * admitted in order of arrival, and freed capacity goes to a tenant within its share, or else to the one that holds
 * the least. With one tenant, this is a FIFO queue.
 *
 * A tenant's share is `bytesMax` divided by the number of tenants that hold bytes or wait. The limit is soft in two
 * ways. A tenant within its share does not wait for the others, and may use some headroom above `bytesMax` (see
 * {@link TenantShares}). And a tenant that holds nothing may reserve more than its share, or than `bytesMax` (`#fits`).
 */
export class ByteBudget {
  #bytesMax: number;
  readonly #taken = new TenantShares();
  /** The waiters of each tenant that has any. The tenant that was served last comes last, to break ties round-robin. */
  readonly #queues = new Map<Tenant, Set<Waiting>>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytesMax(): number {
    return this.#bytesMax;
  }

  /** Growing admits waiters; shrinking does not affect those already admitted. */
  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax;
    this.#admitWaiters();
  }

  /**
   * Tries to reserve bytes. An unused budget admits any size.
   *
   * @returns false if the caller must wait
   */
  enter(bytes: number, tenant?: Tenant): boolean {
    const isAdmitted = this.#admits(bytes, tenant);
    if (isAdmitted) this.#taken.add(tenant, bytes);
    return isAdmitted;
  }

  #admits(bytes: number, tenant: Tenant): boolean {
    const nobodyWaits = this.#queues.size === 0;
    if (nobodyWaits && this.#taken.total + bytes <= this.#bytesMax) return true;
    if (this.#queues.has(tenant)) return false;
    // A tenant that neither holds nor waits is not counted yet.
    const tenants = this.#activeTenants + (this.#taken.heldBy(tenant) === 0 ? 1 : 0);
    // The caller may overtake waiting tenants only within its share.
    return (
      (nobodyWaits && this.#fits({ bytes, tenant }, tenants)) ||
      this.#taken.isWithinShare(tenant, bytes, { max: this.#bytesMax, tenants })
    );
  }

  /** Queues after `enter` has failed, and calls `onAdmit` once reserved. @returns a function that cancels the wait */
  wait(bytes: number, onAdmit: () => void, tenant?: Tenant): () => void {
    const waiting = { bytes, tenant, onAdmit };
    const queue = this.#queues.get(tenant) ?? new Set();
    this.#queues.set(tenant, queue.add(waiting));
    return () => {
      if (!queue.delete(waiting)) return;
      if (queue.size === 0) this.#queues.delete(tenant);
      // The waiter behind the cancelled one may need fewer bytes, and fit now.
      this.#admitWaiters();
    };
  }

  /** Releases a reservation of `enter` or `wait`. */
  leave(bytes: number, tenant?: Tenant): void {
    this.#taken.add(tenant, -bytes);
    this.#admitWaiters();
  }

  /** The number of tenants that hold bytes or wait for them. */
  get #activeTenants(): number {
    let { tenants } = this.#taken;
    for (const tenant of this.#queues.keys()) if (this.#taken.heldBy(tenant) === 0) tenants += 1;
    return tenants;
  }

  /**
   * Whether the reservation fits under `bytesMax`. A tenant that holds nothing needs only one share to be free, however
   * much it asks for. Otherwise the small reservations of others could starve a large one.
   */
  #fits({ bytes, tenant }: Omit<Waiting, "onAdmit">, tenants: number): boolean {
    const holdsNothing = this.#taken.heldBy(tenant) === 0;
    const needed = holdsNothing ? Math.min(bytes, this.#bytesMax / tenants) : bytes;
    return this.#taken.total + needed <= this.#bytesMax;
  }

  #admitWaiters(): void {
    while (this.#queues.size > 0) {
      const next = this.#nextToAdmit();
      if (next === undefined) return;
      const { bytes, tenant, onAdmit } = next;
      this.#dequeue(next);
      this.#taken.add(tenant, bytes);
      onAdmit();
    }
  }

  /** Removes the waiter, and moves its tenant behind the others if it has more waiters. */
  #dequeue(waiting: Waiting): void {
    const queue = this.#queues.get(waiting.tenant);
    this.#queues.delete(waiting.tenant);
    if (queue === undefined) return;
    queue.delete(waiting);
    if (queue.size > 0) this.#queues.set(waiting.tenant, queue);
  }

  /** The first waiter of a tenant within its share, or else of the tenant that holds the least, if it fits. */
  #nextToAdmit(): Waiting | undefined {
    const taken = this.#taken;
    const limit = { max: this.#bytesMax, tenants: this.#activeTenants };
    let least: Waiting | undefined;
    for (const [tenant, [first]] of this.#queues) {
      if (first !== undefined && taken.isWithinShare(tenant, first.bytes, limit)) return first;
      if (least === undefined || taken.heldBy(tenant) < taken.heldBy(least.tenant)) least = first;
    }
    return least !== undefined && this.#fits(least, limit.tenants) ? least : undefined;
  }
}
