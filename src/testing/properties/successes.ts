import { messageOf } from "../../core/errors.ts";
import type { OperationResult } from "./api.ts";

/** fast-check would give up by itself, but only after 100 skipped schedules for each one that it was to run. */
const SKIPS_MAX = 30;

/** By the steps of each generated schedule. In a handwritten one, every operation may be meant to fail. */
export const successesOf = new WeakMap<object, Successes>();

/** Keeps the schedules of one arbitrary from passing without a successful operation, because they prove nothing. */
export class Successes {
  readonly #pre: (holds: boolean) => void;
  #hasAny = false;
  #skips = 0;

  /** @param pre `fc.pre` */
  constructor(pre: (holds: boolean) => void) {
    this.#pre = pre;
  }

  /** @returns the check of this run. Without a success it skips the schedule, or fails if none has ever had one. */
  add(results: readonly OperationResult<unknown, unknown>[]): () => void {
    const hasSuccess = results.some(({ ok }) => ok);
    const cause = results[0]?.error;
    this.#hasAny ||= hasSuccess;
    return () => {
      if (!this.#hasAny && ++this.#skips >= SKIPS_MAX)
        throw new Error(
          `no operation has succeeded in ${SKIPS_MAX} schedules, so the property proves nothing. One failed with: ${messageOf(cause)}`,
          { cause },
        );
      try {
        this.#pre(hasSuccess);
      } catch (skip) {
        // It has no message, and a caller of `fc.sample` would see it.
        throw Object.assign(skip as Error, {
          message: "no operation of the schedule has succeeded",
        });
      }
    };
  }
}
