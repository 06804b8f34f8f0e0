// The console accumulates each node's traffic reports for its charts. `trafficOf` takes the reads per 10 s interval.
import { expect, test } from "vitest";
import { remember, type History } from "../../../../../src/pages/console/health/traffic/history.ts";
import type { NodeReport } from "../../../../../src/pages/console/node/nodes-response.ts";
import type { Traffic } from "../../../../../src/ports/debug.ts";
import { INTERVAL_MS, NOW, trafficOf } from "./traffic.ts";

function reportsWith(traffic: Traffic | null): readonly NodeReport[] {
  return [{ node: "n1", state: "ready", reason: null, status: null, traffic }];
}

function readsOf(history: History): readonly (number | undefined)[] | undefined {
  return history.get("n1")?.traffic.samples.map(({ reads }) => reads[0]);
}

test("a node's traffic history is unchanged if the node repeats its report or is down", () => {
  // `remember(history, reports, local time)` returns the updated history.
  const before = remember(new Map(), reportsWith(trafficOf([1, 2])), NOW);
  expect(remember(before, reportsWith(trafficOf([1, 2])), NOW + 2_000)).toBe(before);
  expect(remember(before, reportsWith(null), NOW + 4_000)).toBe(before);
  expect(readsOf(before)).toEqual([1, 2]);
});

test("the traffic history stores a sample once if two reports contain it", () => {
  const before = remember(new Map(), reportsWith(trafficOf([1, 2, 3])), NOW);
  const later = NOW + INTERVAL_MS;
  expect(readsOf(remember(before, reportsWith(trafficOf([2, 3, 4], later)), later))).toEqual([
    1, 2, 3, 4,
  ]);
});

test("a restarted node's history has a gap for its downtime", () => {
  const before = remember(new Map(), reportsWith(trafficOf([1, 2])), NOW);
  const later = NOW + 4 * INTERVAL_MS;
  const reads = readsOf(remember(before, reportsWith(trafficOf([9], later)), later));
  expect(reads).toEqual([1, 2, undefined, undefined, undefined, 9]);
});

test("samples from a node whose clock is an hour ahead are shifted to the local clock", () => {
  const hour = 3_600_000;
  const first = remember(new Map(), reportsWith(trafficOf([1, 2], NOW + hour)), NOW + 1_000);
  expect(first.get("n1")?.traffic.endedAtMs).toBe(NOW + 1_000);
  const later = remember(
    first,
    reportsWith(trafficOf([2, 3], NOW + hour + INTERVAL_MS)),
    NOW + 12_000,
  );
  expect(later.get("n1")?.traffic.endedAtMs).toBe(NOW + 1_000 + INTERVAL_MS);
  expect(readsOf(later)).toEqual([1, 2, 3]);
});

test("the traffic history keeps only 60 samples after an hour of reports", () => {
  let history: History = new Map();
  for (let at = 0; at < 360; at += 1) {
    const now = NOW + at * INTERVAL_MS;
    history = remember(history, reportsWith(trafficOf([at], now)), now);
  }
  expect(readsOf(history)).toHaveLength(60);
});
