import { expect, test } from "vitest";
import { requiredStates } from "./required-states.ts";

test.each([
  { workload: undefined, isRequired: true },
  { workload: "retries", isRequired: true },
  { workload: "forgetting", isRequired: false },
  { workload: "members", isRequired: false },
] as const)(
  "a campaign requires long pauses only if it can run the retries workload ($workload)",
  ({ workload, isRequired }) => {
    const states = requiredStates({ mode: "siblings", workload });
    expect(states.includes("fault long-pause")).toBe(isRequired);
  },
);
