import type { KvError } from "../../../core/errors.ts";
import type { Session } from "../../session.ts";
import type { Access } from "../call.ts";
import { LinkedList, type Linked } from "../linked-list.ts";
import { isBefore, Position } from "./position.ts";

/** A key, by its URL path, or a session. */
export type LaneId = string | Session;

/** A call's position, and its entry in each of its lanes. */
export class Place extends Position {
  claims: Claim[] = [];
  waitlistEntry: unknown;
}

export interface Claim extends Linked<Claim> {
  readonly place: Place;
  readonly lane: Lane;
  readonly access: Access;
}

/**
 * The calls on one key, or of one session: a fair readers-writer lock. A write runs alone, and consecutive reads of a
 * key run together. The lists are in call order, and a call leaves its list when it starts.
 */
export class Lane {
  readonly id: LaneId;
  /** When a call last got a final response, and the latest temporary failure since then. */
  respondedAt: number | undefined;
  failure: KvError | undefined;
  /** The largest value that the nodes have accepted for the key, and how long its last write took. */
  acceptedBytes = -1;
  writeMs: number | undefined;
  /** How many writes have succeeded, so that a transaction can tell that what it has read is stale. */
  written = 0;
  readonly #writes = new LinkedList<Claim>();
  readonly #reads = new LinkedList<Claim>();
  /** Updates and transactions that may write the key, and their waits for their turns. */
  readonly #functionWrites = new LinkedList<Claim>();
  /** The transactions that have read the key. Later writes wait for them. */
  readonly #functionReads = new LinkedList<Claim>();
  #running = 0;
  #isWriting = false;

  constructor(id: LaneId) {
    this.id = id;
  }

  get isEmpty(): boolean {
    return this.#running === 0 && this.#functionReads.size === 0 && !this.hasWaiting;
  }

  get hasWaiting(): boolean {
    return this.#writes.size + this.#reads.size + this.#functionWrites.size > 0;
  }

  /** A transaction that has read the key may write it too. */
  get mayBeWritten(): boolean {
    const isWriting = this.#running > 0 && this.#isWriting;
    return isWriting || this.#writes.size > 0 || this.#firstFunction !== undefined;
  }

  /** Whether the application's code holds up the updates and transactions in the lane. */
  get isSuspended(): boolean {
    return this.#firstFunction?.place.isSuspended === true;
  }

  get firstWrite(): Claim | undefined {
    return earlier(this.#writes.first, this.#functionWrites.first);
  }

  get firstRead(): Claim | undefined {
    return this.#reads.first;
  }

  add(claim: Claim): void {
    const { place } = claim;
    const list = this.#listOf(claim);
    // The calls of the operation that has its turn go before all others, which may be very many.
    let previous = precedes(place, list.first) ? undefined : list.last;
    while (previous !== undefined && isBefore(place, previous.place)) previous = previous.previous;
    list.insertAfter(previous, claim);
  }

  remove(claim: Claim): void {
    this.#listOf(claim).remove(claim);
  }

  start(claim: Claim): void {
    this.remove(claim);
    this.#running += 1;
    this.#isWriting = claim.access === "write" && !claim.place.hasFunction;
  }

  end(): void {
    this.#running -= 1;
  }

  admits(claim: Claim): boolean {
    const { place } = claim;
    const isIdle = this.#running === 0;
    if (claim.access === "write") {
      // The turn of an update writes nothing yet, so it need not wait for the reads in flight.
      const isFree = isIdle || (place.hasFunction && !this.#isWriting);
      const firstRead = earlier(this.#reads.first, this.#functionReads.first);
      return isFree && claim === this.firstWrite && precedes(place, firstRead);
    }
    // Each call of a session needs the token from the response before it.
    const isFree =
      typeof this.id === "string" ? isIdle || !this.#isWriting : isIdle && claim === this.firstRead;
    return isFree && precedes(place, this.isSuspended ? this.#writes.first : this.firstWrite);
  }

  /** The waiting calls in their order, up to the first that is an operation or has other lanes too. */
  *followers(): Generator<Place, void, undefined> {
    let [write, read] = [this.#writes.first, this.#reads.first];
    for (let claim = earlier(write, read); claim !== undefined; claim = earlier(write, read)) {
      const { place } = claim;
      if (place.isOperation || place.state !== "waiting" || place.claims.length > 1) return;
      if (!precedes(place, this.#firstFunction)) return;
      if (claim === write) write = claim.next;
      else read = claim.next;
      yield place;
    }
  }

  /** The updates and transactions that wait for their turns behind this place, and are not suspended yet. */
  *turnsBehind(place: Place): Generator<Place, void, undefined> {
    for (let claim = this.#functionWrites.last; claim !== undefined; claim = claim.previous) {
      const turn = claim.place;
      if (!isBefore(place, turn) || (turn.isSuspended && !turn.isOperation)) return;
      if (!turn.isOperation) yield turn;
    }
  }

  get #firstFunction(): Claim | undefined {
    return earlier(this.#functionWrites.first, this.#functionReads.first);
  }

  #listOf({ access, place }: Claim): LinkedList<Claim> {
    if (place.hasFunction) return access === "write" ? this.#functionWrites : this.#functionReads;
    return access === "write" ? this.#writes : this.#reads;
  }
}

function precedes(place: Place, claim: Claim | undefined): boolean {
  return claim === undefined || isBefore(place, claim.place);
}

function earlier(one: Claim | undefined, other: Claim | undefined): Claim | undefined {
  return one !== undefined && precedes(one.place, other) ? one : other;
}
