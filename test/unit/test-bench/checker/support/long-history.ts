import type { History, Operation } from "../../../../../src/test-bench/checker/history.ts";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import { get, history, put } from "./operations.ts";

/** A history of eight sequential clients on a correct register. Some writes get no response. */
export function longHistory({ operations, keys }: { operations: number; keys: number }): History {
  const clients = 8;
  const rng = new SeededRng("long");
  const stored = new Map<string, Operation>();
  const recorded = Array.from({ length: operations }, (_, nth) => {
    // The operation takes effect at `at`, between its call and its end.
    const [call, end] = [0, 0].map(() => rng.below(5 * clients));
    const at = 5 * clients + 10 * nth;
    const span = [at - (call ?? 0), at + (end ?? 0)] as const;
    const common = { client: nth % clients, key: `k${rng.below(keys)}` };
    if (rng.fraction() < 0.5) {
      const { version, timestamp } = stored.get(common.key) ?? {};
      return get(version, ...span, { ...common, timestamp });
    }
    const isLost = rng.fraction() < 0.02;
    const written = put(`v${nth}`, span[0], isLost ? undefined : span[1], {
      ...common,
      timestamp: nth,
    });
    stored.set(common.key, written);
    return written;
  });
  return history(recorded.toSorted((a, b) => a.call - b.call));
}
