import type { Instant } from "../../../ports/clock.ts";
import type { OverloadDetector } from "./overload-detector.ts";

export interface Handshake {
  readonly address: string | undefined;
  readonly begin: () => void;
  readonly close: () => void;
}

/** In overload, a handshake costs as much as several requests, and adds nothing to the throughput. */
const HANDSHAKES = { perRequest: 0.02, perUpdate: 1, savedMax: 16, queuedMax: 16, waitMsMax: 500 };
/** A process with time to spare allows more, because its clients may never reuse a connection. */
const SPARE = { utilisationMax: 0.5, handshakesPerUpdate: 6 };
/** A host that connects this rarely, as a health probe does, may exceed `queuedMax`, and goes first. */
const RARE = { max: 8, withinMs: 1_000 };
/** So many new connections between two updates show that clients have more requests than connections. */
const SHORTAGE_ACCEPTS_MIN = 4;

/** Counts new connections, and decides when their TLS handshakes begin. */
export class NewConnections {
  readonly #detector: OverloadDetector;
  /** Oldest first. */
  readonly #handshakes: (Handshake & { readonly since: Instant; readonly isRare: boolean })[] = [];
  readonly #byAddress = new Map<Handshake["address"], number>();
  #countedFrom: Instant = -Infinity;
  #handshakeBudget = 0;
  /** Since the last update, and in the interval before. */
  #accepts = 0;
  #previousAccepts = 0;

  constructor(detector: OverloadDetector) {
    this.#detector = detector;
  }

  get queued(): number {
    return this.#handshakes.length;
  }

  accepted(): void {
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
