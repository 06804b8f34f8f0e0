import type { Operation } from "../../../src/checker/history.ts";

/**
 * The R that checkers may assume of a write while the bucket's R is anything from `r` up: no answer tells which held.
 * A greater R does not always learn from more replicas. Of three, R = 1 learns from all and R = 2 from two.
 */
export function weakestR({ n, r, w }: Pick<Operation, "n" | "r" | "w">): number {
  return r + w > n ? Math.max(r, Math.ceil(n / 2)) : r;
}
