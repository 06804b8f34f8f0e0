import type { Acknowledged, CountedKey, Found, Write } from "./key.ts";

/**
 * How an application accesses the store. Anything that it throws counts as a user-visible failure.
 */
export interface Application {
  /** @returns undefined if the key is absent */
  get(key: CountedKey): Promise<Found | undefined>;
  put(key: CountedKey, write: Write): Promise<Acknowledged>;
}
