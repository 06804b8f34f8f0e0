import type { Random, Value } from "fast-check";
import { checkNames, shown } from "../../client/arguments.ts";
import type { Arbitrary, FastCheck, FaultName, Schedule, ScheduleOptions, Step } from "./api.ts";
import { FAULT_NAMES, FAULTS, OPT_IN_FAULTS, PEER_FAULTS } from "./fault-steps.ts";
import { smallerDrafts, type Draft, type DraftStep } from "./shrink.ts";
import { Successes, successesOf } from "./successes.ts";

const NODES_MAX = 9;
const STEPS_MAX = 1_000;
const SEED_MAX = 2 ** 31 - 1;
const WAITS_MS = [1, 20, 500, 3_000, 12_000];
/** Each kind of step, as often as its weight. Faults end often, or most operations would find no quorum. */
const KINDS = [
  "run",
  "run",
  "run",
  "start",
  "start",
  "fault",
  "fault",
  "end",
  "end",
  "wait",
] as const;

interface Plan<T> {
  readonly operations: Arbitrary<T>;
  readonly faults: readonly FaultName[];
  readonly nodes: readonly string[];
  readonly stepsMax: number;
}

/**
 * A fast-check arbitrary for schedules: your operations, mixed with faults and pauses. A counterexample shrinks until
 * no step can be removed.
 *
 * @param fc the module fast-check
 */
export function schedules<T>(fc: FastCheck, options: ScheduleOptions<T>): Arbitrary<Schedule<T>> {
  if (typeof fc?.Arbitrary !== "function")
    throw new TypeError(
      'schedules takes the module "fast-check" first, as in schedules(fc, { operations })',
    );
  const plan = planOf(options);
  const successes = new Successes(fc.pre);
  const valueOf = (draft: Draft<T>): Value<Schedule<T>> => {
    const steps = draft.steps.map(stepOf);
    successesOf.set(steps, successes);
    return new fc.Value({ seed: draft.seed, steps }, draft);
  };
  return new (class extends fc.Arbitrary<Schedule<T>> {
    generate(random: Random, bias: number | undefined): Value<Schedule<T>> {
      return valueOf(generate(plan, random, bias));
    }

    canShrinkWithoutContext(_value: unknown): _value is Schedule<T> {
      return false;
    }

    shrink(_value: Schedule<T>, draft: unknown): IteratorObject<Value<Schedule<T>>> {
      return smallerDrafts(draft as Draft<T>, plan.operations).map(valueOf);
    }
  })();
}

function stepOf<T>(step: DraftStep<T>): Step<T> {
  return "operation" in step ? [step.kind, step.operation.value] : step;
}

function generate<T>(plan: Plan<T>, random: Random, bias: number | undefined): Draft<T> {
  const pick = <Item>(items: readonly Item[]): Item =>
    items[random.nextInt(0, items.length - 1)] as Item;
  const choices = { nodes: plan.nodes, victim: pick(plan.nodes), pick };
  // Swarm testing (Groce et al., 2012): a few kinds of fault per schedule recur and combine more often than all kinds.
  const faults =
    plan.faults.length === 0
      ? []
      : Array.from({ length: pick([1, 2, 3, 6]) }, () => pick(plan.faults));
  const operation = (kind: "run" | "start"): DraftStep<T> => ({
    kind,
    operation: plan.operations.generate(random, bias),
  });
  const length = random.nextInt(Math.ceil(plan.stepsMax / 4), plan.stepsMax);
  const steps: DraftStep<T>[] = [];
  const ends: (readonly DraftStep<T>[])[] = [];
  while (steps.length < length - 1) {
    const kind = pick(KINDS);
    if (kind === "run" || kind === "start") steps.push(operation(kind));
    else if (kind === "wait") steps.push(["advanceTime", pick(WAITS_MS)]);
    else if (kind === "end") steps.push(...(ends.shift() ?? []));
    else if (faults.length > 0) {
      const { begin, end } = FAULTS[pick(faults)](choices);
      steps.push(begin);
      ends.push(end);
    }
  }
  return {
    seed: random.nextInt(0, SEED_MAX),
    steps: [...steps.slice(0, length - 1), operation("run")],
    resumeAt: undefined,
  };
}

function planOf<T>(options: ScheduleOptions<T>): Plan<T> {
  checkNames(options, ["operations", "faults", "nodes", "stepsMax"]);
  const { operations, nodes = 3, stepsMax = 30 } = options;
  if (typeof operations?.generate !== "function")
    throw new TypeError(
      `the option operations takes an arbitrary such as fc.record({ … }), not ${shown(operations)}`,
    );
  checkCount("nodes", nodes, NODES_MAX);
  checkCount("stepsMax", stepsMax, STEPS_MAX);
  const possible = FAULT_NAMES.filter((name) => nodes > 1 || !PEER_FAULTS.includes(name));
  const { faults = possible.filter((name) => !OPT_IN_FAULTS.includes(name)) } = options;
  const unfit: readonly unknown[] = Array.isArray(faults)
    ? faults.filter((name) => !possible.includes(name))
    : [faults];
  if (unfit.length > 0)
    throw new TypeError(
      `the option faults takes a list of ${possible.join(", ")}, not ${shown(unfit[0])}`,
    );
  const ids = Array.from({ length: nodes }, (_, index) => `n${index + 1}`);
  return { operations, faults: [...faults], nodes: ids, stepsMax };
}

function checkCount(name: string, count: number, max: number): void {
  if (!Number.isInteger(count) || count < 1 || count > max)
    throw new TypeError(`the option ${name} takes 1 to ${max}, not ${shown(count)}`);
}
