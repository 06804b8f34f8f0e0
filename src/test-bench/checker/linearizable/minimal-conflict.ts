import { closeUnknown } from "./close-unknown.ts";
import type { Operation } from "../history.ts";
import { Subhistories } from "./subhistories.ts";
import { linearize, STEPS_MAX, type SearchOptions } from "./wgl.ts";

/** Limit on the work for one violation: search steps, plus the operations at the start for each search. */
const SHRINK_STEPS_MAX = 5_000_000;
/** In operations. */
const WINDOW = 200;
const WINDOW_STEPS_MAX = 20_000;

export interface MinimalConflict {
  /** In the order of their calls. */
  readonly operations: readonly Operation[];
  /** false if a step limit was reached. The operations still conflict, but fewer might. */
  readonly isMinimal: boolean;
}

/**
 * Shrinks the operations of a key that is not linearizable to a set that proves it, and from which no
 * operation can be removed. This is delta debugging (Zeller and Hildebrandt, TSE 28(2), 2002): remove ever
 * smaller chunks while the rest still conflicts. One pass of single operations is enough, because a subset
 * of a linearizable subhistory is linearizable.
 */
export function minimalConflict(
  all: readonly Operation[],
  options: SearchOptions,
  shrinkStepsMax = SHRINK_STEPS_MAX,
): MinimalConflict {
  const byCall = all.toSorted((a, b) => a.call - b.call);
  return shrink(byCall, {
    subhistories: new Subhistories(all, options),
    options,
    stepsMax: shrinkStepsMax,
  });
}

/**
 * For a key that the search could not decide: looks for a conflict among neighbouring operations. To
 * refute a long history the search must try every order of all that came before, but a window needs few steps.
 */
export function localConflict(
  all: readonly Operation[],
  options: SearchOptions,
): MinimalConflict | undefined {
  const subhistories = new Subhistories(all, options);
  const byCall = all.toSorted((a, b) => a.call - b.call);
  for (let from = 0; from < byCall.length; from += WINDOW / 2) {
    const window = byCall.slice(from, from + WINDOW);
    const part = closeUnknown(subhistories.of(window), options);
    if (linearize(part, { ...options, stepsMax: WINDOW_STEPS_MAX }).verdict !== "false") continue;
    return shrink(window, { subhistories, options, stepsMax: SHRINK_STEPS_MAX });
  }
  return undefined;
}

function shrink(
  conflicting: readonly Operation[],
  {
    subhistories,
    options,
    stepsMax,
  }: { subhistories: Subhistories; options: SearchOptions; stepsMax: number },
): MinimalConflict {
  let kept = conflicting;
  let stepsLeft = stepsMax;
  let isMinimal = true;
  for (let size = kept.length; size > 1;) {
    size = Math.ceil(Math.min(size, kept.length) / 2);
    isMinimal = true;
    // Later operations go first, so that the earliest conflict remains.
    for (let end = kept.length; end > 0; end -= size) {
      if (stepsLeft <= 0) return { operations: kept, isMinimal: false };
      const rest = [...kept.slice(0, Math.max(0, end - size)), ...kept.slice(end)];
      const { verdict, steps } = linearize(closeUnknown(subhistories.of(rest), options), {
        ...options,
        stepsMax: Math.min(stepsLeft, STEPS_MAX),
      });
      stepsLeft -= steps + conflicting.length;
      if (verdict === "false") kept = rest;
      if (verdict === "unknown") isMinimal = false;
    }
  }
  return { operations: kept, isMinimal };
}
