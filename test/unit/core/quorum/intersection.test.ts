// Quorum sizes, as in ABD: a write first queries the newest timestamp, and a read writes back what it
// returns. R' and W' are the quorum sizes of another request.

import { describe, expect, test } from "vitest";
import {
  queryQuorumMin,
  queryQuorumSize,
  writeBackQuorumSize,
} from "../../../../src/core/buckets/quorum-sizes.ts";

const N_MAX = 7;

interface Sizes {
  readonly n: number;
  readonly r: number;
  readonly w: number;
}

function upTo(n: number): number[] {
  return Array.from({ length: n }, (_, i) => i + 1);
}

const ALL_SIZES: readonly Sizes[] = upTo(N_MAX).flatMap((n) =>
  upTo(n).flatMap((r) => upTo(n).map((w) => ({ n, r, w }))),
);

/** Subsets of n nodes as bit masks, listed by size. */
const SUBSETS = upTo(N_MAX).map((n) => {
  const bySize: number[][] = Array.from({ length: n + 1 }, () => []);
  for (let mask = 0; mask < 2 ** n; mask++) {
    bySize[mask.toString(2).replaceAll("0", "").length]?.push(mask);
  }
  return bySize;
});

/** Whether every set of `a` nodes shares a node with every set of `b` nodes, by trying them all. */
function alwaysIntersect(n: number, a: number, b: number): boolean {
  const sets = SUBSETS[n - 1] ?? [];
  return (sets[a] ?? []).every((x) => (sets[b] ?? []).every((y) => (x & y) !== 0));
}

describe("quorum intersection for all R and W at N = 1..7", () => {
  test("the tests enumerate all 140 combinations of N, R and W", () => {
    expect(ALL_SIZES).toHaveLength(140);
  });

  test("a timestamp query intersects every write quorum W' with W' >= min(R, W) or R + W' > N", () => {
    const missed = ALL_SIZES.filter(({ n, r, w }) =>
      upTo(n).some(
        (write) =>
          (write >= Math.min(r, w) || r + write > n) &&
          !alwaysIntersect(n, queryQuorumSize({ n, r, w }), write),
      ),
    );
    expect(missed).toEqual([]);
  });

  test("a write's timestamp query intersects every read quorum", () => {
    expect(ALL_SIZES.filter((it) => !alwaysIntersect(it.n, queryQuorumSize(it), it.r))).toEqual([]);
  });

  test("a read's write-back (read repair) intersects every read quorum, so reads are monotonic", () => {
    expect(ALL_SIZES.filter((it) => !alwaysIntersect(it.n, writeBackQuorumSize(it), it.r))).toEqual(
      [],
    );
  });

  test("a write-back intersects every timestamp query", () => {
    const missed = ALL_SIZES.filter(
      (it) => !alwaysIntersect(it.n, queryQuorumSize(it), writeBackQuorumSize(it)),
    );
    expect(missed).toEqual([]);
  });

  test("read and write quorums intersect exactly when R + W > N", () => {
    expect(ALL_SIZES.filter(({ n, r, w }) => alwaysIntersect(n, r, w) !== r + w > n)).toEqual([]);
  });

  test("a timestamp query needs 1 to N replicas, and a write-back W to N", () => {
    const impossible = ALL_SIZES.filter((it) => {
      const [query, writeBack] = [queryQuorumSize(it), writeBackQuorumSize(it)];
      return query < 1 || query > it.n || writeBack < it.w || writeBack > it.n;
    });
    expect(impossible).toEqual([]);
  });
});

describe("no quorum is larger than it must be", () => {
  test("a timestamp query with one replica fewer would miss some write or read quorum", () => {
    const larger = ALL_SIZES.filter((it) =>
      alwaysIntersect(it.n, queryQuorumSize(it) - 1, Math.min(it.r, it.w, it.n + 1 - it.r)),
    );
    expect(larger).toEqual([]);
  });

  test("a read's write-back to one replica fewer would be below W, or invisible to some later read", () => {
    const larger = ALL_SIZES.filter((it) => {
      const less = writeBackQuorumSize(it) - 1;
      // A later read has the same R, or any R' with R + R' > N.
      const later = upTo(it.n).filter((r) => r === it.r || it.r + r > it.n);
      return less >= it.w && later.every((r) => alwaysIntersect(it.n, less, r));
    });
    expect(larger).toEqual([]);
  });

  test("the replicas that hold a read's result intersect every later read quorum R' with R + R' > N", () => {
    for (const it of ALL_SIZES) {
      for (let later = it.n - it.r + 1; later <= it.n; later++) {
        expect(alwaysIntersect(it.n, writeBackQuorumSize(it), later)).toBe(true);
        expect(alwaysIntersect(it.n, it.r, later)).toBe(true);
      }
    }
  });

  test("at N=3 R=2 W=2, the timestamp query and the write-back each need 2 replicas", () => {
    expect(queryQuorumSize({ n: 3, r: 2, w: 2 })).toBe(2);
    expect(writeBackQuorumSize({ n: 3, r: 2, w: 2 })).toBe(2);
  });
});

describe("the minimum number of responses to a timestamp query", () => {
  test("is the full query quorum when R + W > N", () => {
    const strict = ALL_SIZES.filter(({ n, r, w }) => r + w > n);
    expect(strict.map(queryQuorumMin)).toEqual(strict.map(queryQuorumSize));
  });

  test("is the smaller of W and the full query quorum when R + W <= N", () => {
    const weak = ALL_SIZES.filter(({ n, r, w }) => r + w <= n);
    expect(weak.map(queryQuorumMin)).toEqual(weak.map((it) => Math.min(it.w, queryQuorumSize(it))));
  });

  test("is 1 at N=3 R=2 W=1, where the full query quorum is 3", () => {
    expect(queryQuorumSize({ n: 3, r: 2, w: 1 })).toBe(3);
    expect(queryQuorumMin({ n: 3, r: 2, w: 1 })).toBe(1);
  });
});
