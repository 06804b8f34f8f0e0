/** Whose work it is, usually a user's name. Work without a user belongs to the tenant `undefined`. */
export type Tenant = string | undefined;

/** How far tenants within their fair share may exceed a limit that others have filled, as a fraction of it. */
const HEADROOM = 0.25;

/**
 * Tracks how much of a limited resource each tenant holds, to share it fairly. One tenant may use the whole limit, and
 * running work cannot be preempted. The others therefore get headroom above the limit, as long as each stays within an
 * equal share of it. With a limit of 100 that A has filled, B may still take 25.
 */
export class TenantShares {
  readonly #held = new Map<string, number>();
  /** Apart from the map, because V8 is slow to look up `undefined`, and every request comes here several times. */
  #heldAnonymously = 0;
  #total = 0;

  get total(): number {
    return this.#total;
  }

  /** The number of tenants that hold something. */
  get tenants(): number {
    return this.#held.size + (this.#heldAnonymously === 0 ? 0 : 1);
  }

  entries(): readonly (readonly [Tenant, number])[] {
    return [...this.#held, [undefined, this.#heldAnonymously] as const].filter(
      ([, held]) => held !== 0,
    );
  }

  heldBy(tenant: Tenant): number {
    return tenant === undefined ? this.#heldAnonymously : (this.#held.get(tenant) ?? 0);
  }

  /** @param amount an integer; negative to release */
  add(tenant: Tenant, amount: number): void {
    const held = this.heldBy(tenant) + amount;
    if (tenant === undefined) this.#heldAnonymously = held;
    else if (held === 0) this.#held.delete(tenant);
    else this.#held.set(tenant, held);
    this.#total += amount;
  }

  /** Whether the tenant may take this much more, within the limit or from the headroom. */
  admits(tenant: Tenant, amount: number, max: number): boolean {
    if (this.#total + amount <= max) return true;
    const tenants = this.tenants + (this.heldBy(tenant) === 0 ? 1 : 0);
    return this.isWithinShare(tenant, amount, { max, tenants });
  }

  /** Whether the amount fits both the tenant's share and the headroom. */
  isWithinShare(
    tenant: Tenant,
    amount: number,
    { max, tenants }: { readonly max: number; readonly tenants: number },
  ): boolean {
    return (
      this.heldBy(tenant) + amount <= max / tenants && this.#total + amount <= max * (1 + HEADROOM)
    );
  }
}
