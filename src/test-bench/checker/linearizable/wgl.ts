import { Configurations } from "./configurations.ts";
import type { Operation, Verdict } from "../history.ts";
import { NOTHING, RegisterModel, type RegisterValue } from "./register-model.ts";
import { Timeline } from "./timeline.ts";

/** Step limit for the search of one key, which is exponential at worst; its memory grows with the steps. */
export const STEPS_MAX = 250_000;

export interface SearchOptions {
  readonly stepsMax?: number;
  /**
   * The most that any node's clock was ahead of the history's clock. No version expires earlier
   * than this allows.
   */
  readonly clockAhead?: number;
  /**
   * Versions are plain values, as in Jepsen's histories: writes of one value are separate writes
   * rather than retries, and a get finds nothing after a delete.
   */
  readonly plainValues?: boolean;
}

export interface Linearization {
  readonly verdict: Verdict;
  /** Calls and returns that were looked at for the next operation. */
  readonly steps: number;
}

/**
 * Whether the operations on one register can be put in an order that respects real time. In this order every
 * get returns the version written last, every conditional write follows the version that it required, and every failed
 * one finds the version that it reported. Writes of unknown outcome may come at any time after their call, or
 * never. Gets without a response and writes without effect must not be in the input (`closeUnknown` drops them).
 *
 * This is the search of Wing and Gong ("Testing and verifying concurrent objects", JPDC 17, 1993):
 * repeatedly choose an operation that was called before any open one returned, until none is left; on a dead
 * end, backtrack. It uses Lowe's memoisation ("Testing for linearizability", CCPE 29(4), 2017): the same set of
 * operations with the same version left behind is not tried twice. Three things are added for registers:
 *
 * - a get that fits now is never worth postponing, because it changes nothing;
 * - a write of a version that was written before may be a retry that found it, and then it changes nothing either;
 * - a write of unknown outcome that no operation saw can only explain why a key held nothing. Any of them
 *   explains it equally well, so the search tries just one, right before it is needed.
 *
 * With plain values, many writes of unknown outcome can explain one read. Such a write is then chosen only right before
 * an operation that requires its value, and of those with the same effect only the first that is left.
 *
 * Operations that touch at one instant are concurrent.
 *
 * If timestamps are known, the writes are first tried in timestamp order. For a correct store
 * this order is right, and it leaves next to nothing to choose. If nothing fits this order, that
 * proves nothing, and all other orders are tried.
 */
export function linearize(
  operations: readonly Operation[],
  { stepsMax = STEPS_MAX, clockAhead = Infinity, plainValues = false }: SearchOptions = {},
): Linearization {
  const model = new RegisterModel(operations, { clockAhead, plainValues });
  const timestamped = model.timestamped();
  if (timestamped.length > 1) {
    const byTimestamps = new Search(operations, { model, timestamped, plainValues }).run(stepsMax);
    if (byTimestamps.verdict === "true") return byTimestamps;
  }
  return new Search(operations, { model, timestamped: [], plainValues }).run(stepsMax);
}

/** One choice of the search, and what the register held before it. */
interface Choice {
  readonly index: number;
  readonly before: RegisterValue;
  /** The operation changed nothing, so there is no other choice to try in its place. */
  readonly isLast: boolean;
}

/**
 * Where to look for the next choice: at an event and, if that is a return, among the open writes from number `open` on.
 */
interface Place {
  readonly event: number;
  readonly open: number;
}

class Search {
  readonly #plainValues: boolean;
  /** With plain values: each open write, with the one before it that has the same effect. */
  readonly #twins = new Map<number, number | undefined>();
  readonly #model: RegisterModel;
  /** How many of the chosen writes are attempts at each version. */
  readonly #written: Int32Array;
  readonly #timeline: Timeline;
  readonly #unseen: ReadonlySet<number>;
  /** The unseen deletes and expiring puts without a condition. Only the first that is left is ever chosen. */
  readonly #interchangeable: Queue;
  readonly #timestamped: Queue;
  readonly #seen: Configurations;
  readonly #chosen: Choice[] = [];
  readonly #isChosen: Uint8Array;
  /** Where each of the chosen open writes was chosen. */
  readonly #chosenAt = new Map<number, Place>();
  #stepsLeft = 0;
  #value: RegisterValue = NOTHING;

  constructor(
    operations: readonly Operation[],
    {
      model,
      timestamped,
      plainValues,
    }: { model: RegisterModel; timestamped: readonly number[]; plainValues: boolean },
  ) {
    this.#plainValues = plainValues;
    this.#model = model;
    this.#written = new Int32Array(this.#model.size);
    this.#isChosen = new Uint8Array(operations.length);
    this.#timeline = new Timeline(operations);
    const unseen = model.unseen();
    this.#unseen = new Set(unseen);
    this.#interchangeable = new Queue(
      unseen.filter((index) => !model.isConditional(index) && model.mayLeaveAbsent(index)),
    );
    this.#timestamped = new Queue(timestamped);
    const optional = plainValues ? this.#timeline.open : [];
    this.#seen = new Configurations(operations.length, optional);
    const lastByEffect = new Map<string, number>();
    for (const index of optional) {
      this.#twins.set(index, lastByEffect.get(model.effectOf(index)));
      lastByEffect.set(model.effectOf(index), index);
    }
  }

  run(stepsMax: number): Linearization {
    this.#stepsLeft = stepsMax;
    let place: Place | undefined = this.#start();
    while (place !== undefined && place.event !== Timeline.END) {
      this.#stepsLeft -= 1;
      if (this.#stepsLeft < 0) return { verdict: "unknown", steps: stepsMax + 1 };
      place = this.#chooseAt(place) ? this.#start() : this.#after(place);
    }
    const steps = stepsMax - this.#stepsLeft;
    // No return is left: what remains are writes that may never have taken effect.
    if (place !== undefined) return { verdict: "true", steps };
    return { verdict: "false", steps };
  }

  #start(): Place {
    return { event: this.#timeline.first(), open: 0 };
  }

  #chooseAt(place: Place): boolean {
    const index = this.#timeline.operationOf(place.event);
    if (!this.#timeline.isReturn(place.event)) return this.#choose(index);
    return this.#repeat(index) || this.#chooseOpen(place);
  }

  /** undefined: everything was tried. */
  #after({ event }: Place): Place | undefined {
    const timeline = this.#timeline;
    if (!timeline.isReturn(event)) return { event: timeline.next(event), open: 0 };
    const last = this.#goBack();
    if (last === undefined) return undefined;
    const before = this.#chosenAt.get(last);
    if (before !== undefined) return { ...before, open: before.open + 1 };
    return { event: timeline.next(timeline.callOf(last)), open: 0 };
  }

  /** Chooses one of the writes that never return, from `place` on. It must have been called before this return. */
  #chooseOpen({ event, open: from }: Place): boolean {
    const { open } = this.#timeline;
    for (const [i, index] of open.slice(from).entries()) {
      if (!this.#timeline.isCalled(index, event)) return false;
      if (this.#isChosen[index] === 1) continue;
      this.#stepsLeft -= 1;
      if (!this.#choose(index)) continue;
      this.#chosenAt.set(index, { event, open: from + i });
      return true;
    }
    return false;
  }

  #choose(index: number): boolean {
    if (!this.#isWorthwhile(index)) return false;
    const value = this.#model.after(index, this.#value);
    if (value === undefined || !this.#seen.add(index, value)) return false;
    this.#place(index, { value, isLast: this.#model.isLook(index) && value === this.#value });
    return true;
  }

  #isWorthwhile(index: number): boolean {
    if (!this.#interchangeable.mayTake(index) || !this.#timestamped.mayTake(index)) return false;
    const last = this.#chosen.at(-1)?.index;
    const twin = this.#twins.get(index);
    if (twin !== undefined && this.#isChosen[twin] === 0) return false;
    if (last !== undefined && this.#twins.has(last) && !this.#model.requires(index, this.#value))
      return false;
    if (this.#unseen.has(index)) {
      return this.#model.mayLeaveAbsent(index) && !this.#model.mayBeAbsent(this.#value);
    }
    return last === undefined || !this.#unseen.has(last) || this.#model.needsAbsence(index);
  }

  /** A write that returns now without having taken effect need not do so if another attempt has. */
  #repeat(index: number): boolean {
    if (this.#plainValues) return false;
    const isWritten = (this.#written[this.#model.versionOf(index)] ?? 0) > 0;
    if (this.#model.isLook(index) || !isWritten || !this.#seen.add(index, this.#value))
      return false;
    this.#place(index, { value: this.#value, isLast: true });
    return true;
  }

  #place(index: number, { value, isLast }: { value: RegisterValue; isLast: boolean }): void {
    this.#chosen.push({ index, before: this.#value, isLast });
    this.#isChosen[index] = 1;
    this.#value = value;
    this.#count(index, 1);
    this.#timeline.lift(index);
  }

  #count(index: number, change: number): void {
    const version = this.#model.versionOf(index);
    this.#interchangeable.count(index, change);
    this.#timestamped.count(index, change);
    if (!this.#model.isLook(index)) this.#written[version] = (this.#written[version] ?? 0) + change;
  }

  /** @returns the choice after which to look for another; undefined: there is none left. */
  #goBack(): number | undefined {
    for (let choice = this.#chosen.pop(); choice !== undefined; choice = this.#chosen.pop()) {
      this.#value = choice.before;
      this.#isChosen[choice.index] = 0;
      this.#seen.remove(choice.index);
      this.#count(choice.index, -1);
      this.#timeline.unlift(choice.index);
      if (!choice.isLast) return choice.index;
    }
    return undefined;
  }
}

/** Operations that are chosen in this order or not at all. */
class Queue {
  readonly #inOrder: readonly number[];
  readonly #members: ReadonlySet<number>;
  #chosen = 0;

  constructor(inOrder: readonly number[]) {
    this.#inOrder = inOrder;
    this.#members = new Set(inOrder);
  }

  mayTake(index: number): boolean {
    return !this.#members.has(index) || this.#inOrder[this.#chosen] === index;
  }

  count(index: number, change: number): void {
    if (this.#members.has(index)) this.#chosen += change;
  }
}
