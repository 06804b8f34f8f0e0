// The client's limit on the load in flight to one endpoint, modelled on TCP. `observe(size, { from,
// to, ok })` records a request with its start and end in ms. Up to 500 ms is fast, and over 1,000
// ms is slow.
import { expect, test } from "vitest";
import { CongestionWindow } from "../../../../src/client/endpoints/congestion-window.ts";

const QUICK = { from: 0, to: 10, ok: true };

function sizeOf(window: CongestionWindow): number {
  let size = 0;
  for (; window.hasCapacity(1); size++) window.enter(1);
  window.leave(size);
  return size;
}

test("fast responses grow the congestion window up to its maximum", () => {
  const window = new CongestionWindow({ start: 4, min: 2, max: 10 });
  const sizes = [4, 5, 6, 7, 8, 9, 10, 10];
  for (const size of sizes) {
    expect(sizeOf(window)).toBe(size);
    window.observe(1, QUICK);
  }
});

test("slow or failed responses halve the congestion window, once per set of concurrent requests", () => {
  const window = new CongestionWindow({ start: 16, min: 3, max: 16 });
  for (let call = 0; call < 5; call++) window.observe(1, { from: 0, to: 2_000 + call, ok: true });
  expect(sizeOf(window)).toBe(8);
  window.observe(1, { from: 2_500, to: 2_600, ok: false });
  window.observe(1, { from: 2_700, to: 2_800, ok: false });
  // Two consecutive failures would halve 8 to 2, but the minimum is 3.
  expect(sizeOf(window)).toBe(3);
  // From now on, it takes a full window of responses to grow the window by one.
  for (let call = 0; call < 3; call++) window.observe(1, QUICK);
  expect(sizeOf(window)).toBe(3);
  window.observe(1, QUICK);
  expect(sizeOf(window)).toBe(4);
});

test("a request larger than the congestion window is admitted only when nothing else is in flight", () => {
  const window = new CongestionWindow({ start: 4, min: 2, max: 4 });
  expect(window.hasCapacity(100)).toBe(true);
  window.enter(100);
  expect(window.hasCapacity(1)).toBe(false);
});

test("a fast response to a request larger than the congestion window grows it by only that request's size", () => {
  const window = new CongestionWindow({ start: 4, min: 1, max: 1_000 });
  // Failures shrink the window to 1. The fast response then grows it to 101.
  for (let call = 1; call <= 3; call++) window.observe(1, { from: call, to: call, ok: false });
  window.observe(100, { from: 10, to: 20, ok: true });
  window.enter(100);
  expect([window.hasCapacity(1), window.hasCapacity(2)]).toEqual([true, false]);
});
