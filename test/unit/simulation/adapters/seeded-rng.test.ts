// A generator's path is its seed followed by the labels of its forks, such as "7/net/n1".
import { describe, expect, test } from "vitest";
import { hex } from "../../../../src/core/encoding/bytes.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";

const draw = (rng: SeededRng, count = 32): string => hex(rng.bytes(count));

describe("SeededRng", () => {
  test("the same seed gives the same random stream in every release", () => {
    expect(draw(new SeededRng(1))).toBe(draw(new SeededRng("1")));
    // Pinned, because the seeds of failed runs must replay on every later version.
    expect(draw(new SeededRng(1), 16)).toBe("4f7d5f36fd9b4b00eee1487fde5d36d9");
    expect(draw(new SeededRng("4711/net/n1"), 16)).toBe("4116e39f10a5387ec31b7a39b93290fd");
    expect(new SeededRng(1).fraction()).toBe(0.2123945504512913);
  });

  test("a forked generator depends only on the seed and its labels, and does not advance its parent", () => {
    const parent = new SeededRng(7);
    const child = parent.fork("net").fork("n1");
    expect(child.path).toBe("7/net/n1");
    const untouched = new SeededRng(7);
    expect(draw(parent)).toBe(draw(untouched));
    expect(draw(parent.fork("net").fork("n1"))).toBe(draw(new SeededRng("7/net/n1")));
    parent.bytes(1_000);
    expect(draw(parent.fork("net"))).toBe(draw(new SeededRng("7/net")));
  });

  test("10,000 neighbouring seeds and labels give different streams", () => {
    const streams = new Set<string>();
    for (let seed = 0; seed < 100; seed++) {
      for (let label = 0; label < 100; label++) {
        streams.add(draw(new SeededRng(seed).fork(`n${label}`), 8));
      }
    }
    expect(streams.size).toBe(10_000);
  });

  test("the first random numbers of consecutive seeds are evenly distributed", () => {
    const counts = new Uint32Array(16);
    for (let seed = 0; seed < 16_000; seed++) {
      const slot = new SeededRng(seed).below(16);
      counts[slot] = (counts[slot] ?? 0) + 1;
    }
    // 1,000 are expected, the standard deviation is 31.
    for (const count of counts) expect(Math.abs(count - 1_000)).toBeLessThan(160);
  });

  test("below(n) returns every integer from 0 to n - 1, and nothing else", () => {
    const rng = new SeededRng("below");
    const seen = new Set(Array.from({ length: 1_000 }, () => rng.below(6)));
    expect([...seen].toSorted((a, b) => a - b)).toEqual([0, 1, 2, 3, 4, 5]);
    expect(rng.below(1)).toBe(0);
    expect(() => rng.below(0)).toThrow("something to choose from");
  });
});
