import { EXIT } from "../exit-code.ts";

/** `degraded`: R and W can be met, but a replica is stale or not fully available. */
export type Verdict = "ok" | "degraded" | "unavailable";

export const EXIT_CODES: Readonly<Record<Verdict, number>> = {
  ok: EXIT.ok,
  degraded: EXIT.checkFailed,
  unavailable: EXIT.unavailable,
};

export interface Side {
  readonly met: boolean;
  /** Why the quorum cannot be met; null if it can. */
  readonly reason: string | null;
}

export function verdictOf(sides: readonly Side[], isDegraded: boolean): Verdict {
  if (sides.some(({ met }) => !met)) return "unavailable";
  return isDegraded ? "degraded" : "ok";
}
