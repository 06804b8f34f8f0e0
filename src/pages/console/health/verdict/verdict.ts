import type { Health } from "../../../../health/report.ts";
import type { Abilities } from "./abilities.ts";

/** A short health summary for the header and the tab title. */
export interface Verdict {
  /** `warn` means that there is a problem, but clients are not affected. */
  readonly tone: "good" | "warn" | "bad";
  readonly text: string;
}

export function verdictOf({ problems, verdict }: Health, abilities?: Abilities): Verdict {
  if (verdict === "unreachable") return { tone: "bad", text: "Cluster unreachable" };
  if (problems.length === 0) return { tone: "good", text: "Healthy" };
  const isServed = abilities?.reads === 1 && abilities.writes === 1;
  return {
    tone: isServed ? "warn" : "bad",
    text: problems.length === 1 ? "1 problem" : `${problems.length} problems`,
  };
}
