import type { Operation } from "../../../src/test-bench/checker/history.ts";

/**
 * The R that checkers may assume for a write while the bucket's R is `r` or greater; no response
 * reports which applied. A greater R does not always query more replicas for timestamps: with N =
 * 3, R = 1 queries all three and R = 2 queries two.
 */
export function weakestR({ n, r, w }: Pick<Operation, "n" | "r" | "w">): number {
  return r + w > n ? Math.max(r, Math.ceil(n / 2)) : r;
}
