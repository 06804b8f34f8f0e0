import type { Instant } from "../../../ports/clock.ts";
import { DELAY_MS_MIN, type OverloadDetector } from "./overload-detector.ts";

/** A TLS connection that the process has accepted. It either begins, is reset in overload, or is closed. */
export interface NewConnection {
  readonly address: string | undefined;
  /** Reports that the client has asked for the handshake, or has gone. It reports nothing once the connection begins. */
  readonly watch: (report: (event: "hello" | "closed") => void) => void;
  readonly begin: () => void;
  readonly reset: () => void;
  readonly close: () => void;
}

/** The part of a `Socket` without TLS that admission needs. */
export interface PlainConnection {
  readonly remoteAddress?: string | undefined;
  readonly bytesRead: number;
  once(event: "close", listener: () => void): unknown;
}

type Queued = NewConnection & { readonly since: Instant };

/** Beyond this delay the newest connection goes first, because its client is the likeliest to still need it. */
const FIFO_MS_MAX = 100;
/** In overload, the limit of the queue and of the unspent budget. Both grow with the allowance. */
const QUEUED_FEW = 16;
/**
 * Some clients go on connecting after their caller has given up, so the node sees no close. If the queue still grows after
 * this long, its growth therefore counts as lost.
 */
const BURST_MS_MAX = 5_000;
/** The handshakes that an overloaded process may begin. More would make nearly all calls time out. */
const PACED = { perRequest: 0.02, perUpdate: 1, perUpdateWithSpareTime: 8 };
/** So many plain connections that are new and still open are a flood. Short calls and old connections never add up to one. */
const FLOOD = { connections: 1_024, newForMs: 5_000 };
/** A host that opens no more connections than this between two updates, as a health probe does, is not paced. */
const RARE_MAX = 1;

/**
 * New connections cost CPU time and add nothing to the throughput, so an overloaded process limits them. A TLS handshake
 * costs as much as several requests. So these always pass a queue, and only one begins per turn of the event loop.
 */
export class NewConnections {
  readonly #detector: OverloadDetector;
  readonly #onShed: () => void;
  /** Oldest first. */
  readonly #queue = new Set<Queued>();
  /**
   * The connections whose hello has arrived. Only these begin, because the work of the others would come later, and all at
   * once. A closed connection stays in this list until the next update, but is no longer in `#queue`.
   */
  #ready: { readonly queued: Queued; readonly askedAt: Instant }[] = [];
  /** The open plain connections that are new, oldest first, with their arrival. */
  readonly #plain = new Map<PlainConnection, Instant>();
  /** Since the last update: the age of a plain connection that was lost. */
  #lostAfterMs = 0;
  /** The connections per host since the last update, plus half of the count before. */
  readonly #byAddress = new Map<string | undefined, number>();
  #budget = 0;
  #saturatedAt: Instant = -Infinity;
  /** Since the last update: the clients that gave up, minus the handshakes that began. */
  #netLost = 0;
  /** The queue's length at the last update, if it was older than `BURST_MS_MAX` then. */
  #overdueAtUpdate: number | undefined;

  constructor(detector: OverloadDetector, onShed: () => void) {
    this.#detector = detector;
    this.#onShed = onShed;
  }

  get queued(): number {
    return this.#queue.size;
  }

  get isFlooded(): boolean {
    return this.#plain.size >= FLOOD.connections;
  }

  /** For how long the oldest hello has waited. The time that a slow client takes to send it is no backlog of this process. */
  delayMs(now: Instant): number {
    return Math.max(this.#lostAfterMs, now - (this.#ready[0]?.askedAt ?? now));
  }

  /** @returns false if the caller must reset the connection */
  admitPlain(connection: PlainConnection, now: () => Instant): boolean {
    const since = now();
    const { allowance, isOverloaded } = this.#detector;
    const isFull = isOverloaded && this.#plain.size >= FLOOD.connections * Math.sqrt(allowance);
    if (isFull && this.#countFrom(connection.remoteAddress) > RARE_MAX) {
      this.#onShed();
      return false;
    }
    this.#plain.set(connection, since);
    connection.once("close", () => {
      const isInFlood =
        this.#plain.delete(connection) && this.isFlooded && this.#saturatedAt >= since;
      // A caller that is busy with connecting gives up before it has even sent its request.
      const ageMs = now() - since;
      if (!isInFlood || connection.bytesRead > 0 || ageMs < DELAY_MS_MIN) return;
      this.#netLost += 1;
      this.#lostAfterMs = ageMs;
    });
    return true;
  }

  /** @param onReady it can begin now */
  queue(connection: NewConnection, now: () => Instant, onReady: () => void): void {
    const { allowance, isOverloaded } = this.#detector;
    const count = this.#countFrom(connection.address);
    if (isOverloaded && count <= RARE_MAX) return connection.begin();
    // A long queue would keep a caller that is busy with connecting from ever using its connections.
    const isFull = isOverloaded && this.#queue.size >= QUEUED_FEW * Math.sqrt(allowance);
    if (isFull) return this.#shed(connection);
    const queued = { ...connection, since: now() };
    this.#queue.add(queued);
    let hasAsked = false;
    connection.watch((event) => {
      if (!this.#queue.has(queued)) return;
      if (event === "hello") {
        hasAsked = true;
        this.#ready.push({ queued, askedAt: now() });
        return onReady();
      }
      this.#queue.delete(queued);
      if (hasAsked) this.#netLost += 1;
    });
  }

  /** Call it at the end of a turn. @returns whether a connection began */
  beginOne(finishedRequests: number, now: Instant): boolean {
    const { isOverloaded } = this.#detector;
    this.#earn(finishedRequests * PACED.perRequest);
    if (isOverloaded && this.#budget < 1) return false;
    const next = this.#takeNext(now);
    if (next === undefined) return false;
    if (isOverloaded) this.#budget -= 1;
    this.#netLost -= 1;
    next.begin();
    return true;
  }

  /** Tells the detector how many connections were lost since the last update. */
  countLost(now: Instant): void {
    const { size } = this.#queue;
    const growth = size - (this.#overdueAtUpdate ?? size);
    this.#detector.count("lost", Math.max(0, this.#netLost) + Math.max(0, growth));
    this.#netLost = 0;
    this.#lostAfterMs = 0;
    this.#overdueAtUpdate = this.delayMs(now) >= BURST_MS_MAX ? size : undefined;
  }

  update(isSaturated: boolean, now: Instant): void {
    if (isSaturated) this.#saturatedAt = now;
    for (const [connection, since] of this.#plain) {
      if (now - since < FLOOD.newForMs) break;
      this.#plain.delete(connection);
    }
    this.#earn(isSaturated ? PACED.perUpdate : PACED.perUpdateWithSpareTime);
    for (const [address, count] of this.#byAddress) {
      if (count > RARE_MAX) this.#byAddress.set(address, count / 2);
      else this.#byAddress.delete(address);
    }
  }

  shedQueuedBefore(instant: Instant): void {
    for (const queued of this.#queue) {
      if (queued.since >= instant) break;
      this.#queue.delete(queued);
      this.#shed(queued);
    }
    this.#ready = this.#ready.filter(({ queued }) => this.#queue.has(queued));
  }

  closeAll(): void {
    for (const { close } of this.#queue) close();
    this.#queue.clear();
    this.#ready = [];
  }

  #countFrom(address: string | undefined): number {
    const count = (this.#byAddress.get(address) ?? 0) + 1;
    this.#byAddress.set(address, count);
    return count;
  }

  #takeNext(now: Instant): Queued | undefined {
    const isNewestFirst = this.delayMs(now) > FIFO_MS_MAX;
    for (;;) {
      const next = (isNewestFirst ? this.#ready.pop() : this.#ready.shift())?.queued;
      if (next === undefined || this.#queue.delete(next)) return next;
    }
  }

  #shed({ reset }: NewConnection): void {
    this.#onShed();
    reset();
  }

  #earn(handshakes: number): void {
    const { allowance } = this.#detector;
    this.#budget = Math.min(QUEUED_FEW * allowance, this.#budget + handshakes * allowance);
  }
}
