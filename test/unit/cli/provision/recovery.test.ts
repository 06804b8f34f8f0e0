import { expect, test } from "vitest";
import { leadOver } from "../../../../src/cli/provision/directory-age.ts";
import { nextStep, secretStart } from "../../../../src/cli/provision/rotation-plan.ts";
import { SEED } from "../../../support/seed.ts";
import type { Rules } from "./model/commands.ts";
import { RULES_0_10_0 } from "./model/rules-0.10.0.ts";
import { runScenario, type Outcome, type Violation } from "./model/scenario.ts";

const RULES: Rules = { leadOver, nextStep, secretStart };
const RUNS = 2_000;

function* failures(rules: Rules, firstSeed: number): Generator<Outcome & { seed: number }> {
  for (let seed = firstSeed; seed < firstSeed + RUNS; seed++) {
    const outcome = runScenario(rules, seed);
    if (outcome.violation !== undefined) yield { seed, ...outcome };
  }
}

test("following the advice ends healthy, keeps a quorum and leaves nothing stolen valid, in 2,000 runs", () => {
  const [failure] = failures(RULES, SEED);
  const replay = `FC_SEED=${failure?.seed} npx vitest run test/unit/cli/provision/recovery.test.ts`;
  expect(failure?.violation, [replay, ...(failure?.trace ?? [])].join("\n")).toBeUndefined();
});

test.for<[Violation, RegExp]>([
  [
    "the advice never ends",
    /"await-restart".*\nkv init --replace n\d: refused.*\nkv rotate.*\n?.*$/,
  ],
  ["a stolen secret is valid", /stolen[^]+--start secret[^]+"done"\}$/],
  ["a certificate is issued under an old CA", /renews the certificates$/],
])("with the rules of 0.10.0, the model finds that %s", ([expected, story]) => {
  for (const { violation, trace } of failures(RULES_0_10_0, 1))
    if (violation === expected && story.test(trace.join("\n"))) return;
  expect.unreachable();
});
