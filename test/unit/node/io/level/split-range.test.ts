// splitRange bisects a key range into parts of limited size. Each block here is a single key (1, 2, …), so it
// cannot be split even if it exceeds the limit.
import { expect, test } from "vitest";
import { compareBytes } from "../../../../../src/core/encoding/bytes.ts";
import { splitRange, type KeyRange } from "../../../../../src/node/io/level/split-range.ts";

/** Fails an endless bisection, which would block the event loop and so never time out. */
const SIZE_QUERIES_MAX = 50_000;

test.each([
  { blocks: [], parts: [0] },
  { blocks: [50, 50], parts: [100] },
  { blocks: [50, 51], parts: [50, 51] },
  { blocks: [100, 1], parts: [100, 1] },
  { blocks: [101, 1], parts: [101, 1] },
])(
  "splitRange with a 100-byte limit groups blocks of $blocks bytes into ranges of $parts bytes",
  async ({ blocks, parts }) => {
    const sizeOf = ({ start, end }: KeyRange): number =>
      blocks.reduce((sum: number, bytes, at) => {
        const key = Uint8Array.of(at + 1);
        return compareBytes(start, key) <= 0 && compareBytes(key, end) < 0 ? sum + bytes : sum;
      }, 0);
    let queries = 0;
    const all = { start: Uint8Array.of(1), end: Uint8Array.of(9) };
    const ranges = await splitRange(all, 100, async (range) => {
      if (++queries > SIZE_QUERIES_MAX) throw new Error("the bisection does not end");
      return sizeOf(range);
    });
    expect(ranges.map(sizeOf)).toEqual(parts);
  },
);
