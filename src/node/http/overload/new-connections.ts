import type { Instant } from "../../../ports/clock.ts";
import type { RawConnection } from "../../io/raw-connections.ts";
import type { OverloadDetector } from "./overload-detector.ts";

export interface SheddingOptions {
  /** Every client connection begins with a TLS handshake. */
  readonly hasTls: boolean;
  readonly requestTimeoutMaxMs: number;
}

/** Beyond these limits, an overloaded process resets a connection. A prompt reset spares a TLS client its handshake too. */
const OVERLOADED = { queuedMax: { plain: 1_024, tls: 16 }, waitMsMax: 2_000 };
/** In overload, a handshake costs as much as several requests, and adds nothing to the throughput. */
const HANDSHAKES = { perRequest: 0.02, perUpdate: 1, savedMax: 16 };
/** A process with time to spare allows more, because its clients may never reuse a connection. */
const SPARE = { utilisationMax: 0.5, handshakesPerUpdate: 6 };
/** A host that connects this rarely, as a health probe does, may exceed `queuedMax`, and goes first. */
const RARE = { max: 8, withinMs: 1_000 };
/** So many new connections between two updates show that clients have more requests than connections. */
const SHORTAGE_ACCEPTS_MIN = 4;
/** After so many in one turn, more probably wait in the kernel, where a probe would be behind them. */
const BACKLOG = { acceptsMin: 24, lastsMs: 200 };

/** The connections that the process has accepted, but does not read yet. They cost little more than a descriptor. */
export class NewConnections {
  readonly #options: SheddingOptions;
  readonly #detector: OverloadDetector;
  readonly #onShed: (count: number) => void;
  /** Oldest first. */
  readonly #queue: (RawConnection & { readonly since: Instant; readonly isRare: boolean })[] = [];
  readonly #byAddress = new Map<string | undefined, number>();
  #countedFrom: Instant = -Infinity;
  #calmAt: Instant = -Infinity;
  #backlogEndsAt: Instant = -Infinity;
  #handshakeBudget = 0;
  /** In this turn, since the last update, and in the interval before. */
  readonly #accepts = { inTurn: 0, current: 0, previous: 0 };

  constructor(
    options: SheddingOptions,
    detector: OverloadDetector,
    onShed: (count: number) => void,
  ) {
    this.#options = options;
    this.#detector = detector;
    this.#onShed = onShed;
  }

  get queued(): number {
    return this.#queue.length;
  }

  queue(connection: RawConnection, since: Instant): void {
    this.#accepts.inTurn += 1;
    this.#accepts.current += 1;
    const { isOverloaded } = this.#detector;
    const isRare = isOverloaded && this.#countFrom(connection.address(), since) <= RARE.max;
    const queuedMax = OVERLOADED.queuedMax[this.#options.hasTls ? "tls" : "plain"];
    if (isOverloaded && !isRare && this.#queue.length >= queuedMax) {
      this.#onShed(1);
      return connection.reset();
    }
    this.#queue.push({ ...connection, since, isRare });
    this.#detector.arrived({ reusesConnection: false });
  }

  /** @returns how many connections may begin now. A handshake takes its time in later turns. */
  endTurn(finishedRequests: number, now: Instant): number {
    this.#earn(finishedRequests * HANDSHAKES.perRequest);
    if (this.#accepts.inTurn >= BACKLOG.acceptsMin) this.#backlogEndsAt = now + BACKLOG.lastsMs;
    this.#accepts.inTurn = 0;
    return this.#options.hasTls || now < this.#backlogEndsAt ? 1 : Infinity;
  }

  /**
   * In overload the newest goes first, because its client is the likeliest to still need it.
   * @param isOnlyRare the process cannot even refuse the requests of its open connections
   * @returns whether one began
   */
  beginOne(isOnlyRare: boolean): boolean {
    const { isOverloaded } = this.#detector;
    const isRationed = isOverloaded && this.#options.hasTls;
    if (isRationed && this.#handshakeBudget < 1) return false;
    // Without a rare one, the index is -1, which is the newest.
    const at = isOverloaded ? this.#queue.findLastIndex(({ isRare }) => isRare) : 0;
    if (isOnlyRare && at === -1) return false;
    const [connection] = this.#queue.splice(at, 1);
    if (connection === undefined) return false;
    if (isRationed) this.#handshakeBudget -= 1;
    this.#detector.left();
    connection.begin();
    return true;
  }

  delayMs(now: Instant): number {
    return now - (this.#queue[0]?.since ?? now);
  }

  /** Whether clients keep opening connections, because all that they have are in use. */
  get areScarce(): boolean {
    return Math.max(this.#accepts.current, this.#accepts.previous) >= SHORTAGE_ACCEPTS_MIN;
  }

  update(now: Instant, utilisation: number): void {
    const hasSpareTime = utilisation < SPARE.utilisationMax;
    this.#earn(hasSpareTime ? SPARE.handshakesPerUpdate : HANDSHAKES.perUpdate);
    this.#accepts.previous = this.#accepts.current;
    this.#accepts.current = 0;
    if (!this.#detector.isOverloaded) this.#calmAt = now;
    // Those that waited when the overload began get their chance of a 429 too.
    const isStrict = now - this.#calmAt > OVERLOADED.waitMsMax;
    const limitMs = isStrict ? OVERLOADED.waitMsMax : this.#options.requestTimeoutMaxMs;
    const overdue = this.#queue.findLastIndex(({ since }) => now - since > limitMs) + 1;
    if (overdue > 0) this.#onShed(overdue);
    this.resetOldest(overdue);
  }

  resetOldest(count: number): void {
    for (const { reset } of this.#queue.splice(0, count)) {
      this.#detector.left();
      reset();
    }
  }

  #countFrom(address: string | undefined, now: Instant): number {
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
