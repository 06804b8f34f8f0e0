// Fixed seeds of the damage campaign in test/damage: every fault once, and no damage after each kind of stop.
import { expect, test } from "vitest";
import { runSeed } from "../../damage/run.ts";
import { runSingleNodeSeed } from "../../damage/single-node.ts";

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 25, 38];

test.concurrent.each(SEEDS)(
  "a node with damaged files answers correctly or refuses, and heals itself (seed %i)",
  async (seed) => {
    const { scenario, failure } = await runSeed(seed);
    expect(failure, `${scenario}; replay: npm run damage -- --seed ${seed}`).toBeUndefined();
  },
);

test.each([1, 7, 10, 12])(
  "a single node with damaged files answers correctly, or refuses until the loss is accepted (seed %i)",
  async (seed) => {
    const { scenario, failure } = await runSingleNodeSeed(seed);
    const replay = `npm run damage -- --seed ${seed} --single`;
    expect(failure, `${scenario}; replay: ${replay}`).toBeUndefined();
  },
);
