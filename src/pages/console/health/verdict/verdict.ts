import type { Health } from "../../../../health/report.ts";
import type { Abilities } from "./abilities.ts";

/** In so many words, for the top of every view and the title of the tab. */
export interface Verdict {
  /** `warn`: something is wrong, and clients notice nothing. */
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
