import type { Mode } from "../../../src/core/buckets/bucket.ts";

/** An exact replacement in one source file. */
export interface Edit {
  /** Path in the project, without `.ts`. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

/** For a mutant that an assertion in this file would stop before a checker could see its effect. */
export function withoutAssertions(file: string): Edit {
  return {
    file,
    find: "import { assert } from",
    replace: "const assert = () => {}; import {} from",
  };
}

/** A deliberately faulty build: the edit, what it breaks, and which checkers must detect it. */
export interface Mutant extends Edit {
  readonly breaks: string;
  /** Additional edits that the mutant needs. */
  readonly also?: readonly Edit[];
  /**
   * The number of simulated seeds within which a checker must detect the mutant, fixed before its
   * first run. If absent, the mutant is left to the directed schedules that name it
   * (`test/sim/directed`), because random search is unlikely to detect it.
   */
  readonly seeds?: number;
  /**
   * The 1-based number of the seed that last caught the mutant. It runs first, so the others are
   * usually skipped.
   */
  readonly first?: number;
  /** The bucket mode of its seeds. Default: "lww". */
  readonly mode?: Mode;
  /** The workload of its seeds. Default: "register". */
  readonly workload?:
    | "register"
    | "sessions"
    | "forgetting"
    | "increment"
    | "lock"
    | "members"
    | "mirrors"
    | "overload"
    | "quorums"
    | "ranges"
    | "listings"
    | "batches"
    | "bursts"
    | "buckets"
    | "lone-faults"
    | "followers"
    | "transactions"
    | "unmounts"
    | "upgrade";
  /**
   * At least one of these must detect the mutant. Default: the expectations of its schedules.
   * "process" stands for an unexpected process exit.
   */
  readonly checkers?: readonly string[];
}
