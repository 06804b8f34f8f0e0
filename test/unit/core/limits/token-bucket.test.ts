import { expect, test } from "vitest";
import { TokenBucket } from "../../../../src/core/limits/token-bucket.ts";

const RATE = { tokens: 10, everyMs: 1_000, capacity: 2 };

test("a bucket with a capacity of 2 starts full, and earns a token in 100 ms at 10 a second", () => {
  const bucket = new TokenBucket();
  bucket.refill(0, RATE);
  expect([bucket.tryTake(), bucket.tryTake(), bucket.tryTake()]).toEqual([true, true, false]);
  bucket.refill(100, RATE);
  expect([bucket.tryTake(), bucket.tryTake()]).toEqual([true, false]);
});

test("an overdrawn bucket repays its debt before it gives another token", () => {
  const bucket = new TokenBucket({ tokens: 0, refilledAt: 0 });
  bucket.take(5);
  bucket.refill(500, RATE);
  expect(bucket.tryTake()).toBe(false);
  bucket.refill(600, RATE);
  expect(bucket.tryTake()).toBe(true);
});

test("refill returns the tokens and the bonus before the capacity is applied", () => {
  const bucket = new TokenBucket({ tokens: 1, refilledAt: 0 });
  expect(bucket.refill(1_000, RATE, 0.5)).toBe(11.5);
  expect(bucket.tokens).toBe(2);
});
