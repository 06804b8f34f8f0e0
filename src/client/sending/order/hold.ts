import { setImmediate } from "../../timer.ts";
import type { Access } from "../call.ts";
import type { CallOrder, RangeWatch, WaitLimits } from "./call-order.ts";
import type { LaneId, Place } from "./lane.ts";

/**
 * The place of an operation that makes several calls, such as `update`. Later calls on the keys that it claims wait
 * until it has ended, except that reads do not wait while the application's function awaits something.
 */
export class Hold {
  readonly #order: CallOrder;
  readonly #place: Place;
  readonly #claimed = new Map<LaneId, Access>();
  #isInFunction = false;
  /** The requests that the function awaits, and that are therefore not the application's own delay. */
  #requests = 0;

  private constructor(order: CallOrder, place: Place) {
    this.#order = order;
    this.#place = place;
  }

  /** Takes the place and starts `operation` synchronously. */
  static async run<T>(
    order: CallOrder,
    { hasFunction }: Pick<Place, "hasFunction">,
    operation: (hold: Hold) => Promise<T>,
  ): Promise<T> {
    const place = order.newPlace();
    place.hasFunction = hasFunction;
    try {
      const result = await order.within(place, () => operation(new Hold(order, place)));
      order.leave(place);
      return result;
    } catch (error) {
      order.leave(place, error);
      throw error;
    }
  }

  claim(id: LaneId, access: Access): void {
    const claimed = this.#claimed.get(id);
    if (this.#place.state === "left" || claimed === access || claimed === "write") return;
    this.#claimed.set(id, access);
    this.#order.claim(this.#place, id, access);
    if (this.#place.isSuspended) this.#review();
  }

  /** Waits for the earlier calls on all that it has claimed for writing. @throws as {@link CallOrder.run} */
  turn({ timeoutMs, signal }: WaitLimits): Promise<void> {
    const uses = this.#place.claims
      .filter(({ access }) => access === "write")
      .map(({ lane, access }) => ({ path: lane.id, access }));
    const limits = { timeoutMs, signal, hasFunction: this.#place.hasFunction };
    return this.within(() => this.#order.run(uses, limits, () => Promise.resolve()));
  }

  /** The number of writes that have succeeded on a key that it has claimed, counted from an arbitrary start. */
  writesOf(path: string): number {
    return this.#place.claims.find(({ lane }) => lane.id === path)?.lane.written ?? 0;
  }

  /** Gives the calls of `task` the operation's place, from whichever context it is called. */
  within<T>(task: () => T): T {
    return this.#order.within(this.#place, task);
  }

  /** See {@link CallOrder.watchRange}. */
  watchRange(watch: Omit<RangeWatch, "operation">): () => void {
    return this.#order.watchRange({ ...watch, operation: this.#place });
  }

  async awaitFunction<T>(result: Promise<T>): Promise<T> {
    this.#isInFunction = true;
    this.#review();
    try {
      return await result;
    } finally {
      this.#isInFunction = false;
      this.#place.isSuspended = false;
    }
  }

  async awaitRequest<T>(response: Promise<T>): Promise<T> {
    this.#requests += 1;
    this.#place.isSuspended = false;
    try {
      return await response;
    } finally {
      this.#requests -= 1;
      this.#review();
    }
  }

  /** An `async` function that awaits nothing slow has returned by the next turn of the event loop. */
  #review(): void {
    setImmediate(() => {
      if (this.#isInFunction && this.#requests === 0 && this.#place.state !== "left")
        this.#order.suspend(this.#place);
    });
  }
}
