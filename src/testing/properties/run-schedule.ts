import { shown } from "../../client/arguments.ts";
import { hasCode, KvError, type ErrorCode } from "../../core/errors.ts";
import type { Cluster } from "../cluster-api.ts";
import { scheduleChecks } from "../schedule-checks.ts";
import type { OperationResult, Schedule, Step } from "./api.ts";
import { FAULT_NAMES } from "./fault-steps.ts";
import { successesOf } from "./successes.ts";

/** Twice the client's timeout. An operation that retries for longer needs the next steps, which may end its fault. */
const RUN_WAIT_MS = 10_000;
const STEP_NAMES: readonly string[] = [
  "run",
  "start",
  ...FAULT_NAMES,
  "heal",
  "recover",
  "startNode",
  "resumeNode",
  "advanceTime",
];
/**
 * The errors that no retry helps, but that a fault or a concurrent operation can cause. The other such errors are the
 * caller's mistakes. If they counted as failed operations, a property with a misspelt bucket would pass.
 */
const CIRCUMSTANTIAL: readonly ErrorCode[] = [
  "bucket-exists",
  "bucket-removed",
  "condition-unmet",
  "context-too-large",
  "counter-limit",
  "cursor-too-old",
  "increment-unknown",
  "lease-lost",
  "members-refused",
  "quota-exceeded",
  "too-many-siblings",
];
const CAUSES_MAX = 8;

/**
 * Performs the schedule's steps, ends all faults, and waits for the operations that are still running. A fault that is
 * impossible at its turn, such as pausing a stopped node, is skipped.
 *
 * @param perform gets each operation, and its index among the operations
 * @returns how each operation ended, in the order of the steps
 * @throws what `perform` throws, unless a fault can have caused it
 */
export async function runSchedule<T, R>(
  cluster: Cluster,
  schedule: Pick<Schedule<T>, "steps">,
  perform: (operation: T, index: number) => Promise<R> | R,
): Promise<OperationResult<T, R>[]> {
  const steps = stepsOf(schedule, cluster);
  if (typeof perform !== "function")
    throw new TypeError(
      `runSchedule takes a function that performs an operation, not ${shown(perform)}`,
    );
  const checks = scheduleChecks.getOrInsert(cluster, []);
  const results: Promise<OperationResult<T, R>>[] = [];
  const bug = Promise.withResolvers<never>();
  // It may reject while no step is waiting for it.
  bug.promise.catch(() => undefined);
  for (const step of steps) {
    if (step[0] === "run" || step[0] === "start") {
      const result = resultOf(step[1], perform, results.length);
      results.push(result);
      result.catch(bug.reject);
      if (step[0] === "run") await Promise.race([bug.promise, within(RUN_WAIT_MS, result)]);
    } else await Promise.race([bug.promise, inject(cluster, step)]);
  }
  await Promise.race([bug.promise, cluster.recover()]);
  const ended = await Promise.all(results);
  // The caller's assertions come first, because failed operations can show a bug too.
  const check = successesOf.get(steps)?.add(ended);
  if (check !== undefined) checks.push(check);
  return ended;
}

async function resultOf<T, R>(
  operation: T,
  perform: (operation: T, index: number) => Promise<R> | R,
  index: number,
): Promise<OperationResult<T, R>> {
  try {
    return { operation, ok: true, value: await perform(operation, index) };
  } catch (error) {
    if (isFromFault(error)) return { operation, ok: false, error: error as Error };
    throw error;
  }
}

function isFromFault(error: unknown, depth = 0): boolean {
  if (error instanceof KvError) return error.retry !== "no" || hasCode(error, ...CIRCUMSTANTIAL);
  const thrown = Object(error) as Partial<AggregateError & SuppressedError>;
  if (thrown.name === "TimeoutError" || thrown.name === "AbortError") return true;
  const causes = causesOf(thrown);
  return (
    depth < CAUSES_MAX && causes.length > 0 && causes.every((it) => isFromFault(it, depth + 1))
  );
}

/** `Promise.any` and `await using` throw several errors as one. */
function causesOf(thrown: Partial<AggregateError & SuppressedError>): readonly unknown[] {
  if (thrown.name === "AggregateError") return thrown.errors ?? [];
  if (thrown.name === "SuppressedError") return [thrown.error, thrown.suppressed];
  return thrown.cause === undefined ? [] : [thrown.cause];
}

async function inject(cluster: Cluster, [name, ...rest]: Step<unknown>): Promise<void> {
  try {
    await Reflect.apply(Reflect.get(cluster, name), cluster, rest);
  } catch (error) {
    if (!(error instanceof KvError) || name === "recover") throw error;
  }
}

async function within(ms: number, work: Promise<unknown>): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, ms);
  await Promise.race([work, promise]).finally(() => clearTimeout(timer));
}

function stepsOf<T>(schedule: Pick<Schedule<T>, "steps">, cluster: Cluster): readonly Step<T>[] {
  if (typeof cluster?.recover !== "function")
    throw new TypeError(
      "runSchedule takes the cluster first, as in runSchedule(cluster, schedule, perform)",
    );
  if (!Array.isArray(schedule?.steps))
    throw new TypeError(
      `runSchedule takes a schedule with a list of steps, not ${shown(schedule)}`,
    );
  const steps: readonly Step<T>[] = schedule.steps;
  let hasAdded = false;
  for (const step of steps) {
    if (!Array.isArray(step) || !STEP_NAMES.includes(step[0]))
      throw new TypeError(
        `a step is a list that begins with one of ${STEP_NAMES.join(", ")}, not ${JSON.stringify(step)}`,
      );
    hasAdded ||= step[0] === "addNode";
    if (step[0] === "run" || step[0] === "start" || hasAdded) continue;
    // Such a step would be skipped, and the test would lack its fault.
    const unknown = JSON.stringify(step)
      .match(/(?<=")n\d+(?=")/g)
      ?.find((id) => !cluster.nodes.includes(id));
    if (unknown !== undefined)
      throw new TypeError(
        `the schedule names ${unknown}, but the cluster has ${cluster.nodes.join(", ")}: give both the same option nodes`,
      );
  }
  return steps;
}
