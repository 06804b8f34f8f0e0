import { KvError } from "../../../src/core/errors.ts";
import type { World } from "../world/world.ts";
import { READ_PAUSE_MS } from "./heal.ts";

/** The number of attempts when a node has very small queues. */
const TRIES_MAX = 10;

/**
 * Sends the request once, or retries it if the run has very small queues. Background work or
 * subscribers can fill those even in a healthy cluster.
 */
export async function retryIfOverloaded<T>(world: World, request: () => Promise<T>): Promise<T> {
  const { commitQueueMax, operationsMax, readQueueMax } = world.scenario.knobs ?? {};
  const hasFewPlaces = (commitQueueMax ?? operationsMax ?? readQueueMax) !== undefined;
  for (let triesLeft = hasFewPlaces ? TRIES_MAX : 1; ; triesLeft -= 1) {
    try {
      return await request();
    } catch (error) {
      if (!(error instanceof KvError) || triesLeft === 1) throw error;
      // A node with a low operation limit may fail for no other reason.
      const hasSmallQueue = (commitQueueMax ?? readQueueMax) !== undefined;
      if (!hasSmallQueue && error.code !== "overloaded") throw error;
    }
    await world.pause(READ_PAUSE_MS);
  }
}
