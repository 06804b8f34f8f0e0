// While a bucket's R is being raised, the checkers do not know which R a write used, and must assume the worst.
import { expect, test } from "vitest";
import type { Operation } from "../../../src/checker/history.ts";
import { queriesFrom } from "../../../src/checker/indexed/version-history.ts";
import { weakestR } from "./weakest-r.ts";

const upTo = (last: number): number[] => Array.from({ length: last }, (_, i) => i + 1);
/** The smallest W of an earlier write that this write is certain to be ordered after. Higher is a weaker guarantee. */
const assumed = (n: number, r: number, w: number): number => queriesFrom({ n, r, w } as Operation);

test.for(upTo(7))(
  "with N = %i, weakestR gives the weakest guarantee of any R at or above the requested one",
  (n) => {
    for (const r of upTo(n)) {
      for (const w of upTo(n)) {
        const possible = upTo(n).filter((other) => other >= r);
        const weakest = Math.max(...possible.map((other) => assumed(n, other, w)));
        expect({ r, w, least: assumed(n, weakestR({ n, r, w }), w) }).toEqual({
          r,
          w,
          least: weakest,
        });
      }
    }
  },
);
