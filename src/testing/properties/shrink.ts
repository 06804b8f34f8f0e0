import type { Value } from "fast-check";
import type { Arbitrary, FaultStep, RecoveryStep } from "./api.ts";

/** An operation keeps fast-check's context, which its own arbitrary needs to shrink it. */
export type DraftStep<T> =
  | { readonly kind: "run" | "start"; readonly operation: Value<T> }
  | FaultStep
  | RecoveryStep;

/** An edit of `size` steps from `index` on. It removes them, or with the size 0 simplifies the step at `index`. */
interface Position {
  readonly size: number;
  readonly index: number;
}

export interface Draft<T> {
  readonly seed: number;
  readonly steps: readonly DraftStep<T>[];
  /** The edit that led to this draft. */
  readonly resumeAt: Position | undefined;
}

/**
 * Delta debugging: removes ever shorter runs of steps, and then simplifies single ones. Any subset of a schedule is a
 * schedule, because a step that is impossible is skipped. fast-check continues from the first draft that still fails.
 * The edits then go on from the same position, and wrap around, so the result admits none of them. `fc.array` never
 * returns to a step that it could not remove at first.
 */
export function* smallerDrafts<T>(draft: Draft<T>, operations: Arbitrary<T>): Generator<Draft<T>> {
  const { seed, steps, resumeAt = { size: Infinity, index: 0 } } = draft;
  const isAhead = ({ size, index }: Position): boolean =>
    size < resumeAt.size || (size === resumeAt.size && index >= resumeAt.index);
  const all = [...positionsIn(steps.length)];
  for (const position of [...all.filter(isAhead), ...all.filter((it) => !isAhead(it))]) {
    const { size, index } = position;
    const edited =
      size === 0
        ? simplerSteps(steps[index] as DraftStep<T>, operations).map((step) =>
            steps.with(index, step),
          )
        : [steps.toSpliced(index, size)];
    for (const smaller of edited) {
      if (smaller.some((step) => "operation" in step))
        yield { seed, steps: smaller, resumeAt: position };
    }
  }
}

function* positionsIn(length: number): Generator<Position> {
  for (let size = 2 ** Math.floor(Math.log2(length)); ; size >>= 1) {
    // Pairs overlap, because a fault often matters only together with the step that ends it.
    const stride = size <= 2 ? 1 : size;
    for (let index = 0; index + Math.min(size, 2) <= length && index < length; index += stride)
      yield { size, index };
    if (size === 0) return;
  }
}

function* simplerSteps<T>(step: DraftStep<T>, operations: Arbitrary<T>): Generator<DraftStep<T>> {
  if ("operation" in step) {
    const { kind, operation } = step;
    if (kind === "start") yield { kind: "run", operation };
    for (const smaller of operations.shrink(operation.value_, operation.context))
      yield { kind, operation: smaller };
  } else if (step[0] === "cutPower") {
    const [name, ...ids] = step;
    if (ids.length > 1) for (const index of ids.keys()) yield [name, ...ids.toSpliced(index, 1)];
  } else if ((step[0] === "loseRequests" || step[0] === "loseResponses") && step.length > 1) {
    yield [step[0]];
  }
}
