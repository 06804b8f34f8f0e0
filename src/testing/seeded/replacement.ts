import type { Run } from "./run.ts";

/** What a function of the process does when a run calls it. */
export interface Replacement {
  readonly owner: object;
  readonly name: string;
  readonly call: (run: Run, given: never, original: (...given: unknown[]) => unknown) => unknown;
  /** @returns the arguments for the original constructor */
  readonly construct?: (run: Run, given: unknown[]) => unknown[];
}

/** What a run reads from a property of the process. */
export interface Getter {
  readonly owner: object;
  readonly name: string;
  readonly read: (run: Run, original: never) => unknown;
}

export function replacements(
  owner: object,
  calls: Readonly<Record<string, Replacement["call"]>>,
): Replacement[] {
  return Object.entries(calls).map(([name, call]) => ({ owner, name, call }));
}
