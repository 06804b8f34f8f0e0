/** A constant rate: measures latency at a load that the cluster should handle easily. */
import type { Options } from "k6/options";
import { constantArrivals } from "./lib/arrivals.ts";
import { iteration } from "./lib/iteration.ts";
import { mixedRequest, randomKey } from "./lib/mixed-request.ts";
import { P99_MS, RATE, seconds } from "./lib/settings.ts";
import { thresholds } from "./lib/thresholds.ts";

export const options: Options = {
  scenarios: { steady: constantArrivals(RATE, seconds(1)) },
  thresholds: thresholds({
    "http_req_duration{op:get}": [`p(99)<${P99_MS}`],
    "http_req_duration{op:put}": [`p(99)<${P99_MS}`],
    dropped_iterations: ["count==0"],
    http_req_failed: ["rate<0.01"],
  }),
};

export default function steady(): Promise<void> {
  return iteration(() => mixedRequest(randomKey()));
}
