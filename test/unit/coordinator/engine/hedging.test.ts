// When, and how often, a coordinator may send a hedged request. The `spareDelay` options limit the
// hedge delay.

import { describe, expect, test } from "vitest";
import { Hedging } from "../../../../src/coordinator/engine/hedging.ts";

const OPTIONS = { spareDelayMs: 50, spareDelayMinMs: 5 };

function withLatencies(times: readonly number[]): Hedging {
  const hedging = new Hedging(OPTIONS);
  for (const ms of times) hedging.recordResponse(ms);
  return hedging;
}

const repeat = (count: number, ms: number): number[] => Array.from({ length: count }, () => ms);

describe("the hedge delay", () => {
  test("is the maximum until there are 100 latency samples", () => {
    expect(withLatencies(repeat(99, 10)).delayMs).toBe(50);
    expect(withLatencies(repeat(100, 10)).delayMs).toBe(10);
  });

  test("is the p99 latency: 2 slow responses in 100 raise it, but 1 does not", () => {
    expect(withLatencies([...repeat(99, 10), 40]).delayMs).toBe(10);
    expect(withLatencies([...repeat(98, 10), 40, 40]).delayMs).toBe(40);
  });

  test("stays between its configured minimum and maximum, and the maximum wins if they conflict", () => {
    expect(withLatencies(repeat(100, 0.2)).delayMs).toBe(5);
    expect(withLatencies(repeat(100, 900)).delayMs).toBe(50);
    const hedging = new Hedging({ spareDelayMs: 3, spareDelayMinMs: 5 });
    for (const ms of repeat(100, 0.2)) hedging.recordResponse(ms);
    expect(hedging.delayMs).toBe(3);
  });

  test("adapts when latency rises and when it falls again", () => {
    // The delay is recomputed every 32 samples, from the last 512.
    const hedging = withLatencies(repeat(600, 10));
    for (const ms of repeat(64, 30)) hedging.recordResponse(ms);
    expect(hedging.delayMs).toBe(30);
    for (const ms of repeat(640, 10)) hedging.recordResponse(ms);
    expect(hedging.delayMs).toBe(10);
  });
});

describe("the hedge budget", () => {
  test("starts at its maximum of 10 hedged requests, and regains 1 per 20 quorum requests", () => {
    const hedging = new Hedging(OPTIONS);
    const takeAll = (): number => {
      let taken = 0;
      while (taken < 1_000 && hedging.take()) taken += 1;
      return taken;
    };
    expect(takeAll()).toBe(10);
    // `begun` records the start of one quorum request.
    for (let round = 0; round < 101; round++) hedging.addRoundToBudget();
    expect(takeAll()).toBe(5);
    for (let round = 0; round < 100_000; round++) hedging.addRoundToBudget();
    expect(takeAll()).toBe(10);
  });
});
