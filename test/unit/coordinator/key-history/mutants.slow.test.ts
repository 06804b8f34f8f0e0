import { spawnSync } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { KEY_HISTORY_MUTANTS } from "../../../support/mutants/key-history.ts";

const CAMPAIGN = fileURLToPath(new URL("campaign.ts", import.meta.url));
const PRELOAD = new URL("../../../support/mutants/preload.ts", import.meta.url).href;

test.for([...KEY_HISTORY_MUTANTS])(
  "the model detects the mutant %s",
  { timeout: 300_000 },
  ([name, { first = 1, seeds = 1 }]) => {
    const env = { ...process.env, FIRST_SEED: String(first), SEED_COUNT: String(seeds) };
    const args = ["--import", `${PRELOAD}?${name}`, CAMPAIGN];
    const { stderr } = spawnSync(process.execPath, args, { env, encoding: "utf8" });
    expect(stderr).toMatch(/seed \d+ failed[^]*(AssertionError|history-not-covered)/);
  },
);
