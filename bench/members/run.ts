import { thisMachine } from "../machine.ts";
import { changeWithoutDead } from "./dead.ts";
import { grow } from "./growth.ts";
import { SCENARIOS, type MembersOptions, type ScenarioName } from "./options.ts";
import type { Members, Scenario } from "./results.ts";
import { timeChanges } from "./times.ts";

const PLAY = {
  dead: changeWithoutDead,
  growth: grow,
  times: timeChanges,
} as const satisfies Record<ScenarioName, unknown>;

/** Changes clusters while clients read and write. */
export async function changeMembers(options: MembersOptions): Promise<Members> {
  const machine = thisMachine();
  const scenarios: Scenario[] = [];
  for (const name of options.only === undefined ? SCENARIOS : [options.only]) {
    scenarios.push({ name, steps: await PLAY[name](options) });
  }
  return { format: 1, machine, options, scenarios };
}
