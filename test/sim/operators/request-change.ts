import type { RequestedChange } from "../../../src/test-bench/checker/config-history.ts";
import type { BucketChange } from "../../../src/core/layout/bucket-change.ts";
import type { World } from "../world/world.ts";

const RESPONSE_MS_MAX = 3_000;
const RETRY_MS = 100;

interface Requester {
  readonly world: World;
  /** Receives every attempt, for the history. */
  readonly requestedChanges: RequestedChange[];
  readonly isOver: () => boolean;
}

/**
 * Repeats an idempotent change until it is acknowledged.
 *
 * @returns false if the run ended first, for example because the cluster was never finalised
 */
export async function requestChange(
  change: BucketChange,
  { world, requestedChanges, isOver }: Requester,
): Promise<boolean> {
  while (!isOver()) {
    const node = world.machines.find((it) => it.isServing)?.node;
    const attempt = { change, call: world.time.now() };
    const at =
      requestedChanges.push({ ...attempt, outcome: "unknown", clusterConfig: undefined }) - 1;
    const response = node?.change(change).catch(() => undefined);
    const clusterConfig = await Promise.race([
      response ?? Promise.resolve(undefined),
      world.pause(RESPONSE_MS_MAX).then(() => undefined),
    ]);
    if (clusterConfig !== undefined) {
      requestedChanges[at] = { ...attempt, outcome: "ok", clusterConfig };
      return true;
    }
    await world.pause(RETRY_MS);
  }
  return false;
}
