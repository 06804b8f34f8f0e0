import type { Operation } from "../../../src/test-bench/checker/history.ts";
import { attempt, type Plan } from "../clients/attempt.ts";
import type { World } from "../world/world.ts";

/**
 * In a healthy cluster every operation must succeed within this many attempts, each with this
 * timeout in virtual time.
 */
const HEALTHY_TIMEOUT_MS = 500;
const HEALTHY_ATTEMPTS_MAX = 2;
/**
 * Clients pause before a retry: a queue of size one may briefly be full, e.g. with the hedged
 * request of an earlier get.
 */
const BACKOFF_MS = 20;
/** The first get looks at what the faults have left behind. */
const GET_PUT_GET = ["get", "put", "get"] as const;
const GET_AND_PUT = ["get", "put"] as const;

/**
 * After recovery, each node must read and write a key promptly. An operation that still fails or
 * waits is stuck on a fault that is over.
 */
export async function rejectPartialWrite(world: World, keys: readonly string[]): Promise<void> {
  const { scenario, liveness } = world;
  const machines = world.serving;
  for (const [i, machine] of machines.entries()) {
    const key = keys[i % Math.max(1, keys.length)];
    if (key === undefined) return;
    let context: string | undefined;
    // A bucket that keeps siblings may demand contexts or limit the siblings, so a put always follows a get there.
    const kinds = scenario.siblings === undefined ? GET_PUT_GET : GET_AND_PUT;
    for (const kind of kinds) {
      const id = `${scenario.seed}.whole.${machine.id}`;
      const plan: Plan = {
        kind,
        key,
        writeId: id,
        value: id,
        ttlSeconds: undefined,
        r: scenario.r,
        w: scenario.w,
        durability: "sync",
        timeoutMs: HEALTHY_TIMEOUT_MS,
        attempt: 1,
        context,
      };
      liveness.examine();
      const done = await success(world, { plan, machine, client: scenario.clients + i });
      context = done?.causality?.context;
      // So many actors have written the key that it accepts no more writes. That is a product
      // limit, not a failure.
      if (done !== undefined || world.crowdedKeys.has(key)) continue;
      liveness.violation(
        key,
        world.operations.slice(-HEALTHY_ATTEMPTS_MAX),
        () =>
          `A ${kind} through ${machine.id} did not succeed in ${HEALTHY_ATTEMPTS_MAX} attempts of ${HEALTHY_TIMEOUT_MS} ms ` +
          `although all faults have been healed.`,
      );
    }
  }
}

/** Reads every key through every node, because a register's history includes these final reads. */
export async function readLast(world: World, keys: readonly string[]): Promise<void> {
  const { scenario, liveness } = world;
  const machines = world.serving;
  for (const key of keys) {
    for (const [i, machine] of machines.entries()) {
      const id = `${scenario.seed}.last.${machine.id}`;
      const plan: Plan = {
        kind: "get",
        key,
        writeId: id,
        value: id,
        ttlSeconds: undefined,
        r: scenario.r,
        w: scenario.w,
        durability: "sync",
        timeoutMs: HEALTHY_TIMEOUT_MS,
        attempt: 1,
        context: undefined,
      };
      liveness.examine();
      if ((await success(world, { plan, machine, client: scenario.clients + i })) !== undefined)
        continue;
      liveness.violation(
        key,
        [],
        () => `The final get through ${machine.id} fails although all faults have been healed.`,
      );
    }
  }
}

async function success(
  world: World,
  { plan, ...by }: Parameters<typeof attempt>[1],
): Promise<Operation | undefined> {
  // As in the client, an attempt counts as a retry only if an earlier one may have been applied.
  let mayBeApplied = false;
  for (let number = 1; number <= HEALTHY_ATTEMPTS_MAX; number++) {
    const again: Parameters<typeof attempt>[1] = {
      ...by,
      plan: { ...plan, attempt: mayBeApplied ? number : 1 },
    };
    const operation = await world.time.settled(attempt(world, again));
    if (operation.outcome === "ok") return operation;
    mayBeApplied ||= operation.outcome === "unknown";
    await world.time.settled(world.pause(BACKOFF_MS));
  }
  return undefined;
}
