// While a bucket's R is being raised, the checkers do not know which R a write used, and must assume the worst.
// The lowest R is not always the worst: with N=3, a write queries three replicas for timestamps at R=1, but two at R=2.
import { expect, test } from "vitest";
import type { Operation } from "../../../src/test-bench/checker/history.ts";
import { queriesFrom } from "../../../src/test-bench/checker/indexed/version-history.ts";
import { weakestR } from "./weakest-r.ts";

const oneTo = (last: number): number[] => Array.from({ length: last }, (_, i) => i + 1);
/** The smallest W of an earlier write that this write is certain to be ordered after. Higher is a weaker guarantee. */
const requiredEarlierW = (n: number, r: number, w: number): number =>
  queriesFrom({ n, r, w } as Operation);

test.for(oneTo(7))(
  "while a bucket's R is being raised, checkers assume the R that guarantees least about write order (N=%i)",
  (n) => {
    for (const r of oneTo(n)) {
      for (const w of oneTo(n)) {
        const possibleRs = oneTo(n).filter((other) => other >= r);
        const weakest = Math.max(...possibleRs.map((other) => requiredEarlierW(n, other, w)));
        expect({ r, w, requiredW: requiredEarlierW(n, weakestR({ n, r, w }), w) }).toEqual({
          r,
          w,
          requiredW: weakest,
        });
      }
    }
  },
);
