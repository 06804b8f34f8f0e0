import type { Plan } from "../../client/calls/plan-calls.ts";
import { adjustedOf, requestedText } from "../requested-changes.ts";

export function plannedText({ sizes, ...plan }: Plan): string {
  return requestedText({
    ...plan,
    adjust: adjustedOf(plan.adjust, plan.from),
    join: plan.join.map(({ id }) => id),
    sizes: Object.entries(sizes).map(([name, { n }]) => [name, n]),
  });
}
