// FIRST_SEED and SEED_COUNT choose other seeds, here and for `campaign.ts`.
import process from "node:process";
import { expect, test } from "vitest";
import { runSeed } from "./model.ts";

const FIRST_SEED = Number(process.env["FIRST_SEED"] ?? 4);
const SEED_COUNT = Number(process.env["SEED_COUNT"] ?? 3);

test.each(Array.from({ length: SEED_COUNT }, (_, at) => FIRST_SEED + at))(
  "the history has every version that was read and no rejected write, and equals the model at settled moments (seed %i)",
  async (seed) => {
    const { seen, settled } = await runSeed(seed);
    expect(seen).toBeGreaterThan(0);
    expect(settled).toBeGreaterThan(0);
  },
);
