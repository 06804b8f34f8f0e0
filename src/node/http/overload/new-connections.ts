import type { Instant } from "../../../ports/clock.ts";
import type { OverloadDetector } from "./overload-detector.ts";

export interface Handshake {
  readonly address: string | undefined;
  readonly begin: () => void;
  readonly close: () => void;
}

/** While connections keep arriving, they go first for `forMs` of every `everyMs`. */
const PRIORITY = { everyMs: 200, forMs: 150, forMsInOverload: 30 };
/** In overload, a handshake costs as much as several requests, and adds nothing to the throughput. */
const HANDSHAKES = { perRequest: 0.02, perUpdate: 1, savedMax: 16, queuedMax: 16, waitMsMax: 500 };
/** A process with time to spare allows more, because its clients may never reuse a connection. */
const SPARE = { utilisationMax: 0.5, handshakesPerUpdate: 6 };
/** A host that connects this rarely, as a health probe does, may exceed `queuedMax`, and goes first. */
const RARE = { max: 8, withinMs: 1_000 };
/** So many new connections between two updates show that clients have more requests than connections. */
const SHORTAGE_ACCEPTS_MIN = 4;
/** The kernel's queue is stuck if it has not been empty for `forMs`, and turns take longer than `turnMs`. */
const STUCK = { forMs: 300, turnMs: 25 };

/**
 * Brings new connections out of the kernel's queue, where their delay is invisible and a health probe waits with them.
 * Node.js accepts one connection per turn of the event loop, so turns must be short while more are pending: no queued
 * request starts meanwhile, and no TLS handshake.
 */
export class NewConnections {
  readonly #detector: OverloadDetector;
  /** Oldest first. */
  readonly #handshakes: (Handshake & { readonly since: Instant; readonly isRare: boolean })[] = [];
  readonly #byAddress = new Map<Handshake["address"], number>();
  #countedFrom: Instant = -Infinity;
  #handshakeBudget = 0;
  #hasAccepted = false;
  /** Since when every turn has accepted a connection. */
  #pendingSince: Instant | undefined;
  /** Since the last update, and in the interval before. */
  #accepts = 0;
  #previousAccepts = 0;
  #priorityFrom: Instant = -Infinity;

  constructor(detector: OverloadDetector) {
    this.#detector = detector;
  }

  get queued(): number {
    return this.#handshakes.length;
  }

  accepted(): void {
    this.#hasAccepted = true;
    this.#accepts += 1;
  }

  queue(handshake: Handshake, since: Instant): void {
    const { isOverloaded } = this.#detector;
    const isRare = isOverloaded && this.#countFrom(handshake, since) <= RARE.max;
    if (isOverloaded && !isRare && this.#handshakes.length >= HANDSHAKES.queuedMax)
      return handshake.close();
    this.#handshakes.push({ ...handshake, since, isRare });
    this.#detector.arrived({ reusesConnection: false });
  }

  /** To be called once at the end of a turn. @returns whether the next turn belongs to new connections */
  takeNextTurn(now: Instant): boolean {
    this.#pendingSince = this.#hasAccepted ? (this.#pendingSince ?? now) : undefined;
    if (!this.#hasAccepted) return false;
    this.#hasAccepted = false;
    if (now - this.#priorityFrom >= PRIORITY.everyMs) this.#priorityFrom = now;
    const forMs = this.#detector.isOverloaded ? PRIORITY.forMsInOverload : PRIORITY.forMs;
    return now - this.#priorityFrom < forMs;
  }

  /** Only a turn that accepts nothing shows that the kernel's queue is empty. */
  get mayBePending(): boolean {
    return this.#pendingSince !== undefined;
  }

  /** @param elapsedMs since the last update */
  areStuck(now: Instant, elapsedMs: number): boolean {
    const pendingMs = now - (this.#pendingSince ?? now);
    return pendingMs >= STUCK.forMs && elapsedMs > this.#accepts * STUCK.turnMs;
  }

  /** In overload the newest goes first, because its client is the likeliest to still need it. @returns whether one began */
  beginHandshake(): boolean {
    const { isOverloaded } = this.#detector;
    if (isOverloaded && this.#handshakeBudget < 1) return false;
    const at = isOverloaded ? this.#handshakes.findLastIndex(({ isRare }) => isRare) : 0;
    // Without a rare one, the index is -1, which is the newest.
    const [handshake] = this.#handshakes.splice(at, 1);
    if (handshake === undefined) return false;
    if (isOverloaded) this.#handshakeBudget -= 1;
    this.#detector.left();
    handshake.begin();
    return true;
  }

  served(requests: number): void {
    this.#earn(requests * HANDSHAKES.perRequest);
  }

  delayMs(now: Instant): number {
    return now - (this.#handshakes[0]?.since ?? now);
  }

  /** Whether clients keep opening connections, because all that they have are in use. */
  get areScarce(): boolean {
    return Math.max(this.#accepts, this.#previousAccepts) >= SHORTAGE_ACCEPTS_MIN;
  }

  update(now: Instant, waitMsMax: number, utilisation: number): void {
    const hasSpareTime = utilisation < SPARE.utilisationMax;
    this.#earn(hasSpareTime ? SPARE.handshakesPerUpdate : HANDSHAKES.perUpdate);
    this.#previousAccepts = this.#accepts;
    this.#accepts = 0;
    const limitMs = this.#detector.isOverloaded ? HANDSHAKES.waitMsMax : waitMsMax;
    const overdue = this.#handshakes.findLastIndex(({ since }) => now - since > limitMs) + 1;
    for (const { close } of this.#handshakes.splice(0, overdue)) {
      this.#detector.left();
      close();
    }
  }

  #countFrom({ address }: Handshake, now: Instant): number {
    if (now - this.#countedFrom >= RARE.withinMs) {
      this.#countedFrom = now;
      // A frequent host stays so, or its first connections in each interval would use up the budget.
      for (const [host, count] of this.#byAddress) {
        if (count > 2 * RARE.max) this.#byAddress.set(host, RARE.max);
        else this.#byAddress.delete(host);
      }
    }
    const count = (this.#byAddress.get(address) ?? 0) + 1;
    this.#byAddress.set(address, count);
    return count;
  }

  #earn(handshakes: number): void {
    this.#handshakeBudget = Math.min(HANDSHAKES.savedMax, this.#handshakeBudget + handshakes);
  }
}
