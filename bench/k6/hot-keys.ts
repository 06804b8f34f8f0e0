/** A few keys get most requests, by Zipf's law: the hottest of 1,000 gets about one in eight. */
import { SharedArray } from "k6/data";
import type { Options } from "k6/options";
import { constantArrivals } from "./lib/arrivals.ts";
import { iteration } from "./lib/iteration.ts";
import { mixedRequest } from "./lib/mixed-request.ts";
import { RATE, seconds } from "./lib/settings.ts";
import { thresholds } from "./lib/thresholds.ts";

const KEYS = 1_000;
const EXPONENT = 0.99;

/** Share of all requests that go to this key or a hotter one. */
const cumulative = new SharedArray<number>("zipf", () => {
  const sums: number[] = [];
  let total = 0;
  for (let rank = 1; rank <= KEYS; rank += 1) sums.push((total += 1 / Math.pow(rank, EXPONENT)));
  return sums.map((sum) => sum / total);
});

export const options: Options = {
  scenarios: { hot: constantArrivals(RATE, seconds(1)) },
  thresholds: thresholds({ dropped_iterations: ["count==0"] }),
};

export default function hotKeys(): Promise<void> {
  return iteration(() => mixedRequest(`k6-hot-${drawn(Math.random())}`));
}

function drawn(share: number): number {
  let low = 0;
  let high = KEYS - 1;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if ((cumulative[middle] || 0) > share) high = middle;
    else low = middle + 1;
  }
  return low;
}
