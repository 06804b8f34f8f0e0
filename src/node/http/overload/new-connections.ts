import type { Instant } from "../../../ports/clock.ts";
import type { OverloadDetector } from "./overload-detector.ts";

/** A TLS connection that the process has accepted, but does not read yet. It either begins or is reset. */
export interface NewConnection {
  readonly address: string | undefined;
  readonly begin: () => void;
  readonly reset: () => void;
}

/** Beyond this delay the newest connection goes first, because its client is the likeliest to still need it. */
const FIFO_MS_MAX = 100;
/**
 * The callers of queued connections give up unseen. So if the queue still grows after this long, its growth counts as
 * lost. A queue that follows saturation is judged sooner: it is no burst, but callers whose connections are all in use.
 */
const GROWTH_MS_MAX = { burst: 5_000, afterSaturation: 500 };
/** The handshakes that an overloaded process may begin, and how many may wait. More would make nearly all calls time out. */
const PACED = { perRequest: 0.02, perUpdate: 1, perUpdateWithSpareTime: 8, queuedMax: 16 };
/** A host that opens no more connections than this between two updates, as a health probe does, is not paced. */
const RARE_MAX = 1;

/**
 * The queue of TLS handshakes. Each costs as much as several requests, and adds nothing to the throughput. So only one
 * begins per turn of the event loop, and an overloaded process paces them.
 */
export class NewConnections {
  readonly #detector: OverloadDetector;
  readonly #onShed: () => void;
  /** Oldest first. */
  readonly #queue: (NewConnection & { readonly since: Instant })[] = [];
  /** The connections per host since the last update, plus half of the count before. */
  readonly #byAddress = new Map<string | undefined, number>();
  #budget = 0;
  #queuedAtUpdate = 0;
  /** When requests alone last saturated the process. */
  #saturatedAt: Instant = -Infinity;

  constructor(detector: OverloadDetector, onShed: () => void) {
    this.#detector = detector;
    this.#onShed = onShed;
  }

  get queued(): number {
    return this.#queue.length;
  }

  delayMs(now: Instant): number {
    return now - (this.#queue[0]?.since ?? now);
  }

  queue(connection: NewConnection, since: Instant): void {
    const count = (this.#byAddress.get(connection.address) ?? 0) + 1;
    this.#byAddress.set(connection.address, count);
    if (this.#detector.isOverloaded && count <= RARE_MAX) return connection.begin();
    if (
      this.#detector.isOverloaded &&
      this.#queue.length >= PACED.queuedMax * this.#detector.allowance
    )
      return this.#shed([connection]);
    this.#queue.push({ ...connection, since });
  }

  /** Call it at the end of a turn. @returns whether a connection began */
  beginOne(finishedRequests: number, now: Instant): boolean {
    this.#earn(finishedRequests * PACED.perRequest);
    if (this.#queue.length === 0 || (this.#detector.isOverloaded && this.#budget < 1)) return false;
    if (this.#detector.isOverloaded) this.#budget -= 1;
    (this.delayMs(now) > FIFO_MS_MAX ? this.#queue.pop() : this.#queue.shift())?.begin();
    return true;
  }

  update(isSaturated: boolean, now: Instant): void {
    this.#countGrowth(isSaturated, now);
    this.#earn(isSaturated ? PACED.perUpdate : PACED.perUpdateWithSpareTime);
    for (const [address, count] of this.#byAddress) {
      if (count > RARE_MAX) this.#byAddress.set(address, count / 2);
      else this.#byAddress.delete(address);
    }
  }

  shedQueuedBefore(instant: Instant): void {
    this.#shed(
      this.#queue.splice(0, this.#queue.findLastIndex(({ since }) => since < instant) + 1),
    );
  }

  resetAll(): void {
    for (const { reset } of this.#queue.splice(0)) reset();
  }

  #countGrowth(isSaturated: boolean, now: Instant): void {
    const [oldest] = this.#queue;
    const growth = this.#queue.length - this.#queuedAtUpdate;
    this.#queuedAtUpdate = this.#queue.length;
    if (oldest === undefined && isSaturated) this.#saturatedAt = now;
    if (oldest === undefined || growth <= 0) return;
    const { afterSaturation, burst } = GROWTH_MS_MAX;
    const msMax = oldest.since - this.#saturatedAt < afterSaturation ? afterSaturation : burst;
    if (now - oldest.since >= msMax) this.#detector.count("lost", growth);
  }

  #shed(connections: readonly NewConnection[]): void {
    for (const { reset } of connections) {
      this.#onShed();
      reset();
    }
  }

  #earn(handshakes: number): void {
    const { allowance } = this.#detector;
    this.#budget = Math.min(PACED.queuedMax * allowance, this.#budget + handshakes * allowance);
  }
}
