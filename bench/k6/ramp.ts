/** Goes from the rate to ten times the rate: shows where latency begins to rise, and that responses stay honest. */
import type { Options } from "k6/options";
import { rampingArrivals } from "./lib/arrivals.ts";
import { iteration } from "./lib/iteration.ts";
import { mixedRequest, randomKey } from "./lib/mixed-request.ts";
import { RATE, seconds } from "./lib/settings.ts";
import { thresholds } from "./lib/thresholds.ts";

export const options: Options = {
  scenarios: {
    ramp: rampingArrivals(RATE, [
      { target: RATE, duration: seconds(0.2) },
      { target: RATE * 10, duration: seconds(0.8) },
    ]),
  },
  // Above its capacity a node sheds with 429: that is a response, but not a service.
  thresholds: thresholds({ checks: ["rate>0.95"], kv_unavailable: ["rate<0.05"] }),
};

export default function ramp(): Promise<void> {
  return iteration(() => mixedRequest(randomKey()));
}
