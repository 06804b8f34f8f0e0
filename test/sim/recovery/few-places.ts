import { KvError } from "../../../src/core/errors.ts";
import type { World } from "../world/world.ts";
import { READ_PAUSE_MS } from "./heal.ts";

/** How often a node is asked whose queues take only a few. */
const TRIES_MAX = 10;

/**
 * Asks once, unless the run has queues with only a few places. These may be full of what the nodes do by themselves, or
 * for followers, although nothing is broken, and clients try again.
 */
export async function whenThereIsRoom<T>(world: World, ask: () => Promise<T>): Promise<T> {
  const { commitQueueMax, operationsMax, readQueueMax } = world.scenario.knobs ?? {};
  const hasFewPlaces = (commitQueueMax ?? operationsMax ?? readQueueMax) !== undefined;
  for (let triesLeft = hasFewPlaces ? TRIES_MAX : 1; ; triesLeft -= 1) {
    try {
      return await ask();
    } catch (error) {
      if (!(error instanceof KvError) || triesLeft === 1) throw error;
      // A node with room for few operations has no other excuse.
      const hasSmallQueue = (commitQueueMax ?? readQueueMax) !== undefined;
      if (!hasSmallQueue && error.code !== "overloaded") throw error;
    }
    await world.pause(READ_PAUSE_MS);
  }
}
