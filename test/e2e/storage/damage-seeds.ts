import { expect, test } from "vitest";
import { runSeed } from "../../damage/run.ts";
import { runSingleNodeSeed } from "../../damage/single-node.ts";

interface Seeds {
  readonly cluster: readonly number[];
  readonly single: readonly number[];
}

/** Declares a test for each seed of the damage campaign in test/damage. */
export function testDamageSeeds({ cluster, single }: Seeds): void {
  test.concurrent.each(cluster)(
    "a node with damaged files answers correctly or refuses, and heals itself (seed %i)",
    async (seed) => {
      const { scenario, failure } = await runSeed(seed);
      expect(failure, `${scenario}; replay: npm run damage -- --seed ${seed}`).toBeUndefined();
    },
  );

  test.each(single)(
    "a single node with damaged files answers correctly, or refuses until the loss is accepted (seed %i)",
    async (seed) => {
      const { scenario, failure } = await runSingleNodeSeed(seed);
      const replay = `npm run damage -- --seed ${seed} --single`;
      expect(failure, `${scenario}; replay: ${replay}`).toBeUndefined();
    },
  );
}
