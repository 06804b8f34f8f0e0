// Checks what a test passes to `quorate/testing`. Nothing is ignored: a fault that does not happen would pass any test.
import { checkNames, shown } from "../client/arguments.ts";
import type { LossOptions, SimulationOptions, TestClusterOptions } from "./cluster-api.ts";
import type { MemoryClusterOptions } from "./memory-cluster.ts";

const NODES_MAX = 9;
/** Ten years. HLC timestamps overflow in the next century. */
export const MS_MAX = 3_650 * 86_400_000;
const TIME_LIMIT_MS = 15 * 60_000;
const CLUSTER_OPTIONS = ["nodes", "buckets", "antiEntropy", "hints"];

export function clusterOptionsOf(
  options: TestClusterOptions,
  others: readonly string[] = [],
): MemoryClusterOptions {
  checkNames(options, [...CLUSTER_OPTIONS, ...others]);
  const { nodes = 3, buckets = {}, antiEntropy = true, hints = antiEntropy } = options;
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX)
    throw new TypeError(`the option nodes takes 1 to ${NODES_MAX}, not ${shown(nodes)}`);
  if (typeof buckets !== "object" || buckets === null || Array.isArray(buckets))
    throw new TypeError('the option buckets takes an object such as { shop: { mode: "strong" } }');
  for (const [name, value] of Object.entries({ antiEntropy, hints }))
    if (typeof value !== "boolean")
      throw new TypeError(`the option ${name} takes true or false, not ${shown(value)}`);
  return { nodes, antiEntropy, hints, buckets: JSON.parse(JSON.stringify(buckets)) };
}

export function simulationOptionsOf(options: SimulationOptions): MemoryClusterOptions & {
  readonly seed: number | string | undefined;
  readonly timeLimitMs: number;
} {
  const cluster = clusterOptionsOf(options, ["seed", "timeLimitMs"]);
  const { seed, timeLimitMs = TIME_LIMIT_MS } = options;
  if (seed !== undefined && !Number.isFinite(seed) && (typeof seed !== "string" || seed === ""))
    throw new TypeError(`the option seed takes a number or a non-empty string, not ${shown(seed)}`);
  return { ...cluster, seed, timeLimitMs: msOf("the option timeLimitMs", timeLimitMs, 1) };
}

export function lossOf(method: string, options: LossOptions = {}): LossOptions {
  if (typeof options === "string" || Array.isArray(options))
    throw new TypeError(`${method} takes options, as in ${method}({ nodes: ["n1"], count: 1 })`);
  checkNames(options, ["nodes", "count"]);
  const { nodes, count } = options;
  if (nodes !== undefined && (!isIds(nodes) || nodes.length === 0))
    throw new TypeError(`the option nodes of ${method} takes one or more ids, as in ["n1"]`);
  if (count !== undefined && (!Number.isSafeInteger(count) || count < 1))
    throw new TypeError(`the option count takes a whole number from 1, not ${shown(count)}`);
  return { nodes: nodes && [...nodes], count };
}

/** @param surplus the arguments after those that the method takes */
export function checkNoMore(method: string, surplus: readonly unknown[], advice = ""): void {
  // `ids.map(cluster.stopNode)` adds an index and the array.
  if (typeof surplus[0] === "number" && Array.isArray(surplus[1])) return;
  const given = surplus.find((each) => each !== undefined);
  if (given === undefined) return;
  const what = isPlainObject(given)
    ? `the options { ${Object.keys(given).join(", ")} }`
    : `the further argument ${shown(given)}`;
  throw new TypeError(`${method} does not take ${what}${advice && `: ${advice}`}`);
}

/** For a method that may serve as a test hook. A hook gets the runner's context, which is no plain object. */
export function checkNone(method: string, given: readonly unknown[], advice = ""): void {
  const isOfTest = (each: unknown): boolean =>
    typeof each !== "function" &&
    (typeof each !== "object" || Array.isArray(each) || isPlainObject(each));
  if (isOfTest(given[0])) checkNoMore(method, given, advice);
}

function isPlainObject(value: unknown): value is object {
  return typeof value === "object" && value?.constructor?.name === "Object";
}

function isIds(ids: unknown): ids is string[] {
  return Array.isArray(ids) && ids.every((id) => typeof id === "string");
}

export function idOf(method: string, id: unknown): string {
  if (typeof id === "string") return id;
  throw new TypeError(`${method} takes a node id such as "n1", not ${shown(id)}`);
}

export function msOf(method: string, ms: unknown, min = 0): number {
  if (typeof ms === "number" && ms >= min && ms <= MS_MAX) return ms;
  throw new TypeError(`${method} takes ${min} to ${MS_MAX} ms, not ${shown(ms)}`);
}

export function groupsOf(groups: readonly unknown[]): readonly (readonly string[])[] {
  if (groups.length > 0 && groups.every(isIds)) return groups.map((group) => [...group]);
  throw new TypeError(
    'partition takes an array for each group, as in partition(["n1"], ["n2", "n3"])',
  );
}
