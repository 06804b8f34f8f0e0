import { NoResponse, Refusal } from "../../parts/request.ts";

/** After a failure that passes by itself a page asks again so often. */
const AGAIN_MS = 5_000;

/** Asks again in a while if the failure may be over by then. @returns what takes it back */
export function againLater(error: unknown, ask: () => void): (() => void) | undefined {
  const passes =
    error instanceof NoResponse || (error instanceof Refusal && error.problem["retry"] === "after");
  if (!passes) return undefined;
  const timer = setTimeout(ask, AGAIN_MS);
  return () => clearTimeout(timer);
}
